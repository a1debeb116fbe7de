"""The fixtures of all tests with real processes."""
import contextlib
import os

import pytest

pytest.register_assert_rewrite("harness")

from harness import plugins, siblings  # noqa: E402
from harness.cluster import Cluster  # noqa: E402

pytest_plugins = ["harness.failures", "harness.on_engine", "harness.selection", "harness.without_keys"]
carts, world = siblings.carts, plugins.world

os.umask(0o022)  # nodes refuse plugins that others may write; test_users.py tries another umask


@pytest.fixture(autouse=True)
def marked_settings(request, monkeypatch):
    """`@pytest.mark.settings(...)` holds for the clusters that are made for this test alone. A test's own marker wins over its file's."""
    for settings in (one for mark in reversed([*request.node.iter_markers("settings")]) for one in mark.args):
        monkeypatch.setattr(Cluster, "defaults", {**Cluster.defaults, **settings})


@pytest.fixture
def cluster():
    with Cluster() as one:
        yield one


@pytest.fixture(scope="module")
def shared():
    """A cluster for all tests of a file that stop no node."""
    with Cluster() as one:
        yield one


@pytest.fixture(scope="module")
def solo():
    """A cluster of one node, for all tests of a file that do not stop it."""
    with Cluster(1) as one:
        yield one


@pytest.fixture
def configured():
    """configured(settings, ...) makes a Cluster that ends with the test."""
    with contextlib.ExitStack() as clusters:
        yield lambda settings=None, **more: clusters.enter_context(Cluster(settings=settings, **more))
