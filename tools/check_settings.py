#!/usr/bin/env python3
"""Fails when a setting has no effect. Every row of the two schema tables must name a field that the server reads. The command
line does not count, since it only checks files."""
import pathlib
import re
import sys

root = pathlib.Path(__file__).resolve().parent.parent
ROW = re.compile(r'\{"(?P<path>[a-z0-9_.]+)",\s*RF_SET_(?P<type>\w+),\s*AT\((?P<field>[\w.]+)\)(?P<rest>.*?)\b'
                 r'(?:START|LIVE),\s*"', re.S)
rooms = [p for p in (root / "src").rglob("*.c") if root / "src/cli" not in p.parents]
code = "\n".join(re.sub(r'^.*\bAT\(.*$', "", p.read_text(), flags=re.M) for p in rooms)


def is_read(field):
    """Finds `config->storage.memtable_bytes`, `table->config.n` and similar. Plugin and options of a policy count as
    one field."""
    if field.endswith((".plugin", ".options")):
        policy, member = field.split(".")
        return is_read(policy) and re.search(rf"\bpolicy->{member}\b", code)
    return re.search(rf"\b(?:config|node)(?:->|\.){re.escape(field)}\b", code)


problems, count = [], 0
for name in ("node_config", "table_config"):
    text = (root / "src/config" / f"{name}.c").read_text()
    rows = list(ROW.finditer(text))
    if len(rows) != text.count("AT(") - 1:  # the definition of the macro
        problems.append(f"src/config/{name}.c: a row that this check cannot read")
    for row in rows:
        count += 1
        # The version of a format, and a choice with a single value, need no reader.
        choices = row["type"] == "CHOICE" and "|" not in row["rest"]
        if row["type"] == "VERSION" or choices:
            continue
        if not is_read(row["field"]):
            problems.append(f"src/config/{name}.c: {row['path']} is read nowhere")
print("\n".join(problems) if problems else f"settings: {count} keys, each has an effect")
sys.exit(bool(problems))
