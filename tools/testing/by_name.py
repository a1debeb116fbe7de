"""Finds tests by their subject, folder, file or name, and makes the steps that run them."""
import ast
import pathlib
import re
import shlex

from steps import FOLDERS, IN_FULL, PYTEST, WORKERS, Step

CLUSTER = pathlib.Path("tests/cluster")
# Only tests of the tier `release` need these, and a folder runs without those tests.
RELEASE_TOOLS = ("release-build", "rclone")


def cases_in(file: pathlib.Path) -> list[str]:
    """The test functions. Those in C are known by their signature, since some files list them through macros of their own."""
    return re.findall(r"^static void (\w+)\(void \*\*\w+\)" if file.suffix == ".c" else r"^def (test_\w+)\(", file.read_text(), re.M)


def subjects() -> list[str]:
    return sorted({file.parent.name for file in CLUSTER.glob("*/test_*.py")})


def find(word: str) -> list[str]:
    """FOLDER, FILE or FILE::CASE for each test that the word means."""
    folder = CLUSTER / word if word in subjects() else pathlib.Path(word)
    if any(folder.resolve().is_relative_to(pathlib.Path("tests", name).resolve()) for name in FOLDERS) and any(folder.glob("**/test_*.py")):
        return [str(folder)]
    if pathlib.Path(word.partition("::")[0]).is_file():
        return [word]
    if not re.fullmatch(r"\w+", word):
        return []
    tests = pathlib.Path("tests")
    files = sorted([*tests.glob("*/test_*.py"), *CLUSTER.glob("*/test_*.py"), *tests.glob("unit/**/test_*.c")])
    return [str(file) for file in files if file.stem == word] + [f"{file}::{word}" for file in files if word in cases_in(file)]


def tools_of(file: pathlib.Path, function: str) -> tuple[str, ...]:
    """What the markers `needs` name in the file, but for those of other tests. It is read, not imported: that may need the tools."""
    def is_other_test(statement: ast.stmt) -> bool:
        return isinstance(statement, ast.FunctionDef) and statement.name.startswith("test_") and function not in ("", statement.name)

    calls = [one for statement in ast.parse(file.read_text()).body if not is_other_test(statement) for one in ast.walk(statement)
             if isinstance(one, ast.Call) and ast.unparse(one.func) == "pytest.mark.needs"]
    return tuple(dict.fromkeys(ast.literal_eval(name) for call in calls for name in call.args))


def step_of_folder(folder: pathlib.Path, preset: str, engine: str | None) -> Step:
    """Runs the folder's tests of the tiers `default` and `full`, several files at a time."""
    files = sorted(folder.glob("**/test_*.py"))
    tools = dict.fromkeys(name for file in files for name in tools_of(file, "") if name not in RELEASE_TOOLS)
    options = ["-n", str(min(WORKERS, len(files))), "--dist", "loadfile", "-m", IN_FULL, *(["--engine", engine] if engine else [])]
    return Step(str(folder), f"{PYTEST} {shlex.join([*options, str(folder)])}", (f"{preset} programs",), tuple(tools))


def step_of(test: str, preset: str, engine: str | None) -> Step:
    """Raises LookupError if the file has no such test."""
    if pathlib.Path(test).is_dir():
        return step_of_folder(pathlib.Path(test), preset, engine)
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
