#!/usr/bin/env python3
"""Fails when code in src/ uses something that docs/layers.txt does not allow it, which also explains the notation. A use is an
include, a call, a global variable, or a field of the control machine: a shared header may declare what another folder defines.
The files of core must not use each other in a cycle."""
import pathlib
import re
import sys

root = pathlib.Path(__file__).resolve().parent.parent
SHARED = ".h"
allowed = {}  # place: the places beside it, or within those, that it may use
for line in (root / "docs/layers.txt").read_text().splitlines():
    line = line.split("#")[0].strip()
    if line:
        place, uses = line.split(":")
        parent = tuple(place.split("/")[:-1])
        allowed[tuple(place.split("/"))] = {parent + tuple(used.split("/")) for used in uses.split()}
divided = {place[:-1] for place in allowed}  # the folders whose parts have rules


def shown(place):
    return "/".join(place)


def reaches(start, goal, seen):
    beside = {used[:len(start)] for used in allowed.get(start, ())}
    return goal in beside or any(reaches(used, goal, seen | beside) for used in beside - seen)


def place_in(folder, path):
    """The part of the folder to which the file belongs: a subfolder, a file with a line of its own, or `.`."""
    rest = path.parts[len(folder):]
    own = (*folder, rest[0] if len(rest) > 1 else path.stem)
    return own if len(rest) > 1 or own in allowed else (*folder, ".")


def places_of(path):
    """From the top down."""
    places = [place_in((), path)]
    while places[-1] in divided:
        places.append(place_in(places[-1], path))
    return places


def forbids(user, used, is_include):
    """The place whose line does not allow the use, or None."""
    theirs = places_of(used)
    for mine, other in zip(places_of(user), theirs):
        if mine != other:
            shares = is_include and other[-1] == "." and (*mine[:-1], SHARED) in allowed.get(mine, ())
            return None if shares or allowed.get(mine, set()) & set(theirs) else mine
    return None


sources = {path.relative_to(root / "src"): path.read_text() for path in sorted((root / "src").rglob("*.[ch]"))}
problems = [f"docs/layers.txt: {shown(place)} uses an unknown place '{shown(used)}'"
            for place, uses in allowed.items() for used in uses if used not in allowed and used[-1] != SHARED]
problems += [f"docs/layers.txt: {shown(place)} is part of a cycle" for place in allowed if reaches(place, place, set())]
for path, text in sources.items():
    problems += [f"src/{path}: docs/layers.txt does not know '{shown(place)}'" for place in places_of(path) if place not in allowed]
    for name in re.findall(r'^\s*#\s*include\s+"(?!ringfort/)([^"]+)"', text, re.M):
        header = pathlib.Path(name)
        if name.endswith("_private.h") and header.parent not in path.parents:
            problems.append(f"src/{path}: {name} is private to its folder")
        elif place := forbids(path, header, True):
            problems.append(f"src/{path}: {shown(place)} may not include {name}")

definition = re.compile(r"^(?!static\b|typedef\b|#)[A-Za-z_][^;{}()=]*?\b(rf_\w+)(?:\([^;{}]*\)\n\{|(?:\[\])? = )", re.M)
use = re.compile(r"(?<!struct )(?<!enum )\b(rf_\w+)\b")
texts = {path: re.sub(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', " ", text, flags=re.S) for path, text in sources.items() if path.suffix == ".c"}
home = {name: path for path, text in texts.items() for name in definition.findall(text)}
calls = {path: {} for path in texts}  # path: {other path: a name that it uses}
for path, text in texts.items():
    for name in use.findall(text):
        if home.get(name, path) != path:
            calls[path].setdefault(home[name], name)
for path, others in calls.items():
    problems += [f"src/{path}: {shown(place)} may not use {name} of src/{other}"
                 for other, name in others.items() if (place := forbids(path, other, False))]

# Each part of the control machine has its state in a field of one struct. The field belongs to the header that defines its type.
machine = re.search(r"^struct rf_control \{.*?^\}", sources[pathlib.Path("core/control/machine.h")], re.M | re.S)[0]
structs = {name: path for path, text in sources.items() for name in re.findall(r"^struct (rf_\w+) \{", text, re.M)}
fields = {field: structs[name] for name, field in re.findall(r"struct (rf_\w+) +(\w+);", machine)}
for path, text in texts.items():
    used = set(re.findall(r"\bcontrol->(\w+)", text)) if path.parts[0] == "core" else set()
    problems += [f"src/{path}: {shown(place)} may not use control->{field} of src/{fields[field]}"
                 for field in sorted(used & set(fields)) if (place := forbids(path, fields[field], True))]


def way(start, goal, seen):
    """Returns the files on a way from start to goal, which core must not have in both directions."""
    for other in calls[start]:
        if other == goal:
            return [start, goal]
        if other.parts[0] == "core" and other not in seen:
            seen.add(other)
            rest = way(other, goal, seen)
            if rest:
                return [start] + rest
    return []


for path in texts:
    circle = way(path, path, set()) if path.parts[0] == "core" else []
    if circle and path == min(circle):
        problems.append("a cycle: " + " -> ".join(f"{a} ({calls[a][b]})" for a, b in zip(circle, circle[1:])) + f" -> {path}")
print("\n".join(problems) if problems else f"layers: {len(allowed)} places, no include or call crosses a boundary")
sys.exit(bool(problems))
