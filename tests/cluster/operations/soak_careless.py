"""The campaign behind `./dev soak careless [SEQUENCES [FIRST_SEED [AT_ONCE]]]`. RINGFORT_OLD_BIN is the folder with the programs of the
last release. Every fifth sequence has two regions. One that fails keeps its files."""
import os
import pathlib
import random
import sys
import traceback
from concurrent.futures import ProcessPoolExecutor, as_completed

from harness.careless import Operator
from harness.careless_regions import RegionalOperator

STEPS = 3


def run(seed):
    """Returns the seed, the remedies that were needed, and what went wrong, or None."""
    old = os.environ.get("RINGFORT_OLD_BIN")
    operator = (RegionalOperator if seed % 5 == 0 else Operator)(seed, pathlib.Path(old) if old else None)
    try:
        with operator.site:
            operator.run(STEPS)
    except Exception:  # noqa: BLE001  (the other sequences go on)
        return seed, 0, traceback.format_exc(limit=-3)
    return seed, sum("remedy" in line for line in operator.story), None


def main(count, first=None, at_once=None):
    first = random.randrange(10**9) if first is None else first
    failed = []
    print(f"{count} sequences from seed {first}", flush=True)
    with ProcessPoolExecutor(at_once or 2 * os.cpu_count()) as pool:
        for future in as_completed([pool.submit(run, seed) for seed in range(first, first + count)]):
            seed, remedies, failure = future.result()
            print(f"seed {seed}: " + (f"ok, {remedies} remedies" if failure is None else f"FAILED\n{failure}"), flush=True)
            failed += [seed] * (failure is not None)
    print(f"{count - len(failed)} of {count} sequences passed" + (f"; failed: {sorted(failed)}" if failed else ""))
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
