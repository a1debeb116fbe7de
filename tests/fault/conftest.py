"""Fixtures of the fault tests: the clusters of tests/cluster, and clusters with changed configurations.

RINGFORT_FAULT_SECONDS (default 3) is the time for which each test keeps up its load and faults."""
import importlib.util
import os
import pathlib
import sys

import pytest

_path = pathlib.Path(__file__).parents[1] / "cluster" / "conftest.py"
_spec = importlib.util.spec_from_file_location("cluster_conftest", _path)
clusters = importlib.util.module_from_spec(_spec)
sys.modules["cluster_conftest"] = clusters
_spec.loader.exec_module(clusters)
cluster = clusters.cluster
# For the helpers in tests/cluster, which import these from whichever conftest is loaded.
attempt, until = clusters.attempt, clusters.until
sys.path.append(str(_path.parent))

SECONDS = float(os.environ.get("RINGFORT_FAULT_SECONDS", "3"))


def pytest_sessionfinish(session, exitstatus):
    """Lists the skipped tests, so that a run without root does not look complete."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    for report in reporter.stats.get("skipped", []):
        reporter.write_line(f"skipped: {report.nodeid}: {report.longrepr[2]}")


@pytest.fixture
def configured(request):
    """configured(edit, nodes=3) creates a cluster. Before its first start, edit(text, name) changes each configuration
    file."""
    from faultlib import ConfiguredCluster
    made = []

    def make(edit=None, **kwargs):
        made.append(ConfiguredCluster(edit, **kwargs))
        return made[-1]

    yield make
    for one in made:
        one.close()
