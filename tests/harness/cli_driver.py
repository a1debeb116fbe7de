"""The command line behind the interface of the clients' drivers (tests/clients/README.md), for calls on one item."""
import base64
import json
import subprocess

from harness.cluster import BIN
from harness.transfer import environment

FLAGS = {"if_version": "if-match"}


class CliDriver:
    """Each call is a process. `options` become flags of all calls."""
    name = "cli"

    def __init__(self, cluster, urls=None, programs=BIN, **options):
        self.program, self.options = programs / "ringfort", options
        self.environment = environment(cluster, urls or [node.url for node in cluster.nodes])

    def ask(self, call, key, value=None, if_exists=False, **options):
        words = {"get": ["get", key, "--strong"], "put": ["put", key, value], "delete": ["del", key]}.get(call, [call, key])
        words += [f"--{FLAGS.get(name, name).replace('_', '-')}={one}" for name, one in {**self.options, **options}.items()] + ["--if-match=*"] * if_exists
        done = subprocess.run([self.program, *words, "-o", "json"], env=self.environment, text=True, capture_output=True, timeout=120, check=False)
        answer = json.loads(done.stdout) if done.stdout.startswith("{") else {}
        if done.returncode == 2 and answer.get("code") == "RF-ITEM-NOT-FOUND":
            return {"result": False if call == "touch" else None}
        if done.returncode != 0:
            code = str(answer.get("code"))
            return {"error": code if code.startswith("RF-") else "", "outcome": answer.get("write_outcome", ""), "text": done.stderr}
        if call == "put":  # the libraries return the value, unless the table merges it
            return {"result": "" if answer.get("merged") else value}
        return {"result": base64.b64decode(answer["value"]).decode() if call == "get" else answer.get("number", answer.get("touched"))}

    def __call__(self, call, **arguments):
        line = self.ask(call, **arguments)
        assert "result" in line, line
        return line["result"]

    def __enter__(self):
        return self

    def __exit__(self, *error):
        pass
