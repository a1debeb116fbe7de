"""The server as a process: signals at any time, a log that no process reads, and a container with a restricted
/proc."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess

import pytest
from harness.cluster import BIN, Cluster, until
from harness.preload import preloaded

SIGPIPE_IGNORED = 1 << (signal.SIGPIPE - 1)
NEEDS_ROOT = pytest.mark.skipif(os.geteuid() != 0, reason="namespaces need root")


@pytest.fixture(scope="module")
def node():
    """One stopped node. Each test starts its process itself."""
    with Cluster(nodes=1) as cluster:
        cluster.nodes[0].stop()
        yield cluster.nodes[0]
        for process in started:  # left by a failed test
            process.kill()


started = []


def start(node, prefix=(), stderr=None):
    log = open(node.dir / "log", "ab") if stderr is None else stderr
    started.append(subprocess.Popen([*prefix, BIN / "ringfortd", "--config", node.dir / "ringfort.yaml"],
                                    cwd=node.dir, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=log))
    return started[-1]


def is_ready(node):
    try:
        return node.request("GET", "/health/ready").status_code == 200
    except OSError:
        return False


def has_begun(pid):
    """Returns whether the server's own code runs already. It ignores SIGPIPE from its first lines on, unlike other
    children of Python."""
    try:
        status = pathlib.Path(f"/proc/{pid}/status").read_text()
        name = pathlib.Path(f"/proc/{pid}/comm").read_text().strip()
    except FileNotFoundError:
        return False
    return name == "ringfortd" and int(status.split("SigIgn:")[1].split()[0], 16) & SIGPIPE_IGNORED


def end(process):
    process.terminate()
    assert process.wait(60) == 0


def test_hangup_during_the_start(node):
    """SIGHUP during the start does not end the server. It reads the configuration again once it runs."""
    process = start(node)
    until(lambda: has_begun(process.pid), "the server begins")
    size = len(node.log())
    process.send_signal(signal.SIGHUP)
    until(lambda: "event=reloaded" in node.log()[size:], "it reads its configuration again")
    until(lambda: is_ready(node), "it is ready")
    end(process)


@NEEDS_ROOT
def test_stop_of_process_1(node):
    """SIGTERM ends the server during its start, also as process 1 of a container, where the kernel discards signals
    without a handler."""
    outer = start(node, prefix=["unshare", "--pid", "--fork", "--kill-child"])
    children = pathlib.Path(f"/proc/{outer.pid}/task/{outer.pid}/children")
    child = int(until(lambda: children.read_text().split(), "the namespace has a process")[0])
    server = int(until(pathlib.Path(f"/proc/{child}/task/{child}/children").read_text, "process 1 has a child"))
    until(lambda: has_begun(server), "the server begins")
    os.kill(child, signal.SIGTERM)
    assert outer.wait(60) == 0


def fill_pipe(writer):
    """Uses a file description of its own, so that the server's stderr stays blocking."""
    with open(os.open(f"/proc/self/fd/{writer}", os.O_WRONLY | os.O_NONBLOCK), "wb", buffering=0) as pipe:
        for size in (4096, 1):
            while pipe.write(b"x" * size):
                pass


def test_log_that_no_process_reads(node):
    """With a full pipe behind stderr the server starts, answers and stops. It counts the lines that did not fit, and
    logs the number when there is room again."""
    reader, writer = os.pipe()
    fill_pipe(writer)
    process = start(node, stderr=writer)
    until(lambda: is_ready(node), "it is ready")
    assert node.put("k", "v").status_code == 201
    os.set_blocking(reader, False)
    with pytest.raises(BlockingIOError):
        while True:
            os.read(reader, 65536)
    assert node.request("POST", "/admin/v1/config/reload").status_code == 200
    text = []

    def reads(line):
        with contextlib.suppress(BlockingIOError):
            text.append(os.read(reader, 65536).decode())
        return line in "".join(text)

    until(lambda: reads("event=log_lines_dropped lines="), "the number of lines that did not fit")
    until(lambda: reads("event=reloaded"), "new lines")
    fill_pipe(writer)
    end(process)
    os.close(reader)
    os.close(writer)


def processors_and_threads(node, size):
    lines = until(lambda: [line for line in node.log()[size:].splitlines() if "event=started" in line], "it has started")
    return tuple(int(re.search(rf" {name}=(\d+)", lines[0])[1]) for name in ("processors", "threads"))


def batch_threads(pid):
    count = 0
    for thread in os.listdir(f"/proc/{pid}/task"):
        with contextlib.suppress(ProcessLookupError):
            count += os.sched_getscheduler(int(thread)) == os.SCHED_BATCH
    return count


def test_request_threads_use_sched_batch_only_under_load(node):
    """It saves processor time there, but would make a lone client wait for other programs."""
    process, folder = start(node), node.cluster.dir
    until(lambda: is_ready(node), "it is ready")
    with subprocess.Popen([BIN / "ringfort", "bench", "--url", node.url, "--ca", folder / "ca.crt", "--token-file", folder / "token",
                           "--mix", "100:0", "--batch", "100", "--seconds", "600"], stdout=subprocess.DEVNULL) as clients:
        try:
            until(lambda: batch_threads(process.pid) >= 2, "both request threads use SCHED_BATCH")
        finally:
            clients.kill()
    until(lambda: node.value("absent") is None and batch_threads(process.pid) == 0, "no thread uses SCHED_BATCH")
    end(process)


@pytest.mark.parametrize("how", ["all", "one", pytest.param("hidden", marks=NEEDS_ROOT)])
def test_threads_follow_the_processors(node, how):
    """With node.threads 0 the server has one request thread fewer than the processors that the process may use, at
    least one, whatever /proc/stat contains."""
    config = node.dir / "ringfort.yaml"
    before = config.read_text()
    config.write_text(re.sub(r"threads: \d+", "threads: 0", before))
    allowed = sorted(os.sched_getaffinity(0))
    hidden = ["unshare", "--mount", "--propagation", "unchanged", "sh", "-c",  # other propagation fails in a chroot
              'mount --make-private /proc && mount --bind /dev/null /proc/stat && exec "$@"', "sh"]
    prefix, expected = {"all": ([], len(allowed)), "one": (["taskset", "-c", str(allowed[0])], 1), "hidden": (hidden, len(allowed))}[how]
    size = len(node.log())
    process = start(node, prefix=prefix)
    assert processors_and_threads(node, size) == (expected, max(1, expected - 1))
    end(process)
    config.write_text(before)


FEW_THREADS = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
int pthread_create(void *a, void *b, void *c, void *d)
{
    static _Atomic int n;
    return ++n > 10 ? EAGAIN : ((int (*)(void *, void *, void *, void *))dlsym(RTLD_NEXT, "pthread_create"))(a, b, c, d);
}
"""


def test_a_limit_of_threads_is_named(node, tmp_path):
    with preloaded(tmp_path, FEW_THREADS):
        assert start(node).wait(60) == 1
    assert re.search(r"needs \d+ threads, and can start only 10: .*--pids-limit", node.log())


def test_a_limit_of_open_files_is_named(node):
    """Connections may take three quarters of the descriptors, which is far below limits.max_connections."""
    process = start(node, ["prlimit", "--nofile=400:400"])
    until(lambda: is_ready(node), "the node is ready")
    with contextlib.ExitStack() as stack:
        for _ in range(300):
            stack.enter_context(socket.create_connection(("127.0.0.1", node.port)))
        node.session.close()
        refusal = until(lambda: (answer := node.get("k")).status_code == 503 and answer.text or node.session.close(), "a connection is refused")
        assert "limit of open files allows only 300 connections" in refusal
    end(process)
