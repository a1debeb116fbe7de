"""Each linter of `./dev lint` objects to a new file with a fault of its kind, and the list of files needs no git."""
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

ROOT = pathlib.Path(__file__).parents[3]
FAULTS = {
    "clang-tidy": ("a.c", "int first(void);\nint first(void)\n{\n    int *none = 0;\n    return *none;\n}\n", "NullDereference"),
    "ruff": ("a.py", "import os\n", "F401"),
    "mypy": ("a.py", "def double(x):\n    return 2 * x\n", "no-untyped-def"),
    "shellcheck": ("script", "#!/bin/sh\nrm $1\n", "SC2086"),
    "eslint": ("a.js", "export const same = 1 == 2 - 1;\n", "eqeqeq"),
    "tsc": ("a.js", "export const double = x => 2 * x;\n", "TS7006"),
}


def lint(name, text):
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as folder:  # the tools look for their settings above the file
        path = pathlib.Path(folder, name)
        path.write_text(text)
        return subprocess.run([ROOT / "tools/lint_new.py", path], text=True, capture_output=True, check=False)


@pytest.mark.needs("linters", "ruff", "eslint")
@pytest.mark.parametrize("tool", FAULTS)
def test_a_fault_is_found(tool):
    name, text, finding = FAULTS[tool]
    done = lint(name, text)
    assert done.returncode == 1 and finding in done.stdout, done.stdout + done.stderr


@pytest.mark.needs("linters", "ruff", "eslint")
def test_a_new_module_may_import_an_older_one():
    """tsc also objects to the older module, which has no types."""
    done = lint("a.js", 'import {byId} from "../../console/dom.js";\n\nexport const page = () => byId("page") ?? null;\n')
    assert done.returncode == 0 and "no findings in 1 files" in done.stdout, done.stdout + done.stderr


def test_files_are_listed_without_git(tmp_path):
    for name in ("src/a.c", "build/dev/b.c", "tests/__pycache__/c.pyc", ".ci/run", ".cache/d.c", "tools/e.py"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    script = shutil.copy(ROOT / "tools/list_files.sh", tmp_path / "tools")
    assert subprocess.check_output([script], text=True).split() == [".ci/run", "src/a.c", "tools/e.py", "tools/list_files.sh"]


@pytest.mark.slow
def test_clang_tidy_looks_again_only_at_what_a_change_touches(tmp_path):
    """A script in its place notes the files that it is given."""
    (tmp_path / "clang-tidy-22").write_text(f'#!/bin/sh\nfor file; do :; done\n[ "$file" = --version ] || basename "$file" >>{tmp_path}/seen\n')
    (tmp_path / "clang-tidy-22").chmod(0o755)
    with tempfile.TemporaryDirectory(dir=ROOT / "build") as name:
        folder = pathlib.Path(name)

        def seen_after(**files):
            for file, text in files.items():
                (folder / file.replace("_", ".")).write_text(text)
            (tmp_path / "seen").write_text("")
            subprocess.run([ROOT / "tools/lint_new.py", folder / "a.c", folder / "b.c"], env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, check=True)
            return sorted((tmp_path / "seen").read_text().split())
        assert seen_after(a_c='#include "outer.h"\n', outer_h='#include "inner.h"\n', inner_h="", b_c="") == ["a.c", "b.c"]
        assert seen_after() == []
        assert seen_after(inner_h="int changed;\n") == ["a.c"]
