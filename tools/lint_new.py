#!/usr/bin/env python3
"""Runs clang-tidy, ruff, shellcheck, ESLint, clippy, go vet, javac -Xlint and PMD on all sources that tools/lint/exempt.txt does not list, and mypy or tsc on
those of them that are no tests. Usage: lint_new.py [FILE...]; without files it takes all.
RF_ANALYZER=off leaves out the static analyzer, which takes nine tenths of clang-tidy's time."""
import functools
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parent.parent
EXEMPT = "tools/lint/exempt.txt"
RUFF = "build/ruff/bin/ruff"
TIDY = ["clang-tidy-22", "--quiet", "-p", "build/quick", "--extra-arg=-w"]  # the builds report the compiler's warnings
TIDY += ["--extra-arg=-D__builtin_c23_va_start=__builtin_va_start"]  # the analyzer knows only the older builtin
TIDY += ["--checks=-clang-analyzer-*"] if os.environ.get("RF_ANALYZER") == "off" else []
INCLUDE_PATH = [pathlib.Path(folder) for folder in ("src", "include", "tests/unit", "tests/fuzz")]
ESLINT = ["build/eslint/node_modules/.bin/eslint", "--config", "tools/lint/eslint.config.js"]
MYPY = ["build/ruff/bin/mypy", "--strict", "--allow-untyped-calls", "--follow-imports=silent", "--ignore-missing-imports", "--cache-dir=build/mypy-cache",
        "--python-executable=build/python/bin/python"]
TSC = ["build/eslint/node_modules/.bin/tsc", "--noEmit", "--strict", "--allowJs", "--checkJs", "--pretty", "false", "--target", "esnext",
       "--module", "preserve", "--typeRoots", "build/eslint/node_modules/@types", "--types", "node"]


class Run(NamedTuple):
    command: list[str]
    files: list[str]


def language(path: str) -> str:
    """The file's suffix. For a script without one, the suffix that its first line implies."""
    suffix = pathlib.Path(path).suffix
    if suffix:
        return suffix
    with open(path, "rb") as file:
        first = file.readline(100)
    return ".sh" if re.match(rb"#!.*\b(ba)?sh\b", first) else ".py" if re.match(rb"#!.*python", first) else ""


def project_of(path: str) -> str:
    """The directory of the Maven project that has this file."""
    return str(next(folder for folder in pathlib.Path(path).parents if (folder / "pom.xml").exists()))


def plan(paths: list[str]) -> list[Run]:
    def written_in(*suffixes: str, tests: bool = True) -> list[str]:
        return [path for path in paths if language(path) in suffixes and (tests or not path.startswith("tests/"))]

    runs = [Run([RUFF, "check", "--quiet", "--output-format", "concise"], written_in(".py")),
            Run(MYPY, written_in(".py", tests=False)),
            Run(["shellcheck", "--external-sources", "--format", "gcc"], written_in(".sh")),
            Run(["tools/lint_rust.sh"], written_in(".rs")),
            Run(["tools/lint_go.sh"], written_in(".go")),
            Run(["tools/lint_java.sh"], sorted({project_of(path) for path in written_in(".java")})),
            Run(ESLINT, written_in(".js", ".mjs")),
            Run(TSC, written_in(".js", ".mjs", ".ts", tests=False)),
            *(Run(TIDY, [path]) for path in written_in(".c", ".h"))]
    return [run for run in runs if run.files]


def findings(run: Run, exempt: set[str]) -> str:
    """What the tool objects to; nothing if the files are fine."""
    tool = run.command[0]
    if shutil.which(tool) is None:
        return f"{tool} is not installed: run ./dev deps linters ruff eslint"
    done = subprocess.run(run.command + run.files, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode == 0:
        return ""
    if run.command == TSC and done.stdout:  # it also reports the files that these import; further lines of a finding are indented
        return "".join(one for one in re.split(r"(?m)^(?=\S)", done.stdout) if one.partition("(")[0] not in exempt)
    return done.stdout or f"{tool} ended with code {done.returncode}"


@functools.cache
def included_by(path: pathlib.Path) -> list[pathlib.Path]:
    """The project's files that this one includes itself, under any condition."""
    names = re.findall(r'^\s*#\s*include\s*["<](.+?)[">]', path.read_text(), re.M)
    return [pathlib.Path(os.path.normpath(folder / name)) for name in names for folder in (path.parent, *INCLUDE_PATH) if (folder / name).is_file()]


@functools.cache
def compile_commands() -> dict[str, str]:
    return {os.path.relpath(one["file"]): one["command"] for one in json.loads(pathlib.Path("build/quick/compile_commands.json").read_text())}


@functools.cache
def tidy_version() -> bytes:
    return subprocess.check_output([TIDY[0], "--version"])


def inputs_of(path: pathlib.Path) -> bytes:
    """All that decides what clang-tidy finds in a file."""
    files = [path]
    for file in files:
        files += [one for one in dict.fromkeys(included_by(file)) if one not in files]
    files += [folder / ".clang-tidy" for folder in path.parents if (folder / ".clang-tidy").exists()]
    return tidy_version() + compile_commands().get(str(path), "").encode() + b"".join(file.read_bytes() for file in files)


def cached_findings(run: Run, exempt: set[str]) -> str:
    """clang-tidy takes seconds for a file. It skips one that has passed with the same inputs."""
    if run.command != TIDY or shutil.which(TIDY[0]) is None:
        return findings(run, exempt)
    digest = hashlib.sha256(repr(run).encode() + inputs_of(pathlib.Path(run.files[0]))).hexdigest()
    passed = pathlib.Path("build/clang-tidy-passed", digest)
    text = "" if passed.exists() else findings(run, exempt)
    if not text:
        passed.parent.mkdir(exist_ok=True)
        passed.touch()
    return text


def main(arguments: list[str]) -> int:
    named = [os.path.relpath(path, ROOT) for path in arguments]
    os.chdir(ROOT)
    exempt = {line for line in pathlib.Path(EXEMPT).read_text().splitlines() if not line.startswith("#")}
    everything = subprocess.check_output(["tools/list_files.sh"], text=True).splitlines()
    paths = named or everything
    problems = [f"{path}: no such file" for path in named if not os.path.isfile(path)]
    if not named:
        problems += [f"{EXEMPT}: there is no {path}: write its new path there, or remove the line" for path in sorted(exempt - set(paths))]
    runs = plan([path for path in paths if path not in exempt and os.path.isfile(path)])
    if any(run.command == TIDY for run in runs) and not os.path.exists("build/quick/compile_commands.json"):
        subprocess.run(["cmake", "--preset", "quick"], stdout=subprocess.DEVNULL, check=True)
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        problems += [text.rstrip() for text in pool.map(lambda run: cached_findings(run, exempt), runs) if text]
    for path in sorted(exempt.intersection(named)):
        print(f"{path}: not checked, because {EXEMPT} lists it")
    print("\n".join(problems) or f"linters: no findings in {len({path for run in runs for path in run.files})} files")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
