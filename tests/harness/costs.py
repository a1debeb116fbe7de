"""tests/costs.txt, and a plugin of pytest that measures what it records."""
import ctypes
import json
import os
import pathlib
import time
from typing import NamedTuple

import pytest

FILE = pathlib.Path(__file__).resolve().parents[1] / "costs.txt"
PR_SET_CHILD_SUBREAPER = 36


class Cost(NamedTuple):
    tests: int
    processor: float
    wall: float


def recorded() -> dict[str, Cost]:
    rows = [line.split() for line in FILE.read_text().splitlines() if not line.startswith("#")]
    return {file: Cost(int(tests), float(processor), float(wall)) for file, tests, processor, wall in rows}


def processor_seconds(pid):
    """Of a process and all its descendants, also those that have ended."""
    try:
        fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        children = [child for path in pathlib.Path(f"/proc/{pid}/task").glob("*/children") for child in path.read_text().split()]
    except OSError:
        return 0
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + sum(map(processor_seconds, children))


class Meter:
    """Appends a line for each test to a file. A fixture that several tests share counts for their file."""

    def __init__(self, path):
        self.path, self.shared, self.failed = path, [0, 0], set()
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # nodes outlive the command that starts them

    @staticmethod
    def since(began=(0, 0)):
        return [processor_seconds(os.getpid()) - began[0], time.monotonic() - began[1]]

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        began = self.since() if fixturedef.scope != "function" else None
        yield
        if began:
            self.shared = [before + more for before, more in zip(self.shared, self.since(began), strict=True)]

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self.failed.add(report.nodeid)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item):
        began, self.shared = self.since(), [0, 0]
        yield
        processor, wall = self.since(began)
        with self.path.open("a") as file:
            print(json.dumps({"test": item.nodeid, "processor": processor - self.shared[0], "wall": wall - self.shared[1], "shared": self.shared,
                              "is_scenario": bool(item.get_closest_marker("scenario")), "has_failed": item.nodeid in self.failed}), file=file)


def pytest_addoption(parser):
    parser.addoption("--measure", type=pathlib.Path, help="append the cost of each test to this file")


def pytest_configure(config):
    if config.option.measure:
        config.pluginmanager.register(Meter(config.option.measure))
