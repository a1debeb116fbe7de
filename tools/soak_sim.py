#!/usr/bin/env python3
"""`./dev soak sim [SEEDS]`: runs so many fresh seeds of the simulator, in all scenarios of faults, with the model store, the
real engine, storage engines with faults, tables with siblings, counters or key groups, conditional writes, updates, and regions. All take backups, and a third begin with a restore.
`./dev soak sim SEEDS FIRST STORE...` takes only these stores, such as
"--siblings --engine". Short runs with different sizes find more than a few long ones. Prints the command
of each run that breaks a promise, and goes on. The exit code is 0 when there was none."""
import collections
import concurrent.futures
import os
import pathlib
import random
import re
import subprocess
import sys
import time

BIN = pathlib.Path(os.environ["RINGFORT_BIN"])
SCENARIOS = ["chaos", "topology", "rot", "operated", "repair", "hints", "topology", "calm", "purge", "partial"]
STORES = [[], ["--engine"], ["--siblings"], ["--siblings", "--engine"], ["--conditional"], ["--conditional", "--engine"],
          ["--counters"], ["--storage"], ["--siblings", "--storage"], ["--conditional", "--storage"],
          ["--groups"], ["--groups", "--engine"], ["--groups", "--siblings", "--engine"], ["--groups", "--conditional"], ["--groups", "--storage"],
          ["--neighbours"], ["--groups", "--siblings", "--neighbours"], ["--folds"], ["--folds", "--conditional"],
          ["--indexes"], ["--indexes", "--groups"], ["--indexes", "--conditional"]]
STORES += [[*store, "--regions"] for store in ([], ["--engine"], ["--siblings"], ["--siblings", "--engine"], ["--conditional"],
                                               ["--counters"], ["--groups", "--storage"], ["--neighbours"], ["--indexes"])]
SECONDS = [8, 15, 20, 25, 32]
LONGEST_S = 900  # of one run


def options_of(seed, stores):
    """Each scenario meets each store. Only the real engine has a disk that can rot."""
    dice = random.Random(seed)
    scenario = SCENARIOS[seed % len(SCENARIOS)]
    store = stores[seed // len(SCENARIOS) % len(stores)]
    if scenario == "rot" and not {"--engine", "--storage", "--neighbours", "--folds", "--indexes"} & set(store):
        store = [*store, "--engine"]
    nodes = dice.choice([7, 8, 9, 9] if "--regions" in store else [3, 3, 4, 5, 7])
    # Giving a region up and building it again takes a while.
    seconds = dice.choice(SECONDS) * (3 if "--regions" in store and scenario == "topology" else 1)
    options = ["--seed", str(seed), "--nodes", str(nodes), "--shards", str(dice.choice([1, 3])),
               "--seconds", str(seconds), "--scenario", scenario, *store]
    # Without faults no request may fail, which two copies do not promise.
    if scenario != "operated" and "--regions" not in store and dice.random() < 0.2:
        options += ["--copies", "2"]
    return [*options, "--restore"] if dice.random() < 1 / 3 else options


def run(options):
    """The options, what was wrong (empty: nothing), and the counters of the run."""
    try:
        done = subprocess.run([BIN / "ringfort-sim", *options], capture_output=True, text=True, errors="replace",
                              timeout=LONGEST_S, check=False)
    except subprocess.TimeoutExpired:
        return options, f"does not end within {LONGEST_S} s", {}
    counters = {name: int(n) for name, n in re.findall(r"(\w+)=(\d+)\b", done.stdout)}
    return options, done.stderr.strip() or f"exit code {done.returncode}" if done.returncode else "", counters


def main():
    n = int(sys.argv[1])
    first = int(sys.argv[2]) if len(sys.argv) > 2 else random.randrange(10**6, 10**9)
    stores = [store.split() for store in sys.argv[3:]] if len(sys.argv) > 3 else STORES
    runs = [options_of(seed, stores) for seed in range(first, first + n)]
    sums = collections.Counter()
    kinds = collections.Counter()
    wrong = 0
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for done, (options, why, counters) in enumerate(pool.map(run, runs), 1):
            sums.update(counters)
            kinds[" ".join(options[9:])] += 1
            if why:
                wrong += 1
                print(f"VIOLATION: {BIN}/ringfort-sim {' '.join(options)}\n  {why[-1500:]}", flush=True)
            if done % 100 == 0:
                print(f"{done} of {n} seeds, {wrong} with a violation, {time.monotonic() - began:.0f} s", flush=True)
    for kind, count in sorted(kinds.items()):
        print(f"{count:6} seeds  {kind}")
    print(f"{n} seeds from {first} on, {wrong} with a violation; " + ", ".join(
        f"{sums[name]} {name}" for name in ["acked", "strong_reads", "crashes", "partitions", "cuts", "regions_lost", "repaired", "rebuilt_losses",
                                           "purged", "backups", "restores", "queries", "too_hard"]))
    return wrong != 0


if __name__ == "__main__":
    sys.exit(main())
