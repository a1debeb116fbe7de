"""The table in tests/tools.txt."""
import os
import pathlib
import re
import shutil
import subprocess
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]


def version_in(text: str) -> list[int]:
    found = re.search(r"\d+(\.\d+)*", text)
    return [int(part) for part in found[0].split(".")] if found else []


class Tool(NamedTuple):
    name: str
    proof: str
    packages: str
    source: str

    def problem(self) -> str:
        """That it is missing or too old, and how to get it; empty if it is there."""
        proof, _, lowest = self.proof.partition(" ")
        remedy = f"run ./dev deps {self.name}" if self.packages else self.source
        if not (os.path.exists(ROOT / proof) if "/" in proof else shutil.which(proof)):
            return f"{self.name} is missing: {remedy}"
        if lowest:
            said = subprocess.run([proof, "--version"], capture_output=True, text=True, check=False).stdout.partition("\n")[0]
            if [] < version_in(said) < version_in(lowest):  # some builds only say "dev"
                return f"{self.name} is too old ({shutil.which(proof)} says '{said}'): {remedy}"
        return ""


ROWS = [line.split("|") for line in (ROOT / "tests/tools.txt").read_text().splitlines() if line and not line.startswith("#")]
TOOLS = {row[0].strip(): Tool(*map(str.strip, row)) for row in ROWS}
