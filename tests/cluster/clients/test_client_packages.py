"""The clients as an application installs and uses them: fixtures for pytest, types for TypeScript, and the Go module."""
import asyncio
import os
import re
import shutil
import subprocess

import pytest
import ringfort
import trio
from harness.clients import install, options, run
from harness.cluster import BIN, ROOT, Cluster
from harness.drivers import GO_ENVIRONMENT
from harness.python_packages import INSTALLED, OFFLINE
from harness.transfer import environment

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def site():
    with Cluster(1) as cluster:
        yield cluster


def block(client, language, containing=""):
    blocks = re.findall(rf"```{language}\n(.*?)```", (ROOT / "clients" / client / "README.md").read_text(), re.S)
    return next(one for one in blocks if containing in one)


def succeed(command, **more):
    done = subprocess.run(command, text=True, capture_output=True, timeout=300, **more)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.slow
def test_the_fixtures_for_pytest(tmp_path):
    install("python", tmp_path, **OFFLINE)
    second = "\ndef test_empty(ringfort_client):\n    assert not list(ringfort_client.items())\n"
    (tmp_path / "test_app.py").write_text(block("python", "python", "def test_") + second)
    command = [tmp_path / "venv/bin/python", "-m", "pytest", "-q", "--basetemp", tmp_path / "run", "test_app.py"]
    assert "2 passed" in succeed(command, cwd=tmp_path, env={"PYTHONPATH": INSTALLED, "PATH": f"{BIN}:/usr/bin:/bin"})
    assert not list((tmp_path / "run").rglob("pid"))
    assert "RINGFORT_COMMAND" in subprocess.run(command, cwd=tmp_path, env={"PYTHONPATH": INSTALLED, "PATH": str(tmp_path)},
                                                text=True, capture_output=True).stdout


def test_the_feed_of_the_js_readme(site):
    shown = run(site, block("js", "js", "store.changes").replace("console.log", "show") + "show(cursor[0]);")
    assert (shown[0], *shown[-2:]) == ("begin", "end", "1")


TYPESCRIPT = """import { Client, Locked, type Change } from "ringfort";
export async function use(store: Client): Promise<string | undefined> {
  const fence: bigint = await store.lock("a", (lock) => lock.signal.aborted ? Promise.reject(Locked) : lock.fence);
  const change: Change | void = (await store.changes().next()).value;
  for await (const item of store.query("by_id", { "/id": fence }, { limit: 1, group: "ann/" })) await store.delete(item.key);
  // @ts-expect-error: a query has no prefix
  await store.queryPage("by_id", {}, { cursor: "", prefix: "a" });
  // @ts-expect-error: a value is no number
  await store.put("a", fence);
  return change && change.kind === "item" ? change.item.value.toString("utf8") : (await store.page()).cursor;
}
"""


@pytest.mark.needs("npm", "eslint")
@pytest.mark.parametrize("package", [".", "clients/js"])
def test_the_types_as_installed(tmp_path, package):
    """Without @types/node, and with each way to find a package."""
    source, app = tmp_path / "source", tmp_path / "app"
    shutil.copytree(ROOT / "clients/js", source / "clients/js")
    shutil.copy(ROOT / "package.json", source)
    app.mkdir()
    (app / "package.json").write_text('{"type": "module"}')
    (app / "use.ts").write_text(TYPESCRIPT)
    succeed(["npm", "install", "--offline", "--install-links", source / package], cwd=app, env={"PATH": os.environ["PATH"], "HOME": tmp_path})
    for flags in ("--module nodenext --lib es2022", "--module esnext --moduleResolution bundler --target es2020"):
        succeed([ROOT / "build/eslint/node_modules/.bin/tsc", "--noEmit", "--strict", *flags.split(), "use.ts"], cwd=app)


@pytest.mark.needs("go")
def test_the_go_module_from_git(site, tmp_path):
    """Git may use only files, and takes a folder for the host of the README."""
    repository, app = tmp_path / "ringfort.git", tmp_path / "app"
    shutil.copytree(ROOT / "clients/go", repository / "clients/go")
    (tmp_path / ".gitconfig").write_text(f'[url "file://{repository}"]\ninsteadOf = https://git.example.com/ringfort\ninsteadOf = https://git.example.com/ringfort.git\n'
                                         '[protocol]\nallow = never\n[protocol "file"]\nallow = always\n[user]\nname = test\nemail = test@example.com\n')
    variables = {**GO_ENVIRONMENT, **environment(site), "HOME": tmp_path, "GOPATH": tmp_path / "go",
                 "GOFLAGS": "-modcacherw -buildvcs=false"}
    succeed(["sh", "-ec", "git init -qb main; git add .; git commit -qm client"], cwd=repository, env=variables)
    app.mkdir()
    (app / "main.go").write_text(block("go", "go"))
    printed = succeed(["sh", "-ec", f"go mod init app\n{block('go', 'sh')}go run ."], cwd=app, env=variables)
    assert printed == 'sold out: true\nmug: {"stock":0}\n'


@pytest.mark.parametrize("library", [asyncio, trio])
def test_the_asynchronous_client(site, library):
    """A task renews its lock, and a cancelled block releases it."""
    async def hold(store):
        async with store.lock("lock", 8) as lock:
            await library.sleep(8.5)
            assert lock.held and await store.get("lock", "strong")
            raise KeyError

    async def wait_with_lock(store):
        async with store.lock("lock", wait=0):
            await library.sleep(600)

    async def main():
        async with ringfort.AsyncClient(**options(site, table=library.__name__)) as store:
            assert await store.create_table(library.__name__)
            with pytest.raises(KeyError):
                await hold(store)
            with pytest.raises(asyncio.TimeoutError if library is asyncio else trio.TooSlowError):
                if library is asyncio:
                    await asyncio.wait_for(wait_with_lock(store), 6)
                else:
                    with trio.fail_after(6):
                        await wait_with_lock(store)
            await store.put("a/1", "v")
            assert [change.kind async for change in store.changes(follow=False)][:4] == ["begin", "item", "end", "cursor"]
            assert len((await store.page("a/")).items) == await store.delete_prefix("a/") == 1
            assert [item async for item in store.watch("a/1", timeout=0.2)] == [None]
            assert await store.drop_table(library.__name__)
    asyncio.run(main()) if library is asyncio else trio.run(main)


def test_a_refusal_has_its_reason(site):
    """The Go client's README shows the same."""
    with ringfort.Client(**options(site)) as store, pytest.raises(ringfort.Refused) as refused:
        store.incr("no stock", -1, min=0)
    assert refused.value.reason == "bound"
    assert run(site, 'await store.incr("no stock", -1, { min: 0 }).catch((error) => show(error.reason));') == ["bound"]
