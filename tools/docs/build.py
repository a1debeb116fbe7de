#!/usr/bin/env python3
"""Builds the manual as a static site with Sphinx, and fails on a broken link. Usage: build.py OUTPUT_DIRECTORY

The site has docs/README.md and the pages that can be reached from it. The lists in docs/README.md become its navigation."""
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
INDEX = ROOT / "docs/README.md"
SOURCE_CODE = {"src", "tests", "tools", "bench", "console", "cmake"}  # not part of the manual
UNUSED = (".buildinfo", "objects.inv", "search[it]*.js", "*.eot", "*.ttf", "*.woff", "*-webfont.svg")  # Sphinx's own search, and fonts for old browsers
LINK = re.compile(r"(?P<image>!?)\[(?P<text>[^][]*)\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)]*)?\)")
FENCE = re.compile(r"(^ *```.*?^ *```)", re.DOTALL | re.MULTILINE)


def site_path(file: pathlib.Path) -> pathlib.Path:
    return pathlib.Path("index.md") if file == INDEX else file.relative_to(ROOT)


def adapt_links(page: pathlib.Path, found: list[pathlib.Path]) -> str:
    """Returns the page with links that work in the site, and appends their targets to `found`. A link to source code or to a directory becomes text."""
    def adapt(link: re.Match[str]) -> str:
        target = (page.parent / link["path"]).resolve()
        if not target.exists():
            sys.exit(f"{page.relative_to(ROOT)}: the link to {link['path']} is broken")
        if (target / "README.md").exists():
            target /= "README.md"
        if target.is_dir() or target.relative_to(ROOT).parts[0] in SOURCE_CODE:
            return f"{link['text']} (`{target.relative_to(ROOT)}` in the sources)"
        if target not in found:
            found.append(target)
        return f"{link['image']}[{link['text']}]({os.path.relpath(site_path(target), site_path(page).parent)}{link['anchor'] or ''})"

    return "".join(part if i % 2 else LINK.sub(adapt, part) for i, part in enumerate(FENCE.split(page.read_text())))


def navigation(index: str) -> str:
    """A hidden table of contents for each section of the index, with the pages that its list links to."""
    trees = []
    for section in index.split("\n## ")[1:]:
        caption, *lines = section.splitlines()
        entries = "".join(f"{link['text']} <{link['path']}>\n" for line in lines if re.match(r"\* |\d\. ", line) for link in LINK.finditer(line))
        trees.append(f"\n```{{toctree}}\n:hidden:\n:caption: {caption}\n{entries}```\n")
    return "".join(trees)


def stage(sources: pathlib.Path) -> None:
    """Copies the pages, and the pictures and examples that they link to."""
    files = [INDEX]
    for file in files:  # adapt_links extends the list
        copy = sources / site_path(file)
        copy.parent.mkdir(parents=True, exist_ok=True)
        if file.suffix == ".md":
            text = adapt_links(file, files)
            copy.write_text(text + navigation(text) if file == INDEX else text)
        else:
            shutil.copyfile(file, copy)
    if unlinked := [str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md") if page not in files]:
        sys.exit(f"no page links to {', '.join(unlinked)}")


def main(output: pathlib.Path) -> int:
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)
        stage(work / "pages")
        code = subprocess.call([sys.executable, "-B", "-m", "sphinx", "-q", "-W", "--keep-going", "-c", HERE,
                                "-d", work / "cache", work / "pages", work / "html"])
        if code == 0:
            shutil.copytree(work / "html", output, dirs_exist_ok=True, ignore=shutil.ignore_patterns(*UNUSED))
    return code


if __name__ == "__main__":
    sys.exit(main(pathlib.Path(sys.argv[1])) if len(sys.argv) == 2 else __doc__)
