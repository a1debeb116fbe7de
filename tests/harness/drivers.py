"""The shipped clients as processes that all take the same calls (tests/clients/README.md)."""
import fcntl
import functools
import json
import os
import subprocess
import sys
import threading

from harness.clients import options
from harness.cluster import ROOT, until

CLIENTS = ["python", "js", "go", "java"]
GO = "go"
GO_ENVIRONMENT = {"PATH": os.environ["PATH"], "GOCACHE": str(ROOT / "build/go/cache"), "GOPATH": str(ROOT / "build/go/path"), "GOPROXY": "off",
                  "GOFLAGS": "-buildvcs=false", "CGO_ENABLED": "0"}


@functools.cache
def go_driver():
    program = ROOT / "build/go/driver"
    program.parent.mkdir(parents=True, exist_ok=True)
    with open(program.parent / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run([GO, "build", "-o", program], cwd=ROOT / "tests/clients/go", env=GO_ENVIRONMENT, check=True)
    return program


@functools.cache
def java():
    """The command for a class of tests/clients/java. The options make the JVM start sooner and use less CPU time."""
    subprocess.run([ROOT / "tools/build_java.sh", "tests/clients/java"], check=True)
    built = ROOT / "build/java"
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-cp", f"{built / 'classes'}:{(built / 'classpath').read_text()}"]


def command_of(name):
    scripts = {"python": [sys.executable, ROOT / "tests/clients/driver.py"], "js": ["node", ROOT / "tests/clients/driver.mjs"]}
    return [go_driver()] if name == "go" else [*java(), "Driver"] if name == "java" else scripts[name]


class Printer:
    """A process that prints lines of JSON, which gather in `lines`."""

    def __init__(self, command, environment):
        self.process = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.lines, self.errors = [], []
        self.threads = [threading.Thread(target=self.gather), threading.Thread(target=lambda: self.errors.extend(self.process.stderr))]
        for thread in self.threads:
            thread.start()

    def gather(self):
        for line in self.process.stdout:
            if line.endswith("\n"):  # a kill may cut the last one
                self.lines.append(json.loads(line))

    def has_ended(self):
        return not any(thread.is_alive() for thread in self.threads)

    def kill(self):
        self.process.kill()
        for thread in self.threads:
            thread.join()
        self.process.__exit__(None, None, None)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.kill()


class Driver(Printer):
    """`wrapper` is a command that starts the driver, such as `prlimit`. The other keyword arguments are options of the client."""

    def __init__(self, name, cluster, variables=None, wrapper=(), **more):
        super().__init__([*wrapper, *command_of(name), json.dumps(options(cluster, **more))],
                         {**os.environ, **(variables or {}), "PYTHONPATH": str(ROOT / "clients/python")})
        self.name, self.n_taken = name, 0

    def begin(self, call=None, **arguments):
        self.process.stdin.write(json.dumps({"call": call, **arguments}) + "\n")
        self.process.stdin.flush()

    def take(self):
        until(lambda: len(self.lines) > self.n_taken or self.has_ended(), f"a line of {self.name}")
        assert len(self.lines) > self.n_taken, "".join(self.errors)
        self.n_taken += 1
        return self.lines[self.n_taken - 1]

    def ask(self, call=None, **arguments):
        """The next line that it prints. Without a call, it ends a `lock`."""
        self.begin(call, **arguments)
        return self.take()

    def __call__(self, call, **arguments):
        line = self.ask(call, **arguments)
        assert "result" in line, line
        return line["result"]
