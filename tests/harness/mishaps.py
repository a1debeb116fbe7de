"""What tests of operators' mistakes share: nodes that start without getting ready, and items that must never be missing."""
import os
import shutil
import subprocess

from harness.cluster import attempt, until

SERVING = ("ready", "rebuilding")  # the readiness of a node that coordinates requests


def launch(node, programs=None, server="ringfortd", **variables):
    """Starts a node and does not wait for it. `ringfort dev` can stop it. Returns the process."""
    with open(node.dir / "log", "ab") as log:
        process = subprocess.Popen([(programs or node.cluster.programs) / server, "--config", node.dir / "ringfort.yaml"],
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=log, env={**os.environ, **variables})
    (node.dir / "pid").write_text(f"{process.pid}\n")
    return process


def set_clock(node, ms):
    """Moves the running node's wall clock `ms` ahead of the machine's."""
    node.configure({"clock.test_offset": f"{ms}ms"})
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 200, answer.text


def readiness(node):
    """"ready", the reason why the node is not, or None when it does not answer."""
    answer = attempt(node.request, "GET", "/health/ready")
    return None if answer is None else answer.json().get("reason", "ready")


def wait_ready(*nodes):
    for node in nodes:
        until(lambda node=node: readiness(node) == "ready", lambda node=node: f"{node.name} is ready: {node.log()[-2000:]}")


def wait_serving(node):
    """Waits until the node serves requests, with or without its data. Returns the first readiness that says so."""
    return until(lambda: (state := readiness(node)) in SERVING and state, lambda: f"{node.name} serves: {readiness(node)}")


def wipe(node):
    shutil.rmtree(node.dir / "data")


def fill(node, table, count):
    """Writes items whose values are their keys, and returns the keys."""
    keys = [f"key{i}" for i in range(count)]
    for key in keys:
        until(lambda key=key: node.put(key, key, table=table).ok, f"{key} is stored")
    return keys


def assert_served(node, table, keys):
    """A strong read of each key gets its value in the end, and never "not found"."""
    def is_served(key):
        answer = node.request("GET", f"/api/v1/tables/{table}/items/{key}", params={"consistency": "strong"})
        assert answer.status_code != 404, f"{key}: {answer.text}"
        assert not answer.ok or answer.text == key
        return answer.ok

    for key in keys:
        until(lambda key=key: is_served(key), f"{node.name} serves {key}", seconds=120)


def wait_idle(nodes):
    until(lambda: all(node.request("GET", "/admin/v1/plan").json().get("state") == "idle" for node in nodes), "no data moves",
          seconds=120)
