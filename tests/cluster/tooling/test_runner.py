"""`./dev test` itself, in a small project that has the runner and the harness, and tests and steps of its own."""
import os
import pathlib
import re
import shutil
import signal
import subprocess

import pytest
from harness.cluster import BIN, ROOT, until
from harness.preload import preloaded

RUNNER = ["python3", "tools/testing/main.py"]


class Project:
    def __init__(self, path):
        self.path = path
        for name in ("tools/testing", "tests/harness"):
            shutil.copytree(ROOT / name, path / name)
        for name in ("tools/list_files.sh", "tools/soak.sh", "tests/tools.txt", "tests/tsan.supp", "tests/pytest.ini", "tests/conftest.py"):
            shutil.copy(ROOT / name, path / name)
        self.write("tests/times.txt", "")
        self.write("dev", '#!/bin/sh\necho "$@" >>build/asked\n').chmod(0o755)  # it installs and builds nothing
        (path / "build/quick").mkdir(parents=True)
        (path / "build/quick/bin").symlink_to(BIN)
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")} | {"TMPDIR": str(path / "build")}

    def write(self, name, text):
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text)
        return self.path / name

    def amend(self, module, line):
        with open(self.path / f"tools/testing/{module}.py", "a") as file:
            print(line, file=file)

    def run(self, *words, code=0):
        done = subprocess.run([*RUNNER, *words], cwd=self.path, env=self.env, text=True, capture_output=True, timeout=300, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def noted(self, name):
        """The lines that were appended to a file in build/ since the last call."""
        path = self.path / "build" / name
        lines = path.read_text().splitlines() if path.exists() else []
        path.unlink(missing_ok=True)
        return lines


@pytest.fixture
def project(tmp_path):
    return Project(tmp_path)


@pytest.mark.slow
def test_a_release_goes_on_until_the_sources_change(project):
    project.amend("steps", 'GROUPS["release"] = [Step("one", "echo one >>build/ran"), '
                           'Step("two", "echo two >>build/ran; [ -e build/go ] || sleep 600"), Step("three", "echo three >>build/ran; [ -e build/mended ]")]')
    ran = project.path / "build/ran"
    with subprocess.Popen([*RUNNER, "release"], cwd=project.path, env=project.env, text=True, stdout=subprocess.PIPE) as first:
        until(lambda: ran.exists() and "two" in ran.read_text(), "the second step runs")
        first.send_signal(signal.SIGTERM)
        assert re.search(r"ok +one .*\nnot run +two .*\nnot run +three ", first.communicate(timeout=120)[0]) and first.returncode == 130
    assert project.noted("ran") == ["one", "two"]
    project.write("build/go", "")
    assert re.search(r"ok +one .*\(earlier\)\nok +two .*\nFAILED +three .*again: ./dev test three\n.*\n2 passed, 1 failed\n", project.run("release", code=1))
    assert project.noted("ran") == ["two", "three"]
    project.write("build/mended", "")
    assert project.run("release").endswith("\n3 passed, 0 failed\n") and project.noted("ran") == ["three"]
    project.write("src/new.c", "")
    project.run("release")
    assert project.noted("ran") == ["one", "two", "three"]


@pytest.mark.slow
def test_a_step_has_a_time_limit(project):
    project.amend("steps", 'GROUPS["default"] = [Step("endless", "sleep 600"), Step("next", "true")]')
    project.amend("runner", "LIMIT_S = 6")
    assert re.search(r"FAILED +endless .*not ended after.*\nok +next", project.run(code=1))


@pytest.mark.slow
def test_a_release_leaves_nothing_out(project):
    project.write("tests/tools.txt", "hammer | no-such-hammer | | borrow one\n")
    project.write("tests/cluster/test_a.py", 'import pytest\ndef test_a():\n    pytest.skip("needs root")\n')
    project.amend("steps", 'GROUPS["default"] = [Step("skips", f"{PYTEST} tests/cluster")]\n'
                           'GROUPS["release"] = [*GROUPS["default"], Step("nails", "true", tools=("hammer",))]')
    assert "needs root" in project.run()
    assert re.search(r"FAILED +skips .*\nFAILED +nails .*hammer is missing: borrow one", project.run("release", code=1))


@pytest.mark.slow
@pytest.mark.parametrize("key", [1, -1])
def test_a_release_repeats_tests_without_keys_only_if_the_machine_has_keys(project, key):
    with preloaded(project.path, f"int pkey_alloc(unsigned flags, unsigned rights) {{ return {key}; }}"):
        project.env["LD_PRELOAD"] = os.environ["LD_PRELOAD"]
    assert ("\nhelpers: " in project.run("--list", "release")) == (key > 0)
    assert project.run("--list", "helpers").startswith("helpers: ")


@pytest.mark.slow
def test_a_tool_that_is_too_old(project):
    """Versions are compared as numbers: Python 3.11 is later than 3.9, and earlier than 3.100."""
    project.write("tests/tools.txt", "hammer | python3 3.9 | | borrow one\nsaw | python3 3.100 | | buy a new one\n")
    project.amend("steps", 'GROUPS["default"] = [Step("nails", "true", tools=("hammer",)), Step("planks", "true", tools=("saw",))]')
    assert re.search(r"ok +nails .*\nFAILED +planks .*saw is too old .*Python 3.*: buy a new one", project.run(code=1))


@pytest.mark.slow
def test_a_name_installs_only_its_own_tools(project):
    project.write("tests/tools.txt", "hammer | sh | hammer |\nsaw | sh | saw |\n")
    project.write("tests/cluster/test_a.py", "import pytest\n" + "".join(
        f'@pytest.mark.needs("{tool}")\ndef test_{tool}():\n    pass\n' for tool in ("hammer", "saw")))
    assert "1 passed" in project.run("test_saw")
    assert project.noted("asked") == ["deps saw", "build quick programs"]
    assert "no tier, group, subject, file or test 'test_drill'" in project.run("test_drill", code=64)


@pytest.mark.slow
def test_a_subject_runs_its_folder(project):
    project.write("tests/tools.txt", "hammer | sh | hammer |\nsaw | sh | saw |\n")
    for subject, tool in (("nails", "hammer"), ("planks", "saw")):
        project.write(f"tests/cluster/{subject}/test_{tool}.py", f'import pytest\n@pytest.mark.needs("{tool}")\ndef test_it():\n    pass\n'
                      '@pytest.mark.needs("release-build")\ndef test_optimized():\n    assert False\n')
    assert re.search(r"ok +tests/cluster/planks .* 1 passed", project.run("planks"))
    assert project.noted("asked") == ["deps saw", "build quick programs"]
    assert project.run("--list", "tests/cluster/planks/") == project.run("--list", "planks")
    assert project.run("--list", "test_saw").startswith("tests/cluster/planks/test_saw.py: ")


def test_unit_cases_are_found_also_behind_a_macro(project):
    project.write("tests/unit/test_b.c", "static void old_case(void **state) {}\nstatic void new_case(void **state) {}\n"
                  "#define TEST(name) cmocka_unit_test(name)\nconst struct CMUnitTest tests[] = {TEST(old_case), TEST(new_case)};\n")
    assert "RF_TEST=new_case" in project.run("--list", "new_case")


@pytest.mark.slow
def test_tests_without_a_tier_are_named(project):
    for name in ("cluster/check_b.py", "elsewhere/test_c.py"):
        project.write(f"tests/{name}", "def test_it():\n    pass\n")
    project.write("tests/abi/test_d.py", "import pytest\n@pytest.mark.large\ndef test_it():\n    from test_e import more\n")
    project.write("tests/unit/wal_test.c", "int main(void) { return cmocka_run_group_tests(tests, NULL, NULL); }\n")
    said = project.run("tiers", code=1)
    for name in ("cluster/check_b.py", "elsewhere/test_c.py", "abi/test_d.py::test_it", "unit/wal_test.c"):
        assert f"tests/{name} belongs to no tier" in said
    assert "tests/abi/test_d.py imports test_e" in said


@pytest.mark.slow
def test_a_test_that_leaves_full_or_the_sanitizers_is_named(project):
    """One that needs the optimized build belongs to `release` alone."""
    project.write("tests/cluster/test_a.py", "import pytest\n@pytest.mark.slow\ndef test_slow():\n    pass\n"
                  '@pytest.mark.needs("release-build")\ndef test_optimized():\n    pass\n')
    project.run("tiers")
    project.amend("steps", 'FULL = DEFAULT\nRELEASE = [step for step in RELEASE if not step.name.startswith("cluster")]')
    assert project.run("tiers", code=1).splitlines() == ["tests/cluster/test_a.py::test_slow is in no step of full",
                                                         "tests/cluster/test_a.py::test_slow is in no step of release that has sanitizers"]


@pytest.mark.slow
@pytest.mark.parametrize("tier", ["default", "full", "release"])
def test_the_times_of_a_tier_are_recorded_and_have_a_budget(project, tier):
    """Only the record has to keep the budget, and no run. A later build with nothing to do does not replace the first one's time."""
    project.write("tests/cluster/test_a.py", "import pytest\n@pytest.mark.slow\ndef test_a():\n    pass\n")
    project.write("dev", "#!/bin/sh\n[ -e build/built ] || sleep 2\ntouch build/built\n")
    project.amend("steps", f'ONE = Step("one", "sleep 1", ("quick",))\n{tier.upper()}.append(ONE)\nRELEASE.append(ONE)\nGROUPS["default"] = [ONE]')
    project.amend("times", f'BUDGETS_S["{tier}"] = 2')
    assert "for the build quick" in project.run() and project.run() and project.run("tiers")
    assert "not measured: structure" in project.run("times", code=1)
    recorded = {name: int(seconds) for name, seconds in re.findall(r"(?m)^(\w\S*) +(\d+)$", (project.path / "tests/times.txt").read_text())}
    assert recorded.keys() == {"one", "build/quick"} and recorded["one"] >= 1 and recorded["build/quick"] >= 2
    assert re.fullmatch(rf"`{tier}` takes .* and may take 0:02: .*\n", project.run("tiers", code=1))


@pytest.mark.slow
def test_new_times_are_merged_and_stale_or_missing_ones_are_named(project):
    """The build `quick` exists already, so the time that this run needs for it must not replace that of a whole build."""
    project.write("tests/cluster/test_a.py", "def test_a():\n    pass\n")
    project.write("build/quick/build.ninja", "")
    project.amend("steps", 'RELEASE += [Step(name, "true", ("quick",)) for name in ("again", "earlier", "never")]\nGROUPS["default"] = RELEASE[-3:-2]')
    record = project.write("tests/times.txt", "build/quick 100\nagain 900\nearlier 4000\ngone 5\n")
    assert "tests/times.txt has gone, which is no step" in project.run("tiers", code=1)
    project.run()
    said = project.run("times")
    assert "kept from earlier measurements: build/quick, earlier\nremoved: gone\n" in said
    assert re.search(r"release takes at least 1:\d\d:\d\d, .*not measured: .*, never\n", said)
    recorded = {name: int(seconds) for name, seconds in re.findall(r"(?m)^(\w\S*) +(\d+)$", record.read_text())}
    assert recorded.pop("again") < 900 and recorded == {"build/quick": 100, "earlier": 4000}


@pytest.mark.slow
def test_parts_have_equal_work_and_begin_with_their_longest_files(project):
    """The file with a scenario outweighs all others together, so it gets a part of its own."""
    for name, marker in (("a", "smoke"), ("b", "slow"), ("c", "scenario"), ("d", "smoke")):
        project.write(f"tests/cluster/test_{name}.py", f"import pytest\n@pytest.mark.{marker}\ndef test_it():\n    pass\n")

    def files_of(part):
        command = ["python3", "-m", "pytest", "--collect-only", "-q", "--part", part, "tests/cluster"]
        return re.findall(r"test_(\w)\.py::", subprocess.check_output(command, cwd=project.path, env=project.env, text=True))
    assert [files_of("1/2"), files_of("2/2")] == [["c"], ["b", "a", "d"]]


@pytest.mark.scenario
def test_a_failure_keeps_its_files_and_tells_how_to_repeat_it(project):
    project.write("tests/cluster/test_a.py", "from harness.edge import one_node\ndef test_passes():\n    one_node().close()\n"
                  "def test_fails(tmp_path):\n    (tmp_path / 'evidence').touch()\n    one_node().close()\n    assert False\n")
    said = project.run("tests/cluster/test_a.py", code=1)
    kept = list(project.path.glob("build/ringfort-test-*"))
    assert [str(one) for one in kept] == re.findall(r"The files are kept in (.*)", said) and len(kept) == 1
    assert (kept[0] / "cluster/n1/log").read_text().splitlines()[-1] in said
    assert pathlib.Path(re.search(r"Its tmp_path is kept in (.*)", said)[1], "evidence").exists()
    assert re.search(r"Repeat it with: ./dev test (--build \w+ )?tests/cluster/test_a.py::test_fails\n", said)
