"""A plugin of pytest: which tests run, and in which order. tools/testing gives it its options."""
import json
import os
import pathlib
import re

import pytest
from harness.costs import recorded
from harness.tools import TOOLS


def pytest_addoption(parser):
    parser.addoption("--part", default="1/1", help="K/N: only the Kth of N shares of the files")
    parser.addoption("--no-skips", action="store_true", help="a test fails that is skipped for another reason than the processor")
    parser.addoption("--inventory", type=pathlib.Path, help="write the markers of all tests to this file")


def pytest_ignore_collect(collection_path, config):
    """A file whose tests all need a tool may not even be importable without it."""
    if collection_path.suffix == ".py" and ("not needs" in config.option.markexpr or config.option.inventory):
        return bool(re.search(r"(?m)^pytestmark = pytest.mark.needs", collection_path.read_text())) or None
    return None


def pytest_itemcollected(item):
    """Only the tier `release` makes the optimized build."""
    if any("release-build" in mark.args for mark in item.iter_markers("needs")):
        item.add_marker(pytest.mark.large)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """The longest files come first, so that the workers end together."""
    if config.option.inventory:
        config.option.inventory.write_text(json.dumps({one.nodeid: [mark.name for mark in one.iter_markers()] for one in items}))
    number, parts = map(int, config.option.part.split("/"))
    seconds, costs = {}, recorded()
    for one in items:
        file = one.nodeid.partition("::")[0]
        is_unmeasured = any(one.get_closest_marker(name) for name in ("slow", "needs", "large"))
        seconds[file] = seconds.get(file, costs[file].wall if file in costs else 0) + 8 * is_unmeasured
    files = sorted(seconds, key=lambda file: (-seconds[file], os.path.basename(file)))[number - 1::parts]
    items[:] = [one for file in files for one in items if one.nodeid.partition("::")[0] == file]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    for name in (name for mark in item.iter_markers("needs") for name in mark.args):
        if problem := TOOLS[name].problem():  # a machine with a Debian mirror may not reach PyPI or npm
            (pytest.fail if os.environ.get("CI") else pytest.skip)(problem)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.skipped and item.config.option.no_skips and "processor" not in report.longrepr[2]:
        report.outcome, report.longrepr = "failed", f"This run may skip nothing. {report.longrepr[2]}"
