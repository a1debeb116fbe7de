"""Checks that every test belongs to a tier, and that the costs of the default tier and of `full` are known and bearable."""
import collections
import json
import pathlib
import re
import resource
import subprocess
import tempfile
import time

import times
from by_name import cases_in
from harness.costs import FILE, Cost, recorded
from harness.tools import TOOLS
from steps import FOLDERS, FULL, IN_DEFAULT, IN_FULL, PYTEST, RELEASE, WORKERS, Step

TESTS = pathlib.Path("tests")
# What one test of the default tier may cost without the marker `scenario`, and a program of unit tests, in seconds.
TEST_LIMIT = Cost(1, processor=3, wall=15)
PROGRAM_LIMIT = Cost(1, processor=20, wall=60)
# Two cores give 1,200 s in ten minutes. The build and the simulator take a quarter of them, and the cores are not always busy.
BUDGET_S = 800
HEAD = """# What the default tier costs: a file, its number of tests, and their seconds of processor and of wall time. `./dev test costs` writes this.
"""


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


def default_files(tests: dict[str, list[str]]) -> dict[str, int]:
    """The number of tests that each file has in the default tier."""
    counts = {str(path.relative_to(TESTS)): len(cases_in(path)) for path in TESTS.glob("unit/**/test_*.c")}
    for test, markers in tests.items():
        if test.split("/")[0] in FOLDERS and is_selected(IN_DEFAULT, markers):
            file = test.partition("::")[0]
            counts[file] = counts.get(file, 0) + 1
    return counts


def unmeasured(counts: dict[str, int], costs: dict[str, Cost]) -> list[str]:
    return sorted(file for file, count in counts.items() if file not in costs or costs[file].tests != count)


def check() -> int:
    tests, costs = inventory(), recorded()
    counts, total = default_files(tests), sum(cost.processor for cost in costs.values())
    problems = homeless(tests) + left_out(tests) + times.problems()
    problems += [f"tests/{file} has other tests than tests/costs.txt records: run ./dev test costs" for file in unmeasured(counts, costs)]
    if total > BUDGET_S:
        problems.append(f"the default tier costs {total:.0f} s of processor time, and may cost {BUDGET_S}: give some tests the marker `slow`")
    print("\n".join(problems) or f"tiers: every test has one; the default has {sum(counts.values())} tests, which cost {total:.0f} s of processor time")
    return bool(problems)


def measure_program(file: str, count: int) -> tuple[Cost, list[str]]:
    """Its cost, and what is wrong."""
    before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    done = subprocess.run([f"build/quick/bin/{pathlib.Path(file).stem}"], capture_output=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    cost = Cost(count, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime, time.monotonic() - began)
    if done.returncode != 0:
        return cost, [f"tests/{file} fails"]
    is_slow = cost.processor > PROGRAM_LIMIT.processor or cost.wall > PROGRAM_LIMIT.wall
    return cost, [f"tests/{file} takes {cost.processor:.0f} s of processor time, and {cost.wall:.0f} s in all: make it cheaper"] * is_slow


def measure_files(files: list[str]) -> dict[str, tuple[Cost, list[str]]]:
    """The cost of each file of pytest, and what is wrong."""
    with tempfile.NamedTemporaryFile("r") as lines:
        subprocess.run([*PYTEST.split(), "-n", str(min(WORKERS, len(files))), "--dist", "loadfile", "-m", IN_DEFAULT, "--measure", lines.name,
                        *(TESTS / file for file in files)], check=False)
        tests = [json.loads(line) for line in lines]
    results = {}
    for file in files:
        own = [one for one in tests if one["test"].partition("::")[0] == file]
        cost = Cost(len(own), sum(one["processor"] + one["shared"][0] for one in own), sum(one["wall"] + one["shared"][1] for one in own))
        results[file] = cost, [f"tests/{one['test']} fails" for one in own if one["has_failed"]] + [
            f"tests/{one['test']} takes {one['processor']:.1f} s of processor time, and {one['wall']:.0f} s in all: "
            "make it cheaper, or give it the marker `slow`, or `scenario` if the default has no other test of its feature"
            for one in own if not one["is_scenario"] and (one["processor"] > TEST_LIMIT.processor or one["wall"] > TEST_LIMIT.wall)]
    return results


def record(named: list[str]) -> int:
    """Measures these files, or those whose tests have changed in number. A file with a test that fails or is too slow is not recorded."""
    counts = default_files(inventory())
    costs = {file: cost for file, cost in recorded().items() if file in counts}
    files = [file for file in counts if f"tests/{file}" in named] if named else unmeasured(counts, costs)
    scripts, programs = [file for file in files if file.endswith(".py")], [file for file in files if file.endswith(".c")]
    if files and subprocess.run(["./dev", "build", "quick", "programs", *(pathlib.Path(file).stem for file in programs)], check=False).returncode != 0:
        return 1
    results = (measure_files(scripts) if scripts else {}) | {file: measure_program(file, counts[file]) for file in programs}
    costs = {file: cost for file, cost in costs.items() if file not in results} | {file: cost for file, (cost, wrong) in results.items() if not wrong}
    FILE.write_text(HEAD + "".join(f"{file:52} {cost.tests:4} {cost.processor:6.1f} {cost.wall:6.1f}\n" for file, cost in sorted(costs.items())))
    problems = [problem for _, wrong in results.values() for problem in wrong]
    print("\n".join(problems) or f"tests/costs.txt is current; {len(results)} files were measured")
    return bool(problems)
