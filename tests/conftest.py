"""The fixtures of all tests with real processes."""
import pytest

pytest.register_assert_rewrite("harness")

from harness import plugins, siblings  # noqa: E402
from harness.cluster import Cluster, patient  # noqa: E402
from harness.faultlib import ConfiguredCluster  # noqa: E402

carts, world = siblings.carts, plugins.world


@pytest.fixture
def cluster():
    with Cluster() as one:
        yield one


@pytest.fixture
def patient_cluster():
    """For tests with large values or many requests at once, none of which may time out."""
    with Cluster(edit=patient) as one:
        yield one


@pytest.fixture(scope="module")
def shared():
    """A cluster for all tests of a module that leave it unchanged."""
    with Cluster(edit=patient) as one:
        yield one


@pytest.fixture
def configured():
    """configured(edit, nodes=3) creates a cluster. Before its first start, edit(text, name) changes each configuration
    file."""
    made = []

    def make(edit=None, **kwargs):
        made.append(ConfiguredCluster(edit, **kwargs))
        return made[-1]

    yield make
    for one in made:
        one.close()
