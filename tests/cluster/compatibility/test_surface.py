"""Whatever a release offered to programs and scripts still works. surface.py says how a release is recorded."""
import pathlib

import pytest
from harness.cluster import BIN
from harness.surface import RECORDED, missing, surface
from harness.surface_calls import RELEASES


@pytest.fixture(scope="module")
def today():
    return surface(BIN, pathlib.Path(__file__).parents[3])


@pytest.mark.smoke
@pytest.mark.parametrize("release", RELEASES)
def test_nothing_of_a_release_is_gone(release, today):
    # Releases without updates were asked with PATCH for their answer to a wrong method.
    recorded = set((RECORDED / f"{release}.txt").read_text().replace("answer PATCH /api/v1/item:", "answer OPTIONS /api/v1/item:").splitlines())
    assert {"answer", "command", "flag", "metric", "plugin", "range", "run", "setting"} <= {line.split()[0] for line in recorded}
    gone = missing(recorded, today)
    assert not gone, "\n".join(gone)


def test_ranges_may_only_grow():
    recorded = {"range a 1 9", "range b 1 9", "range c 1 9", "range d 1 9", "flag --x"}
    assert missing(recorded, {"range a 0 10", "range b 2 10", "range c 0 8", "flag --y"}) == ["flag --x", "range b 1 9", "range c 1 9", "range d 1 9"]
