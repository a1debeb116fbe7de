"""`./dev soak racks [NODES]`: a cluster of the last release, with the shipped settings, is upgraded rack by rack as the manual says.
RINGFORT_OLD_BIN is the folder with the programs of that release."""
import os
import pathlib
import sys

from harness.fleet import Fleet
from harness.racks import upgrade_by_racks

OLD = pathlib.Path(os.environ["RINGFORT_OLD_BIN"])

with Fleet(int(sys.argv[1]), programs=OLD) as fleet:
    fleet.grow(int(sys.argv[1]))
    upgrade_by_racks(fleet)
print(f"{sys.argv[1]} nodes are upgraded rack by rack, without a failed call")
