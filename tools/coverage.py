#!/usr/bin/env python3
"""`./dev coverage [--json FILE]`: the share of each folder's lines that the default tests reach, beside the share that `full` reaches.

It runs the default tier on the build `coverage`, and then those tests and seeds of `full` that the default lacks."""
import argparse
import collections
import json
import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path.append(str(ROOT / "tools/testing"))

from steps import BEYOND_DEFAULT, CORES, ENGINES, FOLDERS, IN_DEFAULT, on_engine, suite, unit  # noqa: E402

BUILD = pathlib.Path("build/coverage")
LOW_PERCENT = 85
UNCOUNTED = """Not counted: what runs in fuzzers, in the release build, in a process that is killed, and in one that ends with _exit. The last are the
processes that run hooks (src/hooks) and those in which `plugin check` tries a plugin (src/cli/plugin_check)."""
TIERS = {
    "default": [unit("", "coverage").command, "tools/test_sim.sh default", suite("", FOLDERS, IN_DEFAULT).command],
    "full": ["tools/test_sim.sh commit", suite("", FOLDERS, BEYOND_DEFAULT).command,
             *(on_engine("", engine, "sample", "coverage").command for engine in ENGINES)],
}
Lines = dict[str, tuple[int, int]]  # of each file or folder: reached, and all


def run(tier: str) -> bool:
    """Adds to the counters. Have all its tests passed?"""
    log = BUILD / f"{tier}.log"
    print(f"== running {tier} ({log})", flush=True)
    programs = str(ROOT / BUILD / "bin")
    with log.open("w") as output:
        codes = [subprocess.run(command, shell=True, stdout=output, stderr=output, env={**os.environ, "RINGFORT_BIN": programs},
                                check=False).returncode for command in TIERS[tier]]
    if any(codes):
        print("some of its tests have failed; what they ran counts all the same")
    return not any(codes)


def count(tier: str) -> Lines:
    summary = BUILD / f"{tier}.json"
    subprocess.run(["gcovr", "-j", str(CORES), "--root", ".", "--gcov-ignore-parse-errors", "--filter", "src/", "--json-summary", summary,
                    *BUILD.glob("CMakeFiles/r*.dir")], stdout=subprocess.DEVNULL, check=True)
    return {file["filename"]: (file["line_covered"], file["line_total"]) for file in json.loads(summary.read_text())["files"]}


def by_folder(files: Lines) -> Lines:
    """Two levels of src/, and their sum."""
    sums: Lines = collections.defaultdict(lambda: (0, 0))
    for file, (reached, lines) in sorted(files.items()):
        for folder in ("all", "/".join(file.split("/")[1:-1][:2])):
            sums[folder] = sums[folder][0] + reached, sums[folder][1] + lines
    return sums


def print_rows(default: Lines, full: Lines, names: list[str]) -> None:
    for name in names:
        print(f"{name:48} {100 * default[name][0] / full[name][1]:6.1f} % {100 * full[name][0] / full[name][1]:6.1f} % {full[name][1]:7}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev coverage", description=__doc__)
    parser.add_argument("--json", type=pathlib.Path, help="also write gcovr's summary of `full` there")
    options = parser.parse_args()
    os.chdir(ROOT)
    for counters in BUILD.rglob("*.gcda"):
        counters.unlink()
    (has_passed, default), (has_also_passed, full) = [(run(tier), count(tier)) for tier in TIERS]
    if options.json:
        shutil.copy(BUILD / "full.json", options.json)
    print(f"\n{'folder':48} {'default':>8} {'full':>8} {'lines':>7}")
    print_rows(by_folder(default), by_folder(full), list(by_folder(full)))
    print(f"\nFiles of which `full` reaches less than {LOW_PERCENT} %:")
    print_rows(default, full, sorted(file for file, (reached, lines) in full.items() if 100 * reached < LOW_PERCENT * lines))
    print(f"\n{UNCOUNTED}")
    return not (has_passed and has_also_passed)


if __name__ == "__main__":
    sys.exit(main())
