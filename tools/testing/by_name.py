"""Finds tests by their file or name, and makes the steps that run them."""
import ast
import pathlib
import re
import shlex

from steps import PYTEST, Step


def cases_in(file: pathlib.Path) -> list[str]:
    """The test functions. Those in C are known by their signature, since some files list them through macros of their own."""
    return re.findall(r"^static void (\w+)\(void \*\*\w+\)" if file.suffix == ".c" else r"^def (test_\w+)\(", file.read_text(), re.M)


def find(word: str) -> list[str]:
    """FILE or FILE::CASE for each test that the word means."""
    if pathlib.Path(word.partition("::")[0]).is_file():
        return [word]
    if not re.fullmatch(r"\w+", word):
        return []
    tests = pathlib.Path("tests")
    files = sorted([*tests.glob("*/test_*.py"), *tests.glob("unit/**/test_*.c")])
    return [str(file) for file in files if file.stem == word] + [f"{file}::{word}" for file in files if word in cases_in(file)]


def tools_of(file: pathlib.Path, function: str) -> tuple[str, ...]:
    """What the markers `needs` name in the file, but for those of other tests. It is read, not imported: that may need the tools."""
    def is_other_test(statement: ast.stmt) -> bool:
        return isinstance(statement, ast.FunctionDef) and statement.name.startswith("test_") and function not in ("", statement.name)

    calls = [one for statement in ast.parse(file.read_text()).body if not is_other_test(statement) for one in ast.walk(statement)
             if isinstance(one, ast.Call) and ast.unparse(one.func) == "pytest.mark.needs"]
    return tuple(dict.fromkeys(ast.literal_eval(name) for call in calls for name in call.args))


def step_of(test: str, preset: str, engine: str | None) -> Step:
    """Raises LookupError if the file has no such test."""
    path, _, case = test.partition("::")
    file, function = pathlib.Path(path), case.partition("[")[0]
    if file.suffix not in (".c", ".py") or not re.search(rf"\b{re.escape(function)}\b", file.read_text()):
        raise LookupError(f"{file} has no test {function}".rstrip())
    if file.suffix == ".c":
        return Step(test, f"RF_TEST={shlex.quote(case)} ctest --test-dir build/{preset} --output-on-failure --no-tests=error -R '^{file.stem}$'",
                    (f"{preset} programs {file.stem}",))
    # A single test runs whatever its tier.
    command = " ".join([PYTEST, *(["-m ''"] if case else []), *([f"--engine {engine}"] if engine else []), shlex.quote(test)])
    if file.parent.name == "packages":
        return Step(test, f"./dev package && {command}", ("release",), ("systems", *tools_of(file, function)))
    return Step(test, command, (f"{preset} programs",), tools_of(file, function))
