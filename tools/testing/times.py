"""How long the steps and builds take. Every run notes that in build/test, and `./dev test times` records it in tests/times.txt.
Only the record has budgets, so a slow machine fails nothing."""
import pathlib

from steps import CORES, DEFAULT, FULL, RELEASE, Step

RECORD = pathlib.Path("tests/times.txt")
NOTES = pathlib.Path("build/test/times.txt")
TIERS = {"default": DEFAULT, "full": FULL, "release": RELEASE}
# For each tier with its builds, on two cores. That of `full` is half of the time that CI has.
BUDGETS_S = {"default": 15 * 60, "full": 45 * 60, "release": 4 * 3600}
HEAD = """# The seconds that each step and each whole build takes on two cores. `./dev test times` writes this.
"""


def clock(seconds: float) -> str:
    minutes, rest = divmod(int(seconds), 60)
    return f"{minutes}:{rest:02}" if minutes < 60 else f"{minutes // 60}:{minutes % 60:02}:{rest:02}"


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


def note_build(preset: str, seconds: int, is_first: bool) -> None:
    """Later builds compile only what has changed. So the longest time stays, and a preset that was first built outside the runner gets none."""
    notes, name = read(NOTES), f"build/{preset}"
    if is_first or name in notes:
        NOTES.write_text(table(notes | {name: max(seconds, notes.get(name, 0))}))


def total_of(steps: list[Step], seconds: dict[str, int]) -> int:
    return sum(seconds.get(name, 0) for name in parts_of(steps))


def problems() -> list[str]:
    """Entries of the record that no tier has any more, and tiers that exceed their budget."""
    seconds, names = read(RECORD), parts_of(FULL + RELEASE)
    stale = [f"{RECORD} has {name}, which is no step or build of a tier: run ./dev test times" for name in seconds if name not in names]
    return stale + [f"`{tier}` takes {clock(total)} by {RECORD}, and may take {clock(BUDGETS_S[tier])}: shorten it, or move tests to a later tier"
                    for tier, steps in TIERS.items() if (total := total_of(steps, seconds)) > BUDGETS_S[tier]]


def summary() -> list[str]:
    """A line for each tier, with its recorded time and the steps and builds that the record lacks."""
    seconds, lines = read(RECORD), []
    for tier, steps in TIERS.items():
        missing = [name for name in parts_of(steps) if name not in seconds]
        lines.append(f"{tier} takes {'at least ' * bool(missing)}{clock(total_of(steps, seconds))}, and its budget is {clock(BUDGETS_S[tier])}"
                     + f"; not measured: {', '.join(missing)}" * bool(missing))
    return lines


def record() -> int:
    """Merges the notes into the record. What has not run here keeps its recorded time, and what no tier has any more is removed."""
    before, notes = read(RECORD), read(NOTES)
    known = before | notes
    seconds = {name: known[name] for name in parts_of(FULL + RELEASE) if name in known}
    RECORD.write_text(HEAD + table(seconds))
    if CORES != 2:
        print(f"WARNING: the budgets are for two cores, and this run had {CORES}; use `taskset -c 0,1`")
    print(f"{RECORD} has {len(seconds)} entries, {len(seconds.keys() & notes.keys())} of them from runs in this folder")
    for what, names in (("kept from earlier measurements", [name for name in seconds if name not in notes]),
                        ("removed", [name for name in before if name not in seconds])):
        if names:
            print(f"{what}: {', '.join(names)}")
    print("\n".join(summary() + problems()))
    return bool(problems())
