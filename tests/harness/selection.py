"""A plugin of pytest: which tests run, and in which order. tools/testing gives it its options."""
import collections
import json
import os
import pathlib
import re

import pytest
from harness.tools import TOOLS

# Rough seconds of a test, by the first of these markers that it has. They only order the files and divide them into parts.
SECONDS_BY_MARKER = {"large": 60, "scenario": 20, "slow": 8, "needs": 8}
PLAIN_SECONDS = 2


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


def estimate_files(items):
    """The rough seconds of each file. Further cases of a parametrized test count a quarter, because long lists of cases tend to be quick."""
    seconds, seen = collections.Counter(), set()
    for one in items:
        whole = next((value for name, value in SECONDS_BY_MARKER.items() if one.get_closest_marker(name)), PLAIN_SECONDS)
        seconds[one.path] += whole / 4 if (one.path, one.originalname) in seen else whole
        seen.add((one.path, one.originalname))
    return seconds


def divide_files(seconds, parts):
    """Longest-processing-time-first scheduling: each file, from the longest down, goes to the part that has the least work so far.

    The result must depend on the sources alone, and not on measured times. Otherwise parts that run at different times could miss a file."""
    shares = [[] for _ in range(parts)]
    for file in sorted(seconds, key=lambda file: (-seconds[file], file)):
        min(shares, key=lambda share: sum(seconds[one] for one in share)).append(file)
    return shares


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """The longest files come first, so that the workers end together."""
    if config.option.inventory:
        config.option.inventory.write_text(json.dumps({one.nodeid: [mark.name for mark in one.iter_markers()] for one in items}))
    number, parts = map(int, config.option.part.split("/"))
    places = {file: place for place, file in enumerate(divide_files(estimate_files(items), parts)[number - 1])}
    items[:] = sorted((one for one in items if one.path in places), key=lambda one: places[one.path])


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
