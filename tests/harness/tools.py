"""The table in tests/tools.txt."""
import os
import pathlib
import shutil
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]


class Tool(NamedTuple):
    name: str
    proof: str
    packages: str
    source: str

    def problem(self) -> str:
        """That it is missing, and how to get it; empty if it is there."""
        if os.path.exists(ROOT / self.proof) if "/" in self.proof else shutil.which(self.proof):
            return ""
        return f"{self.name} is missing: " + (f"run ./dev deps {self.name}" if self.packages else self.source)


ROWS = [line.split("|") for line in (ROOT / "tests/tools.txt").read_text().splitlines() if line and not line.startswith("#")]
TOOLS = {row[0].strip(): Tool(*map(str.strip, row)) for row in ROWS}
