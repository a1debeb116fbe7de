"""The careless operator's backups. They run beside the other procedures, are interrupted, pruned, and restored after the last mishap.

A restored table has every item that was acknowledged before its backup began, and none that was deleted by then. Restores come last,
because the operator tells from the table files which items survive a mishap, and a restored copy would count there."""
import contextlib
import random
import signal
import subprocess
import time

from harness.backups import backup, command, refusal, run
from harness.cluster import until
from harness.site_of_nodes import value_of


class Backups:
    def __init__(self, operator, seed):
        self.operator, self.rng = operator, random.Random(f"backups {seed}")
        self.repository = operator.site.dir / "repository"
        self.promises = {}  # by the name of a backup: the items that it has, and those that it has not
        self.count = 0

    def where(self):
        owners = until(lambda: self.operator.owners(self.rng.choice(self.operator.site.running())), "the owners are known")
        return {"cluster": self.operator.site, "nodes": self.rng.sample(owners, self.rng.randint(1, len(owners)))}

    @contextlib.contextmanager
    def beside(self):
        """A backup runs during the `with` block. If it is killed or fails, the operator continues it afterwards, or begins another one."""
        operator, name = self.operator, self.new_name()
        items, deleted = set(operator.items), set(operator.deleted)
        line = command("create", "--to", self.repository, "--name", name, "--retry-for", self.rng.choice(("1s", "30s")),
                       "--bandwidth", self.rng.choice(("0", "2KiB/s")), **self.where())
        with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
            try:
                if self.rng.random() < 0.3:
                    time.sleep(self.rng.random() / 2)
                    process.send_signal(self.rng.choice((signal.SIGINT, signal.SIGKILL)))
                yield
                said = process.communicate(timeout=600)[0]
            finally:
                process.kill()
        operator.note(f"backup {name} ends with {process.returncode}: {said.strip()[-200:]!r}")
        assert "Sanitizer" not in said and process.returncode in (0, 1, 69, 130, -signal.SIGINT, -signal.SIGKILL), said
        if not (self.repository / f"backups/{name}.json").exists():
            assert process.returncode != 0, said
            name = self.rng.choice((name, self.new_name()))
            operator.note(f"backup {name}")
            run("create", "--to", self.repository, "--name", name, "--retry-for", "60s", **self.where())
        self.promises[name] = items & operator.items, deleted  # the block may have deleted some
        if self.rng.random() < 0.2:
            pruned = backup("prune", "--from", self.repository, "--keep", "0s")
            operator.note(f"prune {pruned['removed']}")
            self.promises = {name: self.promises[name] for name in pruned["kept"]}

    def new_name(self):
        self.count += 1
        return f"b{self.count}"

    def restore(self, table):
        """Beside the table, over it, or after a drop. Some restores stop midway, and then nodes are killed."""
        operator, name = self.operator, self.rng.choice(sorted(self.promises))
        way = self.rng.choice(("beside", "replace", "drop"))
        target = f"{table}-old" if way == "beside" else table
        words = ["restore", "--from", self.repository, "--name", name, "--table", table, "--retry-for", "60s"]
        operator.note(f"restore {table} from {name}: {way}")
        assert "--replace" in refusal(*words, **self.where())
        if way == "drop":
            until(lambda: self.where()["nodes"][0].command("table", "drop", table)[0] in (0, 2), "the table is dropped")
        words += {"beside": ["--as", target], "replace": ["--replace"], "drop": []}[way]
        if self.rng.random() < 0.5 and way != "replace":  # shares take no --replace
            assert backup(*words, "--share", "1/2", **self.where())["state"] == "unfinished"
            operator.restart()
            until(operator.remedies.look, operator.remedies.report, seconds=150)
        run(*words, **self.where())
        self.check(table, target, *self.promises[name])

    def check(self, table, target, items, deleted):
        keys = sorted(item for item in items | deleted if item.startswith(f"{table}/"))

        def read(node):
            results = self.operator.batch(node, target, [{"op": "get", "key": key} for key in keys])
            return all(result["status"] < 500 for result in results) and results
        for node in self.operator.owners() if keys else ():
            for key, result in zip(keys, until(lambda node=node: read(node), f"{node.name} serves {target}"), strict=True):
                found = value_of(key) in str(result["body"])
                assert found if key in items else result["status"] == 404, f"{node.name} for {key} in {target}: {result}"
