#!/usr/bin/env python3
"""Makes plugins/abi1.tar.gz: make_abi1.py BIN, where BIN is the folder with the programs of release 0.4.0.

Three nodes store two tables whose placement plugins are built for ABI 1.0, and are killed. The map names the plugin of the table `skipping`
by its fingerprint, and that of `tied` by the hash of its file. Each item has one replica, so any other placement would miss it."""
import pathlib
import re
import shutil
import subprocess
import sys
import time

from make import NODES, ONE, PORT, Maker, keep

HERE = pathlib.Path(__file__).parent
SOURCE = """
static int32_t choose(const struct rf_host *host, const void *options, const struct rf_candidate *candidates, uint32_t size,
                      uint32_t n_candidates, uint32_t n_total, uint32_t n, uint32_t *ret_chosen)
{
    uint32_t first = (uint32_t)*(const int64_t *)options + (%s);
    if (first + n > n_candidates && n_candidates < n_total) {
        return RF_PLUGIN_NEED_MORE;
    }
    for (uint32_t i = 0; i < n; i++) {
        ret_chosen[i] = (first + i) %% n_candidates;
    }
    return RF_PLUGIN_OK;
}
static const struct rf_placement_ops ops = {sizeof(ops), sizeof(int64_t), 0, NULL, choose};
RF_PLUGIN(RF_KIND_PLACEMENT, "%s", "1.0", ops);
RF_PLUGIN_OPTIONS(1, {"skip", "nodes to skip", "", 0, 0, 20, RF_OPTION_INT, 0, 1, 0});
"""


class Abi1Maker(Maker):
    def build(self, name, more="0"):
        header = subprocess.check_output(["git", "show", "6b3692d:include/ringfort/plugin.h"], cwd=HERE, text=True)
        subprocess.run(["gcc", "-Os", "-s", "-shared", "-fPIC", "-xc", "-", "-o", self.dir / f"plugins/{name}.so"],
                       input=header + SOURCE % (more, name), text=True, check=True)

    def fill(self, prefix):
        for table in ("skipping", "tied"):
            for i in range(30):
                self.put(table, f"{prefix}-{i}", f"{table} {i}", node=i % 3)

    def make(self):
        self.up()
        shutil.copytree(self.programs.parent / "lib/ringfort/plugins", self.dir / "plugins")
        self.build("placement-skip")
        self.build("placement-tied")
        (self.dir / "tables.d/skipping.yaml").write_text(f"version: 1\ntable: skipping\n{ONE}placement: {{plugin: placement-skip, options: {{skip: 7}}}}\n")
        for name in NODES:
            self.cli("dev", "stop", name)
            config = self.dir / name / "ringfort.yaml"
            config.write_text(re.sub(r'dir: "[^"]*plugins"', f'dir: "{self.dir}/plugins"', config.read_text()))
            self.cli("dev", "start", name)
        (self.dir / "tied.yaml").write_text(f"version: 1\ntable: tied\n{ONE}placement: {{plugin: placement-tied}}\n")
        self.cli("table", "apply", self.dir / "tied.yaml")
        self.build("placement-tied", "candidates->name[0] == 'n'")  # the nodes of the sample ring are called a to l
        self.cli("plugin", "reload", "placement-tied", "--commit")
        self.fill("flushed")
        self.on_all("flush")
        for table in self.keys:
            self.on_all("snapshots", json={"table": table, "name": f"{table}-kept"})
        in_snapshots = self.read_all()
        self.fill("logged")
        items = self.read_all()
        time.sleep(1.5)
        for name in NODES:
            self.cli("dev", "kill", name)
        return {"items": items, "in_snapshots": in_snapshots, "port": PORT}


if __name__ == "__main__":
    keep(Abi1Maker, pathlib.Path(sys.argv[1]), "c3cc3f2f", HERE / "plugins/abi1.tar.gz")
