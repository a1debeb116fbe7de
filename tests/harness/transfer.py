"""The command line as a client of a cluster, with its exports and imports."""
import base64
import json
import subprocess

from harness.cluster import BIN


def environment(cluster, urls=None, token=None):
    return {"RINGFORT_URL": ",".join(urls or [cluster.nodes[0].url]), "RINGFORT_CA": str(cluster.dir / "ca.crt"),
            "RINGFORT_TOKEN": token or cluster.token}


def run(cluster, *words, code=0, stdin="", **more):
    done = subprocess.run([BIN / "ringfort", *words], env=environment(cluster, **more), input=stdin, text=True, capture_output=True,
                          timeout=120)
    assert done.returncode == code, done.stderr
    return done


def lines(values, **members):
    return "".join(json.dumps({"key": key, "value": base64.b64encode(value.encode()).decode(), **members}) + "\n"
                   for key, value in values.items())


def values_in(export):
    items = [json.loads(line) for line in export.splitlines()]
    assert len({item["key"] for item in items}) == len(items), "each item once"
    return {item["key"]: base64.b64decode(item["value"]).decode() for item in items}


def exported(cluster, table, **more):
    return values_in(run(cluster, "export", "--table", table, **more).stdout)
