"""The sources build on other systems than Debian 12 on x86-64."""
import json
import os
import re
import shutil
import signal
import subprocess

import pytest
from harness.roots import ROOT, Root, run, until

POLICIES = sorted(path.name for path in ROOT.glob("plugins/*-*") if not path.name.startswith(("hook-", "storage-")))


@pytest.fixture(scope="module")
def check_imports(tmp_path_factory):
    program = tmp_path_factory.mktemp("imports") / "check"
    run("gcc", f"-I{ROOT}/src", f"-I{ROOT}/include", ROOT / "tests/packages/check_imports.c", ROOT / "src/plugins/load/elf_imports.c",
        ROOT / "build/release/plugin_symbols.c", "-o", program)
    return program


@pytest.mark.parametrize("name", POLICIES)
def test_plugins_for_aarch64(name, check_imports, tmp_path):
    """On aarch64 the stack protector imports its canary from the dynamic linker. The loader accepts that."""
    plugin = tmp_path / "plugin.so"
    run("aarch64-linux-gnu-gcc", "-O2", "-fstack-protector-strong", "-D_FORTIFY_SOURCE=2", "-fvisibility=hidden", "-shared", "-fPIC",
        f"-I{ROOT}/include", *ROOT.glob(f"plugins/{name}/*.c"), "-o", plugin)
    done = subprocess.run([check_imports], input=plugin.read_bytes(), capture_output=True, check=False)
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("words, strict", [([], False), (["--preset", "release"], False), (["--preset", "dev"], True)])
def test_warnings_stop_only_developers(words, strict, tmp_path):
    run("cmake", "-S", ROOT, "-B", tmp_path, *words, env={name: value for name, value in os.environ.items() if name != "CI"})
    commands = json.loads((tmp_path / "compile_commands.json").read_text())
    assert {"-Werror" in one["command"].split() for one in commands} == {strict}


def test_dev_without_apt(tmp_path):
    """It names what to install, and goes on."""
    for tool in ("bash", "dirname", "readlink", "cat"):
        (tmp_path / tool).symlink_to(shutil.which(tool))
    said = run(ROOT / "dev", "deps", "run", env={"PATH": str(tmp_path)})
    assert "libisal-dev" in said and "isa-l-devel" in said and "not found" not in said


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_dev_interrupted(how, base, scratch):
    """The file that keeps new services from starting does not outlive ./dev."""
    root = base.copy(scratch / "root")
    shutil.copy(ROOT / "dev", root.path / "dev.sh")
    slow = root.path / "usr/local/bin/apt-get"
    slow.write_text("#!/bin/sh\ntouch /began\nexec sleep 600\n")
    slow.chmod(0o755)
    policy = root.path / "usr/sbin/policy-rc.d"
    with subprocess.Popen(["chroot", root.path, "env", "--default-signal", "PATH=/usr/local/bin:/usr/bin", "/dev.sh", "deps", "run"],
                          start_new_session=True) as dev:
        try:
            until((root.path / "began").exists, "apt-get runs")
            assert policy.exists()
        finally:
            os.killpg(dev.pid, how)
    until(lambda: not policy.exists(), "the file is gone", seconds=10)
    assert dev.returncode != 0


def test_dev_on_debian_13(scratch):
    """apt of Debian 13 can install every package that ./dev asks for."""
    root = Root.bootstrapped("trixie").copy(scratch / "root")
    shutil.copy(ROOT / "dev", root.path / "dev.sh")
    (root.path / "tests").mkdir()
    shutil.copy(ROOT / "tests/tools.txt", root.path / "tests")
    simulating = root.path / "usr/local/bin/apt-get"
    simulating.write_text('#!/bin/sh\n[ "$1" = update ] || set -- --simulate "$@"\nexec /usr/bin/apt-get "$@"\n')
    simulating.chmod(0o755)
    script = (root.path / "dev.sh").read_text()  # apt installs nothing here, so there is no Python for the pinned libraries
    (root.path / "dev.sh").write_text(script.replace("install_python() {", "install_python() {\n    return 0", 1))
    for group, package in (("test", "clang"), ("bench", "librocksdb-dev"), ("package", "debhelper")):
        assert re.search(f"== installing .* {package}", root.run(f"/dev.sh deps {group}"))
