"""How long the steps and builds take. Every run notes that in build/test, and `./dev test times` records it in tests/times.txt.
Only the record has a budget, so a slow machine fails nothing."""
import pathlib

from steps import CORES, FULL, RELEASE, Step

RECORD = pathlib.Path("tests/times.txt")
NOTES = pathlib.Path("build/test/times.txt")
BUDGET_S = 45 * 60  # of `full` with its builds: half of the time that CI has
HEAD = """# The seconds that each step and each whole build takes on two cores. `./dev test times` writes this.
"""


def clock(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def read(file: pathlib.Path) -> dict[str, int]:
    rows = [line.split() for line in file.read_text().splitlines() if not line.startswith("#")] if file.exists() else []
    return {name: int(seconds) for name, seconds in rows}


def table(seconds: dict[str, int]) -> str:
    return "".join(f"{name:28} {one:5}\n" for name, one in seconds.items())


def parts_of(steps: list[Step]) -> list[str]:
    """The names of the steps, each after those of its builds."""
    return list(dict.fromkeys(name for step in steps for name in (*(f"build/{what.split()[0]}" for what in step.all_builds()), step.name)))


def note_step(step: Step, seconds: int) -> None:
    if step in FULL + RELEASE:
        NOTES.write_text(table(read(NOTES) | {step.name: seconds}))


def note_build(preset: str, seconds: int) -> None:
    """The longest time stays, since later builds compile only what has changed."""
    notes, name = read(NOTES), f"build/{preset}"
    NOTES.write_text(table(notes | {name: max(seconds, notes.get(name, 0))}))


def total_of(steps: list[Step], seconds: dict[str, int]) -> int:
    return sum(seconds.get(name, 0) for name in parts_of(steps))


def problems() -> list[str]:
    total = total_of(FULL, read(RECORD))
    return [f"`full` takes {clock(total)} by {RECORD}, and may take {clock(BUDGET_S)}: make it cheaper, or leave a step to `release`"] * (total > BUDGET_S)


def record() -> int:
    """What has not run here keeps its recorded time."""
    known = read(RECORD) | read(NOTES)
    seconds = {name: known[name] for name in parts_of(FULL + RELEASE) if name in known}
    RECORD.write_text(HEAD + table(seconds))
    if CORES != 2:
        print(f"WARNING: the budget is for two cores, and this run had {CORES}; use `taskset -c 0,1`")
    for tier, steps in (("full", FULL), ("release", RELEASE)):
        missing = [name for name in parts_of(steps) if name not in seconds]
        print(f"{tier} takes {clock(total_of(steps, seconds))}" + f"; not measured: {', '.join(missing)}" * bool(missing))
    print("\n".join(problems()) or f"{RECORD} is current")
    return bool(problems())
