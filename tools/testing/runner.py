"""Runs steps one after the other, and remembers which have passed for the present sources."""
import contextlib
import hashlib
import os
import pathlib
import re
import signal
import subprocess
import time
from typing import NamedTuple

import times
from harness.tools import TOOLS
from steps import Step

LOGS = pathlib.Path("build/test")
LIMIT_S = 45 * 60  # of a step, without its builds
TIDY_UP_S = 90  # for a step that is interrupted: its nodes have to end
SHOWN_LINES = 1500  # of a failed step's log
ENVIRONMENT = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=0", "UBSAN_OPTIONS": "print_stacktrace=1",
               # The exit code stays 0, because the tests find the reports in the logs.
               "TSAN_OPTIONS": f"exitcode=0:report_thread_leaks=0:suppressions='{pathlib.Path(__file__).resolve().parents[2]}/tests/tsan.supp'"}


class Result(NamedTuple):
    step: str
    verdict: str  # ok, FAILED, or not run
    seconds: int = 0
    note: str = ""


def digest_of_sources() -> str:
    digest = hashlib.sha256()
    for path in subprocess.check_output(["tools/list_files.sh"], text=True).splitlines():
        digest.update(path.encode() + b"\0" + hashlib.sha256(pathlib.Path(path).read_bytes()).digest())
    return digest.hexdigest()[:16]


def execute(command: str, log: pathlib.Path, environment: dict[str, str], limit_s: int) -> int | None:
    """The exit code; None if the time is over. Ctrl-C and the limit both interrupt all its processes."""
    with log.open("w") as output, subprocess.Popen(["bash", "-c", command], stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                                   env={**os.environ, **environment}, process_group=0) as process:
        try:
            return process.wait(limit_s)
        except subprocess.TimeoutExpired:
            return None
        finally:
            for how in (signal.SIGINT, signal.SIGKILL):
                with contextlib.suppress(subprocess.TimeoutExpired, ProcessLookupError):
                    if process.poll() is None:
                        os.killpg(process.pid, how)
                        process.wait(TIDY_UP_S)


def counts_in(output: str) -> str:
    """What pytest or CTest has counted."""
    found = re.findall(r"^(\d+ (?:passed|failed).*) in [\d.]+s|^100% tests passed.* out of (\d+)", output, re.M)
    return "; ".join(by_pytest or f"{by_ctest} passed" for by_pytest, by_ctest in found)


class Runner:
    def __init__(self, resume: bool, is_strict: bool):
        """With `resume`, a step that has passed for these sources is not run again. With `is_strict`, no test may be skipped."""
        self.resume, self.is_strict = resume, is_strict
        self.sources = digest_of_sources()
        self.built: dict[str, bool] = {}
        self.build_seconds: dict[str, int] = {}  # of each preset, in this run
        LOGS.mkdir(parents=True, exist_ok=True)

    def record_of(self, step: Step) -> pathlib.Path:
        return LOGS / "passed" / self.sources / hashlib.sha256(step.name.encode()).hexdigest()[:16]

    def earlier_result(self, step: Step) -> Result | None:
        if not self.resume or not self.record_of(step).exists():
            return None
        seconds, note = self.record_of(step).read_text().split("\n")
        return Result(step.name, "ok", int(seconds), f"{note} (earlier)".lstrip())

    def install(self, steps: list[Step]) -> None:
        """At the beginning, since it may ask for a password. A step whose tool is still missing says so."""
        tools = {name: None for step in steps if not self.earlier_result(step) for name in step.tools if TOOLS[name].packages}
        if tools:
            subprocess.run(["./dev", "deps", *tools], check=False)

    def build(self, what: str) -> bool:
        if what not in self.built:
            preset, began = what.split()[0], time.monotonic()
            is_first = not pathlib.Path(f"build/{preset}/build.ninja").exists()
            print(f"== building {what} (build/{preset}.log)", flush=True)
            self.built[what] = subprocess.run(["./dev", "build", *what.split()], check=False).returncode == 0
            self.build_seconds[preset] = self.build_seconds.get(preset, 0) + round(time.monotonic() - began)
            times.note_build(preset, self.build_seconds[preset], is_first)
        return self.built[what]

    def obstacle(self, step: Step) -> str:
        """Makes the step's builds. Returns why it cannot run; empty if it can."""
        for what in step.all_builds():
            if not self.build(what):
                return f"the build {what.split()[0]} has failed"
        # Elsewhere the tests that need a tool from PyPI or npm are skipped, since a machine with a Debian mirror may not reach those.
        return "; ".join(problem for name in step.tools if (self.is_strict or not TOOLS[name].packages) and (problem := TOOLS[name].problem()))

    def attempt(self, step: Step, again: str) -> Result:
        if problem := self.obstacle(step):
            return Result(step.name, "FAILED", 0, problem)
        log = LOGS / (re.sub(r"[^\w.-]", "_", step.name)[:200] + ".log")
        environment = dict(ENVIRONMENT)
        if step.builds:
            preset = step.builds[0].split()[0]
            environment["RINGFORT_BIN"] = os.path.abspath(f"build/{preset}/bin")
            # A sanitizer's library binds its own functions lazily. If a plugin is the first to call one, the dynamic linker writes to memory
            # that a protection key makes read-only. The other builds run as they do in production.
            environment |= {"LD_BIND_NOW": "1"} if preset in ("dev", "tsan") else {}
        if self.is_strict:
            environment["PYTEST_ADDOPTS"] = os.environ.get("PYTEST_ADDOPTS", "") + " --no-skips"
        print(f"== running {step.name} ({log})", flush=True)
        began = time.monotonic()
        code = execute(step.command, log, environment, LIMIT_S)
        seconds, output = round(time.monotonic() - began), log.read_text(errors="replace")
        if code == 0:
            times.note_step(step, seconds)
            remarks = re.findall(r"^(?:SKIPPED|WARNING).*", output, re.M)
            print("".join(f"{line}\n" for line in remarks), end="")
            # What has left something out would not pass in a release.
            if (self.is_strict or all("processor" in line for line in remarks)) and digest_of_sources() == self.sources:
                self.record_of(step).parent.mkdir(parents=True, exist_ok=True)
                self.record_of(step).write_text(f"{seconds}\n{counts_in(output)}")
            return Result(step.name, "ok", seconds, counts_in(output))
        print("\n".join(output.splitlines()[-SHOWN_LINES:]))
        for program in re.findall(r"^\s+\d+ - (test_\w+) \(", output, re.M):
            print(f"Repeat it with: ./dev test --build {step.builds[0].split()[0]} {program}")
        return Result(step.name, "FAILED", seconds, f"{f'not ended after {LIMIT_S // 60} minutes; ' if code is None else ''}again: {again}")

    def run(self, step: Step, again: str) -> Result:
        """`again` is the command that repeats the step."""
        result = self.earlier_result(step)
        if result is None:
            self.record_of(step).unlink(missing_ok=True)
            result = self.attempt(step, again)
            print(f"{result.verdict} {result.step} ({result.seconds} s) {result.note}", flush=True)
        return result
