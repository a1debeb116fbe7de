"""Podman without a daemon or systemd, in namespaces of its own. Its containers have no route to the outside, and end with it."""
import contextlib
import json
import os
import subprocess
import threading

from harness.roots import PATH, ROOT, child_of, run, until

CONFIG = """
[containers]
default_ulimits = ["nofile=20000:20000", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
"""
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "{folder}/storage"\nrunroot = "/run/containers/storage"\n'
PREPARE = "ip link set lo up; for dir in /run /dev/shm; do mount -t tmpfs tmpfs $dir; done; touch /run/prepared; exec catatonit -P"


class Podman:
    """`with Podman(folder) as podman:`. The "host" of its containers is a network namespace with only a loopback interface."""

    def __init__(self, folder):
        self.folder = folder
        (folder / "containers.conf").write_text(CONFIG.format(folder=folder))
        (folder / "storage.conf").write_text(STORAGE.format(folder=folder))
        self.env = {"PATH": f"{os.environ['PATH']}:{PATH}", "HOME": str(folder), "CONTAINERS_CONF": f"{folder}/containers.conf",
                    "CONTAINERS_STORAGE_CONF": f"{folder}/storage.conf", "DOCKER_HOST": "unix:///run/podman.sock", "DISABLE_HC_SYSTEMD": "true"}

    def __enter__(self):
        self.holder = subprocess.Popen(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", PREPARE])
        self.pid = until(lambda: child_of(self.holder), "the namespaces exist")
        until(lambda: os.path.exists(f"/proc/{self.pid}/root/run/prepared"), "they are prepared")
        self.enter = ["nsenter", "--target", self.pid, "--mount", "--pid", "--net"]
        self.service = subprocess.Popen([*self.enter, "podman", "system", "service", "--time", "0", self.env["DOCKER_HOST"]], env=self.env)
        return self

    def __exit__(self, *_):
        try:
            self.clear()
        finally:
            self.holder.kill()
            self.holder.wait()
            self.service.wait()

    def __call__(self, *words, code=0):
        return self.on_host("podman", *words, code=code)

    def on_host(self, *command, code=0, cwd=None):
        return run(*self.enter, f"--wdns={cwd or self.folder}", *command, code=code, env=self.env)

    def build(self, name, context, *options):
        """Only builds have the machine's network, for apt."""
        run(*self.enter[:-1], "podman", "build", "--network", "host", "--format", "docker", "--pull-never", *options, "-t", name, context, env=self.env)

    def build_ringfort(self, base):
        run("tar", "-C", base.path, "-cf", self.folder / "base.tar", ".")
        self("import", self.folder / "base.tar", "localhost/base")
        # Compose asks for the name that Docker would give the image.
        self.build("docker.io/library/ringfort", ROOT, "--build-arg", "BASE=localhost/base", "-f", ROOT / "packaging/Containerfile")

    def clear(self):
        """Deletes all containers, volumes and networks."""
        self("rm", "--all", "--force", "--time", "0")
        self("volume", "prune", "--force")
        self("network", "prune", "--force")

    def start(self, name, *words):
        """@param words options of `podman run`, the image, and its arguments"""
        self("run", "--detach", "--name", name, *words)
        return self.container(name)

    def container(self, name):
        return Container(self, name)

    @contextlib.contextmanager
    def health_checks(self):
        """Runs the health checks of all containers, as Docker or systemd would."""
        done = threading.Event()

        def check():
            while not done.wait(0.3):
                self.on_host("sh", "-c", "podman ps --quiet --filter health=starting | xargs -r -n 1 podman healthcheck run", code=None)

        thread = threading.Thread(target=check)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def compose(self, file, *words, code=0):
        until(lambda: os.path.exists(f"/proc/{self.pid}/root/run/podman.sock"), "Podman's API listens")
        with self.health_checks():
            return self.on_host("docker-compose", "-f", file, *words, code=code)


class Container:
    def __init__(self, podman, name):
        self.podman, self.name = podman, name

    def run(self, *command, code=0):
        return self.podman("exec", self.name, *command, code=code)

    def passes(self, *command):
        return self.run("sh", "-c", '"$@" && echo passed', "sh", *command, code=None).endswith("passed\n")

    def log(self):
        return self.podman("logs", self.name)

    def state(self):
        return json.loads(self.podman("inspect", self.name))[0]["State"]

    def is_healthy(self):
        assert self.state()["Running"], self.log()
        return self.podman.on_host("sh", "-c", f"podman healthcheck run {self.name} && echo passed", code=None).endswith("passed\n")

    def wait_healthy(self):
        until(self.is_healthy, self.log)
        return self

    def remove(self):
        """Stops it with SIGTERM, which must end it without an error."""
        self.podman("stop", "--time", "60", self.name)
        assert self.state()["ExitCode"] == 0, self.log()
        self.podman("rm", self.name)
