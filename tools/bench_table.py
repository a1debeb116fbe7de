#!/usr/bin/env python3
"""Prints the JSON of the benches as a table. Each row has its ratio to Ringfort's row with the same bench, workload and
value size: CPU of Ringfort / CPU of the other system, below 1 when Ringfort is cheaper. When systems were measured in turns,
all figures are medians, also the ratios of neighbouring turns."""
import json
import statistics
import sys

turns = {}
for line in open(sys.argv[1]):
    row = json.loads(line)
    turns.setdefault((row["bench"], row["value_bytes"], row["workload"], row["system"]), []).append(row)


def median(rows, name):
    values = [row[name] for row in rows if row[name] is not None]
    return statistics.median(values) if values else None


def ratio(mine, other, name):
    values = [a[name] / b[name] for a, b in zip(mine["turns"], other["turns"]) if a[name] and b[name]]
    return statistics.median(values) if values else None


groups = {}
for (*kind, system), all_turns in turns.items():
    row = {name: median(all_turns, name) for name in ("ops_per_s", "cpu_us_per_op", "p50_us", "p99_us")}
    groups.setdefault(tuple(kind), []).append({"system": system, "turns": all_turns, **row})
# The other systems have no strong reads, no idempotency keys and no choice of durability, so these rows are compared with their plain ones.
for (bench, size, workload), group in list(groups.items()):
    plain = {"get-strong": "get", "put-interval": "put", "put-keyed": "put", "put-plain": "put"}.get(workload)
    if plain:
        group += [r for r in groups.get((bench, size, plain), []) if not r["system"].startswith("ringfort")]


def show(value, form):
    return "-" if value is None else form.format(value)


print(f"\n{'workload':12} {'bytes':>5}  {'system':18} {'ops/s':>9} {'CPU us/op':>10} {'p50 us':>8} "
      f"{'p99 us':>8}   {'CPU ratio':>9} {'ops ratio':>9}")
for (bench, size, workload), group in groups.items():
    mine = next((r for r in group if r["system"] == "ringfort"), None)
    for row in group:
        compared = mine and row is not mine
        cpu = ratio(mine, row, "cpu_us_per_op") if compared else None
        ops = ratio(mine, row, "ops_per_s") if compared else None
        print(f"{workload:12} {size:5}  {row['system']:18} {row['ops_per_s']:9.0f} "
              f"{show(row['cpu_us_per_op'], '{:10.2f}'):>10} {row['p50_us']:8.0f} {row['p99_us']:8.0f}   "
              f"{show(cpu, '{:.2f}'):>9} {show(ops, '{:.2f}'):>9}")
