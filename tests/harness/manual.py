"""Reads and runs the pages of the manual."""
import re
import subprocess

from harness.cluster import ROOT


def read(page, heading=None):
    """A page of docs/, or its section with this heading of the second level."""
    text = (ROOT / "docs" / page).read_text()
    return text.split(f"\n## {heading}\n")[1].split("\n## ")[0] if heading else text


def scripts(page, heading=None):
    return re.findall(r"^```sh\n(.*?)^```", read(page, heading), re.S | re.M)


def follow(text, folder, env):
    """The text's commands succeed in one shell, and print what stands below them."""
    blocks = re.findall(r"^```sh\n(.*?)^```\n(?:```text\n(.*?)^```)?", text, re.S | re.M)
    done = subprocess.run(["bash", "-euo", "pipefail", "-c", "printf '\\f'\n".join(commands for commands, _ in blocks)], cwd=folder,
                          env=env, text=True, capture_output=True, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr
    printed = [one for one, (_, expected) in zip(done.stdout.split("\f"), blocks, strict=True) if expected]
    assert printed and printed == re.findall(r"^```text\n(.*?)^```", text, re.S | re.M), printed


def dead_links(folder):
    """Of all pages of an installed manual. tools/check_names.py checks the anchors, in the sources."""
    links = [(page, link) for page in folder.rglob("*.md") for link in re.findall(r"\]\(([^)#:]+)[^):]*\)", page.read_text())]
    assert len(links) > 300
    return [f"{page.relative_to(folder)}: {link}" for page, link in links if not (page.parent / link).exists()]
