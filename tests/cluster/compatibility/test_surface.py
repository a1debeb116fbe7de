"""Whatever the current release offers to programs and scripts still works. surface.py says how a release is recorded."""
import pathlib

import pytest
from harness.cluster import BIN
from harness.surface import RECORDED, missing, surface


@pytest.mark.smoke
def test_nothing_of_the_release_is_gone():
    (recording,) = RECORDED.iterdir()
    recorded = set(recording.read_text().splitlines())
    assert {"answer", "command", "flag", "metric", "plugin", "range", "run", "setting"} <= {line.split()[0] for line in recorded}
    gone = missing(recorded, surface(BIN, pathlib.Path(__file__).parents[3]))
    assert not gone, "\n".join(gone)


def test_ranges_may_only_grow():
    recorded = {"range a 1 9", "range b 1 9", "range c 1 9", "range d 1 9", "flag --x"}
    assert missing(recorded, {"range a 0 10", "range b 2 10", "range c 0 8", "flag --y"}) == ["flag --x", "range b 1 9", "range c 1 9", "range d 1 9"]
