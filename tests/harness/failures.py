"""A plugin of pytest: a failed test keeps its files, and its report has the ends of the nodes' logs and the command that repeats it."""
import os
import shlex
import shutil
import tempfile

import pytest
from harness.cluster import BIN
from harness.folders import Folder

OWN_FOLDER = pytest.StashKey[str]()


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    Folder.wait_for_verdict = True
    if not config.option.basetemp:  # pytest would delete its usual folder three runs later, and one tier has more
        config.option.basetemp = config.stash[OWN_FOLDER] = tempfile.mkdtemp(prefix="ringfort-pytest-")


def repeating_command(item):
    build, engine = BIN.resolve().parent.name, item.config.getoption("engine", None)
    test = os.path.relpath(item.path, item.config.rootpath.parent) + "::" + item.nodeid.partition("::")[2]
    return shlex.join(["./dev", "test", *(["--build", build] if build != "quick" else []), *(["--engine", engine] if engine else []), test])


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if report.failed:
        parts = [folder.keep() for folder in Folder.present]
        if "tmp_path" in (item.funcargs or {}):
            parts.append(f"Its tmp_path is kept in {item.funcargs['tmp_path']}")
        report.sections.append(("To study this failure", "\n".join([*parts, f"Repeat it with: {repeating_command(item)}"])))
    if call.when == "teardown":
        Folder.sweep()


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session):
    Folder.sweep()  # of an interrupted test
    if OWN_FOLDER in session.config.stash and not session.testsfailed:
        shutil.rmtree(session.config.stash[OWN_FOLDER], ignore_errors=True)
