"""Bare Debian systems in folders. All mounts are made in namespaces that end with their processes, so a folder can always be deleted."""
import functools
import os
import pathlib
import re
import shutil
import subprocess

from harness import cluster
from harness.cluster import ROOT

until = functools.partial(cluster.until, seconds=120)  # whole systems start slowly
PACKAGES = ROOT / "build/packages"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def run(*words, code=0, **options):
    """Returns the output, with that on standard error. With code=None any exit code will do."""
    done = subprocess.run([str(word) for word in words], **{"stdin": subprocess.DEVNULL, "timeout": 1200, **options},
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert code in (None, done.returncode), f"{words}: exit code {done.returncode}\n{done.stdout}"
    return done.stdout


def package(pattern):
    (found,) = PACKAGES.glob(pattern)
    return found


def blocks(page, kind):
    """The blocks of code of one language in a document."""
    return [text for found, text in re.findall(r"^```(\w+)\n(.*?)^```", (ROOT / page).read_text(), re.S | re.M) if found == kind]


def child_of(process):
    """The id of the one child of a process, which unshare or systemd-nspawn has started in new namespaces; None before that."""
    assert process.poll() is None, f"{process.args} has ended"
    children = pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
    return children[0] if len(children) == 1 else None


def shell(script, user):
    """The command that runs a script in the home folder of a user, without the environment of the tests."""
    login = [] if user == "root" else ["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups"]
    home = "/root" if user == "root" else f"/home/{user}"
    return ["/usr/bin/env", "-i", f"PATH={PATH}", f"HOME={home}", "DEBIAN_FRONTEND=noninteractive", *login, "bash", "-euo", "pipefail", "-c", f"cd\n{script}"]


class Root:
    def __init__(self, path):
        self.path = path

    @classmethod
    def bootstrapped(cls, suite):
        """The smallest system of a release, with the user alice. It is kept in build/roots; change only copies of it."""
        root = cls(ROOT / "build/roots" / suite)
        if not (root.path / "home/alice").exists():
            shutil.rmtree(root.path, ignore_errors=True)
            root.path.mkdir(parents=True)
            run("unshare", "--mount", "debootstrap", "--variant=minbase", suite, root.path)
            (root.path / "etc/hosts").write_text("127.0.0.1 localhost\n")  # as the installer does
            (root.path / "etc/dpkg/dpkg.cfg.d/no-sync").write_text("force-unsafe-io\n")
            root.run("apt-get clean; useradd --create-home alice")
        return root

    def copy(self, path):
        run("cp", "-a", "--reflink=auto", self.path, path)
        shutil.copy("/etc/resolv.conf", path / "etc")
        return Root(path)

    def run(self, script, user="root", code=0):
        """Only root has the network, for apt. Other users have a loopback interface of their own. No process outlives the script."""
        network = [] if user == "root" else ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        return run(*network, "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--root", self.path, *shell(script, user), code=code)

    def install(self, *packages):
        """Installs files and names of packages, without what they only recommend."""
        files = [shutil.copy(one, self.path / "tmp") for one in packages if isinstance(one, pathlib.Path)]
        names = [f"/tmp/{os.path.basename(one)}" for one in files] + [one for one in packages if isinstance(one, str)]
        return self.run(f"apt-get update -qq; apt-get install -y -qq --no-install-recommends {' '.join(names)}")


class Network:
    """Network namespaces on one bridge, with the addresses 10.0.0.1 and following. Nothing leads out of them."""

    def __init__(self, size):
        self.hub, *self.hosts = [f"ringfort-{os.getpid()}-{os.urandom(2).hex()}-{number}" for number in range(size + 1)]

    def __enter__(self):
        run("ip", "netns", "add", self.hub)
        run("ip", "-n", self.hub, "link", "add", "hub", "up", "type", "bridge")
        for number, host in enumerate(self.hosts, 1):
            run("ip", "netns", "add", host)
            run("ip", "-n", self.hub, "link", "add", f"port{number}", "up", "master", "hub", "type", "veth", "peer", "eth0", "netns", host)
            run("ip", "-n", host, "address", "add", f"10.0.0.{number}/24", "dev", "eth0")
            for device in ("lo", "eth0"):
                run("ip", "-n", host, "link", "set", device, "up")
        return self

    def __exit__(self, *_):
        for name in (self.hub, *self.hosts):
            run("ip", "netns", "delete", name)
