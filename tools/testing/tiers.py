"""Checks that every test belongs to a tier, and that the recorded time of each tier is within its budget."""
import collections
import json
import pathlib
import re
import subprocess
import tempfile

import times
from harness.tools import TOOLS
from steps import FOLDERS, FULL, IN_FULL, PYTEST, RELEASE, Step

TESTS = pathlib.Path("tests")


def inventory() -> dict[str, list[str]]:
    """The markers of each test of pytest, but for files whose tests all need a tool."""
    with tempfile.NamedTemporaryFile("r") as file:
        done = subprocess.run([*PYTEST.split(), "--collect-only", "-q", "-m", "", "--inventory", file.name, TESTS], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise SystemExit(done.stdout[-5000:] + done.stderr)
        return dict(json.load(file))


def is_selected(expression: str, markers: list[str]) -> bool:
    """An expression of `pytest -m` is one of Python, too."""
    return bool(eval(expression, {}, collections.defaultdict(bool, dict.fromkeys(markers, True))))


def is_run(test: str, markers: list[str], steps: list[Step]) -> bool:
    return any(test.split("/")[0] in step.folders and is_selected(step.markers, markers) for step in steps)


def left_out(tests: dict[str, list[str]]) -> list[str]:
    """Tests of `full` that it does not run, or that `release` does not run with sanitizers."""
    sanitized = [step for step in RELEASE if step.builds[:1] == ("dev programs",)]
    return [f"tests/{test} is in no step of {what}" for test, markers in tests.items() if test.split("/")[0] in FOLDERS and is_selected(IN_FULL, markers)
            for what, steps in (("full", FULL), ("release that has sanitizers", sanitized)) if not is_run(test, markers, steps)]


def homeless(tests: dict[str, list[str]]) -> list[str]:
    """Tests that no step of a tier runs."""
    problems = [f"tests/{test} belongs to no tier" for test, markers in tests.items() if not is_run(test, markers, RELEASE)]
    campaigns = pathlib.Path("tools/soak.sh").read_text()
    for path in map(pathlib.Path, subprocess.check_output(["tools/list_files.sh", r"^tests/.*\.(c|py)$"], text=True).splitlines()):
        text = path.read_text()
        if path.suffix == ".c":
            is_lost = ("cmocka_run_group_tests" in text and not (path.parts[1] == "unit" and path.name.startswith("test_")) or
                       "int LLVMFuzzerTestOneInput(" in text and not path.match("tests/fuzz/fuzz_*.c"))
        else:
            is_lost = (bool(re.search(r"^def test_", text, re.M)) and not (path.name.startswith("test_") and path.parts[1] in (*FOLDERS, "packages")) or
                       path.name.startswith("soak") and path.name not in campaigns)
            problems += [f"{path} imports {name}: shared code belongs in tests/harness"
                         for name in re.findall(r"^ *(?:from|import) (?:\w*\.)*(?:\w+ import )?(test_\w+|conftest)\b", text, re.M)]
            problems += [f"{path} needs {name}, which tests/tools.txt does not have" for names in re.findall(r"mark\.needs\(([\w\"+, -]*)\)", text)
                         for name in re.findall(r'"(.*?)"', names) if name not in TOOLS]
        if is_lost:
            problems.append(f"{path} belongs to no tier: nothing runs a file of this name in this folder")
    return problems


def check() -> int:
    """A step without a recorded time is named but is no failure, so that a new step can be committed before it has been measured."""
    tests = inventory()
    problems = homeless(tests) + left_out(tests) + times.problems()
    print("\n".join(problems or ["tiers: every test has one", *times.summary()]))
    return bool(problems)
