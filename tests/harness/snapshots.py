"""Taking snapshots, and running the commands that read them."""
import subprocess

from harness.cluster import BIN

PATH = "/admin/v1/snapshots"


def run(*words, code=0):
    done = subprocess.run([BIN / "ringfort", *map(str, words)], text=True, capture_output=True, timeout=120)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def cli(cluster, node, *words, code=0):
    done = cluster.cli(*words, "--url", node.url, "--ca", str(cluster.dir / "ca.crt"), "--token-file", cluster.dir / "token", check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def take(node, name, table="default"):
    answer = node.request("POST", PATH + "?wait=true", json={"table": table, "name": name})
    assert answer.status_code == 200, answer.text
    assert answer.json()["state"] == "done" and answer.json()["complete"] is True
    return answer.json()
