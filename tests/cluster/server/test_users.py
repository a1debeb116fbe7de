"""A user without privileges: the umask 002, private and shared groups, no sudo, and the reasons for a cluster that does not start."""
import os
import pathlib
import re
import shutil
import struct
import subprocess
import tempfile

import pytest
from harness.cluster import BIN, ROOT, free_ports
from harness.preload import preloaded

ANN = 61234  # the number of the user and of her group
ACCOUNT, GROUP = f"ann:x:{ANN}:{ANN}::/:/bin/sh\n", f"ann:x:{ANN}:\n"
BOB = "bob:x:61235:{}::/:/bin/sh\n"
PLUGINS = BIN.parent / "lib/ringfort/plugins"


class Home:
    """A folder that ann can reach, with a copy of the programs and a plugin of her own. Her commands see accounts that the test chooses."""
    def __init__(self, path):
        self.path, self.plugin = path, path / "conflict-lww.so"
        shutil.copytree(PLUGINS, path / "lib/ringfort/plugins")
        (path / "bin").mkdir()
        for program in BIN.glob("ringfort*"):
            if not program.name.startswith(("ringfort-sim", "ringfortd-")):
                shutil.copy(program, path / "bin")
        shutil.copy(PLUGINS / self.plugin.name, path)

    def reset(self):
        for one in (self.path, self.plugin):
            os.chown(one, ANN, ANN)
            one.chmod(0o775)

    def run(self, script, accounts=ACCOUNT, groups=GROUP):
        etc = pathlib.Path(tempfile.mkdtemp(dir=self.path))
        for name, text in (("passwd", "root:x:0:0::/:/bin/sh\n" + accounts), ("group", "root:x:0:\n" + groups),
                           ("nsswitch.conf", "passwd: files\ngroup: files\n")):
            (etc / name).write_text(text)
        etc.chmod(0o755)
        enter = ('for file in "$0"/*; do mount --bind "$file" "/etc/${file##*/}"; done; '
                 f'exec setpriv --reuid {ANN} --regid {ANN} --clear-groups bash -euc "$1"')
        return subprocess.run(["unshare", "--mount", "sh", "-ec", enter, etc, script], cwd=self.path, umask=0o002, text=True,
                              env={**os.environ, "PATH": f"{self.path}/bin:{os.environ['PATH']}", "RINGFORT_DEV_DIR": f"{self.path}/cluster", "TMPDIR": "/tmp"},
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300, check=False)

    def refusal(self, **accounts):
        """Why the plugin is refused; empty if it is not."""
        done = self.run(f"ringfort plugin info {self.plugin.name}", **accounts)
        assert done.returncode == 0 or "may be written by others; chmod go-w it" in done.stdout, done.stdout
        return done.stdout if done.returncode else ""


@pytest.fixture(scope="module")
def made_home():
    if os.geteuid() != 0 or subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("other accounts need root and a mount namespace")
    with tempfile.TemporaryDirectory(dir="/tmp") as path:
        yield Home(pathlib.Path(path))


@pytest.fixture
def home(made_home):
    made_home.reset()
    return made_home


@pytest.mark.slow
def test_the_readmes_plugin(home):
    """Under the umask 002, the group may write the plugin and the folder of the sources."""
    blocks = re.findall(r"^```(\w+)\n(.*?)^```", (ROOT / "README.md").read_text(), re.S | re.M)
    (home.path / "largest.c").write_text(dict(blocks)["c"])
    (home.path / "bids.yaml").write_text(dict(blocks)["yaml"])
    shutil.copytree(ROOT / "include", home.path / "include")
    script, = [text for kind, text in blocks if kind == "sh" and "largest.so" in text]
    script = script.replace("dev up", f"dev up --port {free_ports(6)}").replace("check largest.so", "check largest.so --cases 20")
    done = home.run("trap 'ringfort dev down || true' EXIT\n" + script)
    assert done.returncode == 0 and "250" in done.stdout.splitlines(), done.stdout
    assert (home.path / "largest.so").stat().st_mode & 0o020


@pytest.mark.parametrize("accounts, groups, cause", [
    (ACCOUNT + BOB.format(61235), f"ann:x:{ANN}:ann\nbob:x:61235:ann\n", None),
    (ACCOUNT + BOB.format(ANN), GROUP, "the user bob is in its group"),
    (ACCOUNT, f"ann:x:{ANN}:ann,bob\n", "the user bob is in its group"),
    (ACCOUNT, GROUP + f"alias:x:{ANN}:bob\n", "the user bob is in its group"),
    (ACCOUNT, f"users:x:{ANN}:\n", "its group users is not this user's private group"),
    (ACCOUNT, "", f"the members of its group {ANN} are unknown"),
    ("", GROUP, "its group ann is not this user's private group")],
    ids=["alone", "primary", "member", "second entry", "other name", "no group", "no account"])
def test_who_is_in_the_group(home, accounts, groups, cause):
    said = home.refusal(accounts=accounts, groups=groups)
    assert cause in said if cause else not said


def test_accounts_that_are_not_listed(home):
    """A directory service that finds a user may still give no list of all users."""
    with preloaded(home.path, "void *getpwent(void) { return 0; }"):
        assert "the system does not list who is in its group" in home.refusal()


def test_files_of_root(home):
    os.chown(home.plugin, 0, ANN)
    assert not home.refusal()
    os.chown(home.plugin, 0, 0)
    assert "its group root is not this user's private group" in home.refusal()
    home.plugin.chmod(0o755)
    assert not home.refusal()


def test_access_control_list(home):
    """The list lets bob write, and the mode is the same as without it."""
    nobody = 0xFFFFFFFF
    entries = [(1, 7, nobody), (2, 7, 61235), (4, 5, nobody), (0x10, 7, nobody), (0x20, 5, nobody)]  # owner, bob, group, mask, others
    os.setxattr(home.plugin, "system.posix_acl_access", struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *one) for one in entries))
    try:
        assert home.plugin.stat().st_mode & 0o777 == 0o775 and "it has an access control list" in home.refusal()
    finally:
        os.removexattr(home.plugin, "system.posix_acl_access")


def test_the_build_closes_its_plugins():
    """Whatever the umask and the group of the user who builds."""
    assert not [path for path in (PLUGINS, *PLUGINS.iterdir()) if path.stat().st_mode & 0o022]


def test_a_demo_that_cannot_start(tmp_path):
    """It ends with the node's reason instead of waiting for the time-out, stops the nodes, and keeps their logs."""
    shutil.copytree(PLUGINS, tmp_path / "lib/ringfort/plugins").chmod(0o777)
    (tmp_path / "bin").mkdir()
    for name in ("ringfort", "ringfortd"):
        shutil.copy(BIN / name, tmp_path / "bin")
    done = subprocess.run([ROOT / "tools/demo.sh", tmp_path / "bin"], text=True, capture_output=True, timeout=300, check=False,
                          env={**os.environ, "TMPDIR": str(tmp_path), "RINGFORT_DEMO_PORT": str(free_ports(8))})
    assert done.returncode == 1 and "node n1 cannot become ready: no table can be used" in done.stderr, done.stderr
    assert "may be written by others; chmod go-w it (every user may write it)" in done.stderr
    kept = pathlib.Path(re.search(r"are kept: (.*)/n\*/log", done.stderr)[1])
    assert "event=plugin_refused" in (kept / "n1/log").read_text()
    assert not pathlib.Path(f"/proc/{int((kept / 'n1/pid').read_text())}/exe").exists()


def test_only_the_reason_of_this_run(configured):
    """`dev start` and `dev add` print all lines of a node's complaint, and none that an earlier run has logged."""
    cluster = configured(nodes=1, start=False)
    node = cluster.nodes[0]
    (node.dir / "log").write_text("level=error event=earlier\n")
    (node.dir / "ringfort.yaml").write_text((node.dir / "ringfort.yaml").read_text() + "first_mistake: 1\nsecond_mistake: 2\n")
    for words, name in ((("start",), "n1"), (("add", "--spare"), "n2")):
        done = cluster.cli("dev", *words, check=False)
        assert done.returncode == 1 and f"node {name} ended:" in done.stderr and "earlier" not in done.stderr, done.stderr
        assert "first_mistake" in done.stderr and "second_mistake" in done.stderr


@pytest.mark.parametrize("sudo", [None, "exit 1"], ids=["none", "not allowed"])
def test_dev_without_sudo(tmp_path, sudo):
    """./dev prints the command for an administrator, and stops."""
    for tool in ("bash", "dirname", "readlink", "grep"):
        (tmp_path / tool).symlink_to(shutil.which(tool))
    scripts = {"id": "echo 1000", "apt-get": "echo apt-get has run", "dpkg-query": '[ "$3" = libisal-dev ] || echo install ok installed', "sudo": sudo}
    for name, script in scripts.items():
        if script:
            (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / name).chmod(0o755)
    done = subprocess.run([ROOT / "dev", "demo"], env={"PATH": str(tmp_path)}, text=True, capture_output=True, check=False)
    assert done.returncode == 1 and done.stderr.endswith("    apt-get update && apt-get install --no-install-recommends libisal-dev\n"), done.stderr
    assert "has run" not in done.stdout and "building" not in done.stdout
