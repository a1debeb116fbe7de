#!/usr/bin/env python3
"""Makes docs/plugins/reference.md, json.md and index-reference.md of their headers: the comments as text, the declarations without function bodies.
With --check, fails when a file is not current."""
import pathlib
import re
import sys

root = pathlib.Path(__file__).resolve().parent.parent
# header, page, its title, and the heading of what comes before the first section
PAGES = [("plugin.h", "reference.md", "Reference", "## Versions and results"), ("json.h", "json.md", "JSON in plugins", ""),
         ("index_plugin.h", "index-reference.md", "Index plugin reference", "## Declarations")]


def text_of(comment):
    """The lines of a comment without its marks. Lines with four spaces are code in Markdown, too, after an empty line."""
    lines = comment.strip().removeprefix("/*").removesuffix("*/").split("\n")
    text = "\n".join([lines[0].strip()] + [re.sub(r"^ \* ?", "", line).rstrip() for line in lines[1:]]).strip()
    return re.sub(r"(\n\S.*)\n    ", r"\1\n\n    ", text)


def declaration_of(item):
    """An item as authors need it: functions without body, macros without expansion. None: not for authors."""
    name = re.match(r"#define (\w+)", item)
    if item.startswith("#") and (name is None or name[1].endswith("_") or name[1].startswith("RINGFORT_")):
        return None
    if name is not None and item[name.end():].startswith("("):
        return item[:item.index(")") + 1].removeprefix("#define ")
    if item.startswith("static inline"):
        head = item[:item.index("\n{")].removeprefix("static inline ").replace("\n" + " " * len("static inline "), "\n")
        return None if "_(" in head else head + ";"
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


def make(header, title, first):
    intro, source = (root / "include/ringfort" / header).read_text().split("*/", 1)
    out = [f"# {title}", f"Made by `tools/make_plugin_reference.py` of [{header}](../../include/ringfort/{header}): change that file.", "",
           text_of(intro + "*/"), "", first]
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


checks = sys.argv[1:] == ["--check"]
for header, name, title, first in PAGES:
    page = root / "docs/plugins" / name
    if not checks:
        page.write_text(make(header, title, first))
    elif not page.exists() or page.read_text() != make(header, title, first):
        sys.exit(f"docs/plugins/{name} is not current: run tools/make_plugin_reference.py")
if checks:
    print("reference of plugins: is current")
