#!/usr/bin/env python3
"""Fails when a document or a comment names something that does not exist: the target of a link or its anchor, a file, a function or
constant (`rf_…`, `RF_…`), or a promise of tests/promises.md. Names with placeholders (test_NAME.c, sst_*.c) are not checked."""
import pathlib
import re
import subprocess
import sys

root = pathlib.Path(__file__).resolve().parent.parent
files = subprocess.check_output([root / "tools/list_files.sh"], text=True).splitlines()
text = {f: (root / f).read_text(errors="replace") for f in files if re.search(r"\.(c|h|def|md|py|sh|txt)$", f)}
words = {word for f in text if not f.endswith(".md") for word in re.findall(r"\b(?:rf|RF)_\w+", text[f])}
ends = {"/".join(f.split("/")[i:]) for f in files for i in range(f.count("/") + 1)}
numbers = set(re.findall(r"\b[DSC]\d+\b", text["tests/promises.md"]))
for kind, first, last in re.findall(r"\b([DSC])(\d+)-[DSC](\d+)\b", text["tests/promises.md"]):
    numbers |= {f"{kind}{n}" for n in range(int(first), int(last) + 1)}


def anchors(page):
    """The anchors that GitHub makes of the page's headings."""
    return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in re.findall(r"^#+ (.*)", page.read_text(), re.M)}


problems = []
for f, content in text.items():
    document = f.endswith(".md")
    if document:
        for target, anchor in re.findall(r"\]\((?=[^)])([^)#:]*)(?:#([^)]*))?\)", content):
            page = (root / f).parent / target if target else root / f
            if not page.exists():
                problems.append(f"{f}: the link to {target} leads nowhere")
            elif anchor and page.suffix == ".md" and anchor not in anchors(page):
                problems.append(f"{f}: {target or f} has no heading #{anchor}")
    if f == "CHANGELOG.md":
        continue
    parts = re.findall(r"`[^`\n]+`" if document else r"/\*.*?\*/", content, re.S)
    for part in parts:
        for name in re.findall(r"(?<![\w./*…<-])[a-z_][a-z0-9_/]*\.[ch]\b(?!\w|/)", part):
            if name not in ends:
                problems.append(f"{f}: there is no file {name}")
        for name in re.findall(r"\b(?:rf|RF)_\w*[A-Za-z0-9]\b(?![*…_])", part) if document else ():
            if name not in words:
                problems.append(f"{f}: there is no {name}")
        for number in () if document else re.findall(r"\((?:[DSC]\d+(?:, |-))*[DSC]\d+\)", part):
            problems += [f"{f}: tests/promises.md has no {n}" for n in re.findall(r"[DSC]\d+", number) if n not in numbers]
print("\n".join(problems) if problems else f"names: those in {len(text)} files exist")
sys.exit(bool(problems))
