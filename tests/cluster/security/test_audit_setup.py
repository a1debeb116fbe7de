"""Mistakes in setting up the audit log are reported, and it works with logrotate, journald and log shippers."""
import contextlib
import ctypes
import socket
import subprocess
import threading

import pytest
from harness import audit
from harness.cluster import BIN, Cluster, attempt, until
from harness.edge import one_node
from harness.tables import make_table

ALL = {"audit.file": "audit.log", "audit.write": '["*"]'}
PR_CAPBSET_DROP, CAP_DAC_OVERRIDE = 24, 1


def problems(node):
    return {one["code"]: one for one in node.request("GET", "/admin/v1/health").json()["problems"]}


def keys_in(*files):
    return [line["key"] for line in audit.read(*files) if line["op"] in ("put", "get")]


def reload(node, settings, code=0):
    node.configure(settings)
    return node.cluster.ask(node, "config", "reload", code=code)


@contextlib.contextmanager
def service(node, **streams):
    """Runs the node as a service manager does: with the umask of etc/ringfort.service, and without root's right to open any file."""
    prctl = ctypes.CDLL(None).prctl
    with open(node.dir / "log", "ab") as log, subprocess.Popen(
            [BIN / "ringfortd", "--config", node.dir / "ringfort.yaml"], umask=0o077, **{"stderr": log, **streams},
            preexec_fn=lambda: prctl(PR_CAPBSET_DROP, CAP_DAC_OVERRIDE, 0, 0, 0)) as process:  # noqa: PLW1509 (it takes no lock)
        try:
            until(lambda: process.poll() is not None or attempt(node.request, "GET", "/health/ready"), "the node is ready")
            assert process.poll() is None, node.log()
            yield
        finally:
            process.terminate()
    assert process.returncode == 0, node.log()


def test_true_means_all_tables():
    with one_node({"audit.file": "audit.log", "audit.read": "true", "audit.write": "false"}) as cluster:
        (node,) = cluster.nodes
        assert node.put("written", "v").ok and node.get("read").status_code == 404
        until(lambda: keys_in(node.dir / "audit.log") == ["read"], "the read has its line", 20)
        assert problems(node) == {}


@pytest.mark.slow
def test_a_name_that_matches_no_table():
    """Any node reports it. A pattern for future tables is no mistake, unless the setting audits nothing at all."""
    with Cluster(2) as cluster:
        node, other = cluster.nodes
        for names, wrong in (("[default, Default]", "Default"), ('[default, "user_*"]', None), ('["Def*"]', "Def*"), ("[]", None), ("[cards]", "cards")):
            reload(node, {"audit.file": "audit.log", "audit.read": names})
            until(lambda wrong=wrong: problems(other).get("audit_no_table", {}).get("nodes") == (wrong and ["n1"]), f"{names} is judged", 30)
            assert wrong is None or f'event=audit_no_table name="{wrong}"' in node.log()
        assert "n1 is configured to audit a table that does not exist" in cluster.ask(other, "health", code=4)
        make_table(cluster, "cards", "replication: {n: 2}")
        until(lambda: "audit_no_table" not in problems(other), "the table ends the problem")


@pytest.mark.slow
def test_a_rotation_that_creates_a_file_for_another_user():
    """As with `create 0640 root adm` in a logrotate rule. Health reports it before any request, no request fails, and no line is lost."""
    with one_node(ALL, start=False) as cluster, service(cluster.nodes[0]):
        (node,) = cluster.nodes
        file, rotated, fallback = (node.dir / f"audit.log{suffix}" for suffix in ("", ".1", ".fallback"))

        def rotate():
            (node.dir / "foreign").touch(0o440)
            rotated.unlink(missing_ok=True)
            rotated.hardlink_to(file)
            (node.dir / "foreign").rename(file)
        assert node.put("before", "").ok
        until(lambda: keys_in(file) == ["before"], "the line is written")
        rotate()
        assert "logrotate" in until(lambda: problems(node).get("audit_diverted"), "health reports it", 30)["advice"]
        node.wait_log(f'fallback="{fallback}" text="permission denied')
        assert node.put("first", "").ok
        until(lambda: keys_in(fallback) == ["first"], "the line is written")
        assert keys_in(rotated) == ["before"]
        rotate()
        assert node.put("second", "").ok
        until(lambda: keys_in(fallback) == ["first", "second"], "the line is written")
        file.unlink()
        until(lambda: problems(node) == {}, "the advice has helped")
        assert node.put("after", "").ok
        until(lambda: keys_in(file) == ["after"], "the line is written")


@pytest.mark.slow
def test_a_rotation_without_a_fallback():
    """If the node may not write the fallback file either, requests are rejected rather than recorded in a file that logrotate will delete."""
    with one_node({**ALL, "audit.file": "logs/audit.log"}, start=False) as cluster:
        (node,) = cluster.nodes
        file = node.dir / "logs/audit.log"
        file.parent.mkdir()
        with service(node):
            until(lambda: audit.read(file), "the file is open")
            (node.dir / "foreign").touch(0o440)
            (node.dir / "logs/audit.log.fallback").touch(0o440)
            (node.dir / "rotated").hardlink_to(file)
            (node.dir / "foreign").rename(file)
            until(lambda: "audit_behind" in problems(node) and 'why="permission denied"' in node.log(), "health reports it", 30)
            file.unlink()
            until(lambda: "audit_behind" not in problems(node) and node.put("k", "").ok, "the node recovers")
        assert keys_in(file) == ["k"]


@pytest.mark.slow
def test_a_log_shipper_can_read_each_new_file():
    with one_node(ALL, start=False) as cluster, service(cluster.nodes[0]):
        (node,) = cluster.nodes
        file = node.dir / "audit.log"
        for settings, mode in (({}, 0o640), ({"audit.file_mode": "0600"}, 0o600)):
            assert file.stat().st_mode & 0o777 == 0o640
            reload(node, settings)
            until(lambda: node.put("old", "").ok and keys_in(file), "the settings apply")
            file.rename(node.dir / "rotated")
            until(lambda: node.put("new", "").ok and keys_in(file), "there is a new file")
            assert file.stat().st_mode & 0o777 == mode


@pytest.mark.slow
def test_standard_output_as_a_socket():
    """journald gives a service one socket for both streams. The ordinary log must not cut an audit line."""
    journal, stream = socket.socketpair()
    lines = []
    reader = threading.Thread(target=lambda: lines.extend(journal.makefile(errors="replace")))
    reader.start()
    keys = [f"{i}{'k' * 1000}" for i in range(1000)]
    with journal, one_node({**ALL, "audit.file": "/dev/stdout", "log.level": "debug"}, start=False) as cluster:
        with stream, service(cluster.nodes[0], stdout=stream, stderr=stream):
            operations = [{"op": "put", "key": key, "value": ""} for key in keys]
            assert cluster.nodes[0].request("POST", "/api/v1/batch", json={"operations": operations}).ok
            assert all(cluster.nodes[0].get(f"none{i}").status_code == 404 for i in range(100))
        reader.join()
    assert [audit.parse(line[:-1])["key"] for line in lines if " op=put " in line] == keys


@pytest.mark.slow
def test_rotation_by_size():
    """Only the oldest files that the node has rotated itself are deleted."""
    with one_node({**ALL, "audit.rotate_size": "1KiB", "node.threads": 1}) as cluster:
        (node,) = cluster.nodes
        keys = []

        def write_file():
            keys.append(f"{len(keys)}{'k' * 1100}")
            assert node.put(keys[-1], "").ok
            until(lambda: keys[-1] in keys_in(*rotated()), "the file is rotated")

        def rotated():
            return sorted(node.dir.glob("audit.log-*.*"))
        for _ in range(4):
            write_file()
        assert keys_in(*rotated()) == keys
        audit.assert_no_gaps(audit.read(*rotated()))
        (node.dir / "audit.log-20200101").touch()
        assert "audit.rotate_size is missing" in reload(node, {"audit.rotate_size": 0, "audit.keep_files": 2}, code=2)
        reload(node, {"audit.rotate_size": "1KiB"})
        write_file()
        node.stop()
        assert keys_in(*rotated()) == keys[-2:] and len(rotated()) == 2 and (node.dir / "audit.log-20200101").exists()


@pytest.mark.slow
def test_an_ipv4_client_of_an_ipv6_socket():
    """A socket on the IPv4-mapped loopback address sees its clients as one on [::] does."""
    with one_node(ALL, start=False) as cluster:
        (node,) = cluster.nodes
        node.configure({"listen.client": f'"[::ffff:127.0.0.1]:{node.port}"', "advertise.client": f'"127.0.0.1:{node.port}"'})
        with service(node):
            request, headers = audit.traced()
            assert node.request("DELETE", "/api/v1/item?key=k", headers=headers).ok
            assert audit.lines_of(node, request)[0]["from"] == "127.0.0.1"
