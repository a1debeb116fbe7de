"""`./dev soak racks [NODES]`: a cluster of the last release, with the shipped settings, is upgraded rack by rack as the manual says.
RINGFORT_OLD_BIN is the folder with the programs of that release."""
import os
import pathlib
import sys

from harness.cluster import release_of
from harness.fleet import Fleet
from harness.racks import upgrade, upgrade_by_racks

OLD = pathlib.Path(os.environ["RINGFORT_OLD_BIN"])

with Fleet(int(sys.argv[1]), programs=OLD) as fleet:
    fleet.grow(int(sys.argv[1]))
    if release_of(OLD) == "0.3.0":  # it has no `can-stop`
        assert "upgrade one node" in fleet.cli("cluster", "can-stop", "--rack", "r1", code=1)
        first = fleet.nodes[1:2]  # not the one that the command line asks first
        upgrade(fleet, first)
        fleet.start(first)
    upgrade_by_racks(fleet)
print(f"{sys.argv[1]} nodes are upgraded rack by rack, without a failed call")
