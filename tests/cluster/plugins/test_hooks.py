"""Hooks get the changes of a table in a process of their own, and nobody waits for them (C11)."""
import base64
import os
import re
import signal
import subprocess

import pytest
from harness.cluster import is_gone, until
from harness.hooks import TABLE, World



@pytest.fixture
def world():
    one = World()
    yield one
    one.cluster.close()


def test_changes(world):
    """Writes, deletes and times of expiry are in the files, in their order, as the API shows them."""
    world.start()
    first = world.put("one", "a")
    second = world.put("one", b"\0\xff")
    node = world.node
    assert node.put("ttl", "b", table="tracked", ttl=1000).status_code == 201
    assert node.put("ä\"", "c", table="tracked").status_code == 201
    assert node.put("elsewhere", "d").status_code == 201
    assert node.delete("one", table="tracked").status_code == 200
    until(lambda: len(world.changes()) >= 5, "the changes are in the files")
    lines = world.changes()
    assert len(lines) == 5 and all(line["table"] == "tracked" for line in lines)
    of_one = [line for line in lines if line.get("key") == "one"]
    assert [line["version"] for line in of_one[:2]] == [first, second]
    assert base64.b64decode(of_one[1]["value"]) == b"\0\xff"
    assert of_one[2]["deleted"] and "value" not in of_one[2]
    ttl = next(line for line in lines if line.get("key") == "ttl")
    assert ttl["expires_at"] == node.get("ttl", table="tracked").json()["expires_at"]
    assert [base64.b64decode(line["key_b64"]).decode() for line in lines if "key_b64" in line] == ["ä\""]


def test_merged_values(world):
    """With conflict-crdt, a hook gets the values that clients get, and not the stored form."""
    world.start(hook="{plugin: hook-changelog}]\nconflict: {plugin: conflict-crdt, options: {type: counter}}\n# [")
    for change in ("5", "-2"):
        world.put("visits", change)
    until(lambda: len(world.changes()) >= 2, "the changes are in the files")
    assert [base64.b64decode(line["value"]) for line in world.changes()] == [b"5", b"3"]
    assert not any("siblings" in line for line in world.changes())


def first_seen(lines):
    """The values of each key, each where it comes first: a hook may get changes twice."""
    values = {}
    for line in lines:
        of_key = values.setdefault(line["key"], [])
        value = int(base64.b64decode(line["value"][-8:]))
        if value not in of_key:
            of_key.append(value)
    return values


def check_places(lines):
    """`log` and `position` name one change, also when it comes twice. The positions of new changes ascend in each log."""
    changes, last = {}, {}
    for line in lines:
        log, position, change = line["log"], line["position"], (line.get("key"), line["version"])
        if (log, position) not in changes:
            assert position > last.get(log, -1), (log, position, last)
            last[log] = position
        assert changes.setdefault((log, position), change) == change
    assert len(set(changes.values())) == len(changes)


@pytest.mark.slow
def test_crashes(world):
    """All writes are there, in the order of each key and with ascending positions, although hook and server are killed again and
    again while the log deletes its segments."""
    world.start("{plugin: hook-changelog, options: {file_size: 256KiB}}")
    keys = [f"key{i}" for i in range(5)]
    last, pad = 0, "." * 300_000
    for turn in range(6):
        for _ in range(4):
            last += 1
            for key in keys:
                world.put(key, f"{pad}{last:06}")
        if turn % 3 == 2:
            world.node.kill()
            world.node.start()
        else:
            os.kill(until(world.hook_pid, "the hook runs"), signal.SIGKILL)
        assert world.node.request("POST", "/admin/v1/flush").status_code == 200
    until(lambda: all(first_seen(world.changes()).get(key, [0])[-1] == last for key in keys), "the last changes are there")
    assert first_seen(world.changes()) == {key: list(range(1, last + 1)) for key in keys}
    check_places(world.changes())
    assert len(list(world.files.iterdir())) > 10
    assert world.node.metric("ringfort_hook_gaps_total") == 0
    until(lambda: not list((world.files.parent / "log").iterdir()), "the hook has deleted its part of the log")


@pytest.mark.slow
def test_stuck_hook(world):
    """Nobody waits for a hook that does not answer: the log goes on, and the hook gets all when it works again. What is
    beyond its backlog is lost to it: the hook is shown a gap, and log and metrics have it."""
    world.build("hook-stuck", 'while (!exists("go")) usleep(1000);')
    world.start("{plugin: hook-stuck, backlog: 16MiB, timeout: 1h}")
    node, files = world.node, world.node.dir / "data/hooks/tracked/hook-stuck/files"
    written = 0
    # The hook can have one deleted segment of each of the two logs open, and reads it to its end: the third is really lost.
    while node.metric("ringfort_hook_lost_segments_total") < 3:
        for _ in range(10):
            world.put(f"key{written}", b"x" * 1_000_000)  # it would time out if it waited for the hook
            written += 1
        assert written <= 1000 and node.request("POST", "/admin/v1/flush").status_code == 200
    node.wait_log("event=changes_lost")
    assert node.metric("ringfort_hook_lag_seconds") >= 0 and node.metric("ringfort_hook_running") == 1
    until(lambda: " s behind" in world.plugin_ls(), "`plugin ls` shows that the hook is behind")
    newest = {f"new{i}" for i in range(20)}  # in parts of the logs that are in use, and cannot be lost
    for key in newest:
        world.put(key, b"x")
    (files / "go").touch()
    until((files / "seen").exists, "the hook works again")
    until(lambda: newest | {"key0", "GAP"} <= set((files / "seen").read_text().split()),
          "the hook has the oldest changes, a gap, and the newest ones")
    until(lambda: node.metric("ringfort_hook_gaps_total") > 0, "the metrics have the gap")


@pytest.mark.scenario
@pytest.mark.parametrize("fault, reason", [("__builtin_trap();", "signal="), ("for (volatile int i = 1; i;) { }", "timeout")])
def test_faults(world, fault, reason):
    """A hook that traps or never returns ends its own process only, and gets the same changes again."""
    world.build("hook-bad", 'if (!exists("good")) { %s }' % fault)
    world.start("{plugin: hook-bad, timeout: 1s}")
    node, files = world.node, world.node.dir / "data/hooks/tracked/hook-bad/files"
    pid = node.pid
    world.put("key", "a")
    until(lambda: node.metric("ringfort_hook_restarts_total") >= 2, "the hook was started again")
    assert reason in "".join(line for line in node.log().splitlines() if "event=hook_" in line)
    (files / "good").touch()
    until(lambda: (files / "seen").exists() and set((files / "seen").read_text().split()) == {"key"}, "the hook has the change")
    assert node.pid == pid


@pytest.mark.slow
def test_ends_with_the_server(world):
    """Also a hook that is stuck in a call ends soon after its server, however that ends."""
    world.build("hook-stuck", "for (;;) sleep(1);")
    world.start("{plugin: hook-stuck, timeout: 1h}")
    world.put("key", "a")
    for end in (world.node.kill, world.node.stop):
        hook = until(world.hook_pid, "the hook runs")
        end()
        until(lambda: is_gone(hook), "the hook has ended")
        world.node.start()


def test_needs_permission(world):
    """Without plugins.allow_io a table cannot have hooks, and wrong entries are found before the start."""
    config = world.node.dir / "ringfort.yaml"

    def check(hook, allow):
        (world.cluster.dir / "tables.d/tracked.yaml").write_text(TABLE.format(n=1, w=1, hook=hook))
        text = re.sub(r"(?m)^plugins:.*$", f'plugins: {{dir: "{world.plugins}", allow_io: {allow}}}', config.read_text())
        config.write_text(text)
        done = world.cluster.cli("config", "check", config, check=False)
        return done.stdout + done.stderr

    assert "plugins.allow_io: true" in check("{plugin: hook-changelog}", "false")
    assert "plugins.allow_io" not in check("{plugin: hook-changelog}", "true")
    assert "has no option 'file'" in check("{plugin: hook-changelog, options: {file: 1}}", "true")
    assert "a hook plugin is needed here" in check("{plugin: conflict-lww}", "true")
    assert "is listed twice" in check("{plugin: hook-changelog}, {plugin: hook-changelog}", "true")


@pytest.mark.slow
def test_refused_plugin(world):
    """A hook whose plugin was refused at the start does not run with other options than those of its table."""
    world.build("witness", "")
    world.start("{plugin: hook-changelog, options: {file_size: 64KiB}}, {plugin: witness}")
    plugin = world.plugins / "hook-changelog.so"
    for i in range(10):
        world.put(f"key{i}", b"x" * 50_000)
        until(lambda: len(world.changes()) == i + 1, "the change is in a file")  # else one file may get all
    files = set(world.files.iterdir())
    assert len(files) > 3
    world.node.stop()
    plugin.chmod(0o666)
    world.node.start()
    world.node.wait_log("its hook does not run until the node is restarted")
    plugin.chmod(0o644)
    world.put("later", "a")
    # A process that was refused would start again after the same pause as the witness, and earlier.
    witness = until(world.hook_pid, "the witness runs")
    os.kill(witness, signal.SIGKILL)
    until(lambda: world.hook_pid() not in (None, witness), "the witness runs again")
    until(lambda: world.node.metric("ringfort_hook_running") == 1, "only the witness runs")
    assert world.node.metric("ringfort_hook_restarts_total") == 1
    assert files <= set(world.files.iterdir())
    world.node.stop()
    world.node.start()
    until(lambda: "later" in [line["key"] for line in world.changes()], "the hook has what was written meanwhile")


def test_hooks_by_apply():
    """`table apply` starts the hooks of a table, changes them and ends them while the node runs."""
    world = World()
    with world.cluster:
        world.start()
        (world.cluster.dir / "tables.d/tracked.yaml").unlink()
        node, path, text = world.node, "/admin/v1/tables/tracked", TABLE.format(n=1, w=1, hook="{plugin: hook-changelog}")
        assert node.request("DELETE", path).ok
        assert node.request("PUT", path, data=text).ok
        world.put("key", "value")
        until(lambda: [line for line in world.changes() if line.get("key") == "key"], "the hook has the change")
        until(lambda: node.metric("ringfort_hook_running", may_lack=True) == 1, "the hook runs; the node notes that after it has started the process")
        assert node.request("PUT", path, data=text + "ttl: 1h\n").ok  # the hook goes on
        assert node.metric("ringfort_hook_restarts_total") == 0
        assert node.request("PUT", path, data=text.replace("hooks: [{plugin: hook-changelog}]\n", "")).ok
        until(lambda: "ringfort_hook_running{" not in node.request("GET", "/metrics").text, "the hook has ended")


@pytest.mark.slow
def test_more_changes_than_a_node_has_hooks(world):
    """A node has at most 64 hooks at a time. Those that were changed or dropped do not count, and the last one gets the changes."""
    world.start()
    node, path = world.node, "/admin/v1/tables/tracked"
    for i in range(70):
        answer = node.request("PUT", path, data=TABLE.format(n=1, w=1, hook=f"{{plugin: hook-changelog, backlog: {100 + i}MiB}}"))
        assert answer.ok, (i, answer.text)
        if i % 10 == 0:
            assert node.request("DELETE", path).ok
    world.put("last", "value")
    until(lambda: "last" in [line.get("key") for line in world.changes()], "the hook has the change")
    until(lambda: node.metric("ringfort_hook_running", may_lack=True) == 1,
          "the last hook runs; the one before may have taken the change as it ended")
    assert node.metric("ringfort_hook_restarts_total") == 0


@pytest.mark.slow
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to mount a small disk")
def test_hook_that_fills_the_disk(world):
    """A hook whose files fill the disk is stopped before the node refuses values, so it costs no other table."""
    node, data = world.node, world.node.dir / "data"
    data.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", data], check=False).returncode != 0:
        pytest.skip("mounting is not allowed here")
    try:
        world.build("hook-hoarder", """
            char path[4096];
            snprintf(path, sizeof(path), "%s/hoard", dir);
            FILE *file = fopen(path, "a");
            for (int i = 0; i < 1 << 20; i++) fputc('x', file);
            fclose(file);""")
        with open(data / "other", "wb") as other:
            os.posix_fallocate(other.fileno(), 0, 130 << 20)
        node.start()
        node.configure({"storage.disk_reserve": "20%"})  # 51 MiB
        world.start("{plugin: hook-hoarder}")
        hoard = data / "hooks/tracked/hook-hoarder/files/hoard"

        def is_paused():
            assert node.put("other", "v").status_code == 201
            world.put("key", "v")
            return "event=hooks_paused" in node.log()
        until(is_paused, "the hooks are paused")
        until(lambda: world.hook_pid() is None, "the process has ended")
        assert node.metric("ringfort_storage_disk_full") == 0
        hoard.unlink()
        until(world.hook_pid, "it runs again")
        node.stop()
    finally:
        subprocess.run(["umount", "-l", data], check=True)
