"""The packages contain all that a user needs, on a Debian 12 that has nothing else."""
import json
import re
import shutil
import zipfile

import pytest
import yaml
from harness.manual import dead_links
from harness.python_packages import INSTALLED
from harness.roots import PACKAGES, ROOT, blocks, package, run


@pytest.fixture(scope="module")
def workplace(installed, module_scratch):
    """A system on which alice writes plugins."""
    root = installed.copy(module_scratch / "root")
    root.install(package("ringfort-dev_*.deb"), "gcc", "cmake", "make", "pkgconf", "libsqlite3-dev", "curl",
                 "man-db", "bash-completion", "zsh", "fish")
    return root


def test_files_and_versions():
    """There are five packages, with the same release as the chart."""
    version = re.search(r"project\(ringfort VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=PACKAGES).splitlines()
    assert len(checked) == 6 and all(version in line for line in checked), checked
    chart = yaml.safe_load((ROOT / "packaging/helm/ringfort/Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version


def test_lintian():
    assert run("lintian", "--allow-root", "--fail-on", "error,warning", *PACKAGES.glob("*.deb")) == ""


def test_dependencies_are_enough(installed):
    """An ordinary user runs a cluster with nothing but what the package depends on."""
    said = installed.run('eval "$(ringfort dev up)"; ringfort put k bare; ringfort get k --strong; ringfort dev down', "alice")
    assert "bare" in said.splitlines()


@pytest.mark.parametrize("engine", ["storage-lmdb", "storage-memory"])
def test_shipped_engine(engine, installed):
    """It needs no further package and no setting."""
    said = installed.run(f"""eval "$(ringfort dev up)"
        echo '{{version: 1, table: kept, storage: {{plugin: {engine}}}}}' > kept.yaml; ringfort table apply kept.yaml; rm kept.yaml
        ringfort put --table kept k inside --w 3; ringfort flush
        for _ in $(seq 100); do
            found=$(ringfort get --table kept k --strong --explain -o json)
            if [[ $found =~ found_in.:.{{1,2}}engine ]]; then echo 'from the engine'; break; fi
            sleep 0.2
        done
        ringfort get --table kept k --strong; ringfort dev down""", "alice")
    assert {"inside", "from the engine"} <= set(said.splitlines()), said


def test_own_engine(workplace):
    """An ordinary user follows the page for authors of engines: new, build, check, dev, curl. The whole check passes, too."""
    page = "docs/plugins/storage.md"
    said = workplace.run("".join(blocks(page, "sh")) + "ringfort plugin check build/my-store.so", "alice")
    assert not [line for line in "".join(blocks(page, "text")).splitlines() if line not in said], said
    assert not list(workplace.path.glob("tmp/ringfort-check-*"))


def test_readme(workplace):
    """The README's cluster, HTTP requests and plugin, without the sources."""
    shell = blocks("README.md", "sh")
    first, plugin = [text for text in shell if "dev up" in text]
    (requests,) = [text for text in shell if "curl --cacert" in text]
    for name, kind in (("largest.c", "c"), ("bids.yaml", "yaml")):
        (workplace.path / "home/alice" / name).write_text(blocks("README.md", kind)[0])
    said = workplace.run(f'curl() {{ command curl -sS --fail-with-body "$@"; echo; }}\n{first}{requests}ringfort dev down\n{plugin}', "alice")
    assert {"hello", "any bytes", "250"} <= set(said.splitlines()), said


def test_tutorial(workplace):
    """The tutorial's plugin is built with ringfort-dev, and its commands print what the page shows. One of them is meant to fail."""
    said = workplace.run("set +e\n" + "".join(blocks("docs/plugins/tutorial.md", "sh")), "alice")
    for line in "".join(blocks("docs/plugins/tutorial.md", "text")).splitlines():
        assert re.search(re.escape(line).replace("…", ".+"), said), f"no '{line}' in:\n{said}"
    assert workplace.run("test -e $(pkg-config --variable plugindir ringfort)/conflict-lww.so && echo found", "alice") == "found\n"


def test_man_pages(workplace):
    """They name every command of the manual, and every setting that the installed program knows."""
    def page(name):
        return workplace.run(f"MANWIDTH=200 man --warnings {name}", "alice")
    commands = re.findall(r"^### ([a-z]+(?: [a-z]+)?)$", (ROOT / "docs/cli.md").read_text(), re.M)
    keys = [one["key"] for one in json.loads(workplace.run("ringfort config defaults -o json", "alice"))]
    program, settings = page("ringfort"), page("ringfort.yaml")
    assert len(commands) > 60 and not [name for name in commands if f"ringfort {name}" not in program]
    assert len(keys) > 70 and not [key for key in keys if key not in settings]
    assert "--idempotency-key KEY" in program and "--config FILE" in page("ringfort-plugin-host")
    assert "troff:" not in program + settings


@pytest.mark.parametrize("script, expected", [
    (". /usr/share/bash-completion/bash_completion; __load_completion ringfort; complete -p ringfort", "complete "),
    ("zsh -c 'autoload -U compinit; compinit -D; echo $_comps[ringfort]'", "_ringfort"),
    ("""fish -c 'complete -C "ringfort snap"'""", "snapshot")], ids=["bash", "zsh", "fish"])
def test_shells_find_the_completion(script, expected, workplace):
    assert expected in workplace.run(f"set +eu; {script}", "alice")


def test_links_of_the_manual(installed):
    assert not dead_links(installed.path / "usr/share/doc/ringfort")
    site = installed.path / "usr/share/doc/ringfort/html"
    assert "Getting started" in (site / "index.html").read_text() and (site / "_static/lunr.min.js").is_file()


def test_tarball(base, scratch):
    """With the libraries that the manual names, it runs the manual's rehearsal. After a move it still finds its plugins and templates."""
    root = base.copy(scratch / "root")
    root.install(*re.search(r"sudo apt install (libssl.*)", (ROOT / "docs/install.md").read_text())[1].split())
    shutil.copy(package("*.tar.gz"), root.path / "home/alice")
    (unpack,) = [text for text in blocks("docs/install.md", "sh") if "tar -x" in text]
    (rehearse,) = [text for text in blocks("docs/install.md", "sh") if "init trial" in text]
    said = root.run(f"""{unpack}{rehearse}
        ringfort profile use trial/profile.yaml
        timeout 100 sh -c 'until ringfort put k unpacked 2>/dev/null; do sleep 0.2; done' || cat trial/*/log
        ringfort get k --strong""", "alice")
    assert "unpacked" in said.splitlines()
    said = root.run("""mv ringfort-*/ 'another place'; PATH="$PWD/another place/bin:$PATH"
        eval "$(ringfort dev up)"; ringfort put k moved; ringfort get k --strong; ringfort dev down; ringfort plugin new conflict mine""", "alice")
    assert {"moved", "mine.c"} <= set(said.splitlines())


def test_wheel(tmp_path):
    run("python3", "-m", "venv", tmp_path)
    (next(tmp_path.glob("lib/*/site-packages")) / "tests.pth").write_text(INSTALLED)
    run(tmp_path / "bin/pip", "install", "--no-index", package("*.whl"))
    assert run(tmp_path / "bin/python", "-c", "import ringfort; print(ringfort.Client and ringfort.__file__)", cwd="/").startswith(str(tmp_path))
    sources = {f"ringfort/{path.name}" for path in (ROOT / "clients/python/ringfort").iterdir() if path.is_file()}
    assert sources <= set(zipfile.ZipFile(package("*.whl")).namelist())


def test_npm_package(tmp_path):
    (tmp_path / "package.json").write_text("{}")
    run("npm", "install", "--offline", "--no-audit", package("*.tgz"), cwd=tmp_path)
    assert run("node", "--input-type=module", "-e", 'import { Client } from "ringfort"; console.log(typeof Client)', cwd=tmp_path) == "function\n"
    assert (tmp_path / "node_modules/ringfort/ringfort.d.ts").exists()
