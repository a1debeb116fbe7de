#!/usr/bin/env python3
"""Makes docs/plugins/reference.md of the plugin header: its comments as text, its declarations without function bodies.
With --check, fails when the file is not current."""
import pathlib
import re
import sys

root = pathlib.Path(__file__).resolve().parent.parent
header = root / "include/ringfort/plugin.h"
reference = root / "docs/plugins/reference.md"


def text_of(comment):
    """The lines of a comment without its marks. Lines with four spaces are code in Markdown, too, after an empty line."""
    lines = comment.strip().removeprefix("/*").removesuffix("*/").split("\n")
    text = "\n".join([lines[0].strip()] + [re.sub(r"^ \* ?", "", line).rstrip() for line in lines[1:]]).strip()
    return re.sub(r"(\n\S.*)\n    ", r"\1\n\n    ", text)


def declaration_of(item):
    """An item as authors need it: functions without body, macros without expansion. None: not for authors."""
    name = re.match(r"#define (\w+)", item)
    if item.startswith("#") and (name is None or name[1].endswith("_") or name[1] == "RINGFORT_PLUGIN_H"):
        return None
    if name is not None and item[name.end():].startswith("("):
        return item[:item.index(")") + 1].removeprefix("#define ")
    if item.startswith("static inline"):
        return item[:item.index("\n{")].removeprefix("static inline ") + ";"
    return re.sub(r"\n#(if|endif).*", "", item).removeprefix('__attribute__((visibility("default"))) ')


def name_of(declaration):
    """The heading: `struct rf_dot`, `rf_keep()` or `RF_MERGES`."""
    kind = re.match(r"(?:struct|enum) \w+(?= \{)", declaration)
    function = re.match(r"[^\n(]*?(\w+)\(", declaration)
    variable = re.match(r"extern .*?(\w+);", declaration)
    return kind[0] if kind else variable[1] if variable else f"{function[1]}()" if function else declaration.split()[1]


def split(source):
    """Yields comments, items and "" for an empty line, in their order."""
    item = r"/\*.*?\*/|#ifdef __cplusplus\n.*?#endif|#(?:[^\n]*\\\n)*[^\n]*|static inline .*?\n}|\w[^;{]*(?:\{[^\n]*\}|\{.*?\n\})?[^\n;]*;[^\n]*|\n\n"
    for match in re.finditer(item, source, re.S):
        yield match[0].strip()


def make():
    intro, source = header.read_text().split("*/", 1)
    out = ["# Reference", "Made by `tools/make_plugin_reference.py` of [plugin.h](../../include/ringfort/plugin.h): change that file.", "",
           text_of(intro + "*/"), "", "## Versions and results"]
    group, comment = [], ""
    for item in [*split(source), ""]:
        section = re.match(r"/\* ---- (.*?) -{4,}", item)
        if group and (item == "" or item.startswith("/*")):
            out += ["", f"### {name_of(group[0])}", *([comment, ""] if comment else []), "```c", *group, "```"]
            group = []
        if section:
            out += ["", f"## {section[1]}", text_of("/*" + item[section.end():])]
        elif item == "" or item.startswith("/*"):
            comment = text_of(item)
        elif declaration_of(item):
            group.append(declaration_of(item))
    return re.sub(r"\n{3,}", "\n\n", "\n".join(out)).strip() + "\n"


if sys.argv[1:] != ["--check"]:
    reference.write_text(make())
elif not reference.exists() or reference.read_text() != make():
    sys.exit("docs/plugins/reference.md is not current: run tools/make_plugin_reference.py")
else:
    print("reference of plugins: is current")
