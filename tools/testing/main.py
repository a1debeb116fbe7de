"""Runs tests. The exit code is 0 only if all of them have passed. Without arguments it runs the default tier. Each argument is one of these:

  a tier     default, full, release
  a group    {groups}
             or the name of one step, as the table at the end of a run has it
  a subject  {subjects}
             or the path of a folder, such as tests/cluster/backup or tests/fault
  a file     tests/unit/storage/test_wal.c, tests/cluster/api/test_items.py, tests/cluster/api/test_items.py::test_ttl
  a name     test_wal, test_ttl: all unit programs, cases of them, Python files and Python functions of that name

`tiers` checks that every test belongs to a tier, and that the recorded time of each tier is within its budget.
`times` records in tests/times.txt how long the steps and builds of the last runs have taken."""
import argparse
import os
import pathlib
import shlex
import signal
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests"))

import by_name  # noqa: E402
import tiers  # noqa: E402
import times  # noqa: E402
from runner import Result, Runner  # noqa: E402
from steps import ADDED_BY_FULL, ADDED_BY_RELEASE, ENGINES, GROUPS, Step  # noqa: E402

USAGE_ERROR, INTERRUPTED = 64, 130


def parse() -> argparse.Namespace:
    groups = ["check", "sanitized", *ADDED_BY_FULL, *ADDED_BY_RELEASE]
    parser = argparse.ArgumentParser(prog="./dev test", formatter_class=argparse.RawDescriptionHelpFormatter,
                                     description=__doc__.format(groups=", ".join(groups), subjects=", ".join(by_name.subjects())))
    parser.add_argument("words", nargs="*", metavar="WHAT")
    parser.add_argument("--build", default="quick", choices=["quick", "dev", "tsan", "release", "coverage", "aarch64"],
                        help="for subjects, files and names; dev has sanitizers")
    parser.add_argument("--engine", choices=ENGINES, help="for subjects, files and names: all tables keep their rows in this storage engine")
    parser.add_argument("--resume", action=argparse.BooleanOptionalAction, help="leave out what has passed for these sources; release does so by itself")
    parser.add_argument("--list", action="store_true", help="only print the steps, with their commands")
    return parser.parse_intermixed_args()


def plan(options: argparse.Namespace) -> dict[Step, str]:
    """The steps, each with the command that repeats it. Raises LookupError for an unknown word."""
    steps: dict[Step, str] = {}
    flags = [*(["--build", options.build] if options.build != "quick" else []), *(["--engine", options.engine] if options.engine else [])]
    for word in options.words or ["default"]:
        if word in GROUPS and flags:
            raise LookupError(f"{flags[0]} is for subjects, files and names of tests; the steps of '{word}' have their own builds and engines")
        found = GROUPS.get(word) or [by_name.step_of(test, options.build, options.engine) for test in by_name.find(word)]
        if not found:
            raise LookupError(f"there is no tier, group, subject, file or test '{word}'; see ./dev test --help")
        steps |= {step: shlex.join(["./dev", "test", *flags, step.name]) for step in found}
    return steps


def print_table(results: list[Result], seconds: float, builds: dict[str, int]) -> None:
    width = max(len(one.step) for one in results)
    print()
    for one in results:
        print(f"{one.verdict:8} {one.step:{width}} {one.seconds // 60:3}:{one.seconds % 60:02}  {one.note}".rstrip())
    print(f"This run took {times.clock(seconds)}" + "".join(f", {times.clock(one)} of it for the build {preset}" for preset, one in builds.items()) + ".")
    print(f"{sum(one.verdict == 'ok' for one in results)} passed, {sum(one.verdict == 'FAILED' for one in results)} failed")


def main() -> int:
    os.chdir(ROOT)
    options = parse()
    if options.words == ["tiers"]:
        return tiers.check()
    if options.words == ["times"]:
        return times.record()
    try:
        steps = plan(options)
    except LookupError as error:
        print(error, file=sys.stderr)
        return USAGE_ERROR
    if options.list:
        print("\n".join(f"{step.name}: {step.command}" + (f"  # needs {' '.join(step.tools)}" if step.tools else "") for step in steps))
        return 0
    is_release = "release" in options.words
    runner = Runner(resume=is_release if options.resume is None else options.resume, is_strict=is_release)
    runner.install(list(steps))
    for how in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(how, signal.default_int_handler)
    results: list[Result] = []
    began = time.monotonic()
    try:
        for step, again in steps.items():
            results.append(runner.run(step, again))
    except KeyboardInterrupt:
        print_table(results + [Result(step.name, "not run") for step in list(steps)[len(results):]], time.monotonic() - began, runner.build_seconds)
        return INTERRUPTED
    print_table(results, time.monotonic() - began, runner.build_seconds)
    return any(one.verdict != "ok" for one in results)


if __name__ == "__main__":
    sys.exit(main())
