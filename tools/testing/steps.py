"""What there is to run: the steps, the groups of steps, and the three tiers."""
import ctypes
import os
import shlex
from dataclasses import dataclass, replace

CORES = len(os.sched_getaffinity(0))
# Tests with real processes wait much of the time, so more of them run at once than there are cores.
WORKERS = int(os.environ.get("RF_TEST_WORKERS", min(3 * CORES, 12)))
# Under the thread sanitizer, even a cluster that waits takes much of a core.
TSAN_WORKERS = min(WORKERS, 2 * CORES)
# Without protection keys, every test runs policies in helper processes, so the step `helpers` would only repeat a part of `cluster`.
HAS_PROTECTION_KEYS = ctypes.CDLL(None).pkey_alloc(0, 0) > 0
PYTEST = "python3 -m pytest -q -rsfE --durations=10"

# Markers, in the syntax of `pytest -m`.
IN_FULL = "not large and not timing and not s3"
IN_DEFAULT = f"not slow and not needs and {IN_FULL}"
BEYOND_DEFAULT = f"(slow or needs) and {IN_FULL}"
WITHOUT_TOOLS = f"not needs and {IN_FULL}"
FOLDERS = ("abi", "cluster", "fault")
ENGINES = ("storage-lmdb", "storage-memory")
# Threads of libuv's pool end with the process. The thread sanitizer's own memory and its
# allocator spoil a test. The simulator runs in one thread, and takes minutes there.
# Where no second thread runs, there is no data race to find: in the project's own tools, in --help, and in `plugin check` of a policy.
TSAN_LEAVES_OUT = ("--ignore tests/cluster/cli/test_bench.py --ignore tests/cluster/tooling "
                   "-k 'not answers_that_nobody_reads and not test_simulator_ and not named_commands_exist "
                   "and not (test_plugin_author and test_check_ and not hooks) and not (test_index_plugins and (test_check_ or test_against_))'")


@dataclass(frozen=True)
class Step:
    name: str
    command: str  # for bash, in the root of the sources
    builds: tuple[str, ...] = ()  # "PRESET [TARGET...]". The first one is under test: RINGFORT_BIN names it
    tools: tuple[str, ...] = ()  # of tests/tools.txt
    folders: tuple[str, ...] = ()  # of tests/, if it runs pytest on them as they are
    markers: str = ""  # which tests of these folders

    def all_builds(self) -> tuple[str, ...]:
        return self.builds + ("release",) * ("release-build" in self.tools)


def suite(name: str, folders: tuple[str, ...], markers: str, preset: str = "dev", more: str = "", tools: tuple[str, ...] = (),
          workers: int = WORKERS) -> Step:
    """The tests of a file may share a cluster, so one worker runs them all."""
    paths = " ".join(f"tests/{folder}" for folder in folders)
    command = f"{PYTEST} -n {workers} --dist loadfile -m {shlex.quote(markers)} {more} {paths}"
    return Step(name, command, (f"{preset} programs",), tools, folders, markers)


def in_parts(parts: int, name: str, folders: tuple[str, ...], markers: str, preset: str, more: str, tools: tuple[str, ...],
             workers: int = WORKERS) -> list[Step]:
    return [suite(f"{name}-{k}", folders, markers, preset, f"--part {k}/{parts} {more}", tools, workers) for k in range(1, parts + 1)]


def unit(name: str, preset: str) -> Step:
    return Step(name, f"ctest --test-dir build/{preset} --output-on-failure --no-tests=error -j {CORES + 1}", (preset,))


def on_engine(name: str, engine: str, choice: str, preset: str) -> Step:
    return replace(suite(name, ("cluster",), WITHOUT_TOOLS, preset, f"--engine {engine} --choose {choice}"), folders=())


def without_keys(name: str, files: str, preset: str, tools: tuple[str, ...] = ()) -> Step:
    """Tests of plugins as on a processor without protection keys. `files` are in tests/cluster/plugins, without `test_` and `.py`."""
    paths = " ".join(f"tests/cluster/plugins/test_{file}.py" for file in files.split())
    return replace(suite(name, (), IN_FULL, preset, f"--without-keys {paths}", tools), markers="")


def installed(name: str, paths: str, tools: tuple[str, ...]) -> Step:
    return Step(name, f"./dev package && {PYTEST} {paths}", ("release",), ("systems", *tools), ("packages",), IN_FULL)


def soak(name: str, arguments: str, tools: tuple[str, ...] = ()) -> Step:
    return Step(name, f"tools/soak.sh {arguments}", ("release",), tools)


LINTERS = ("clang", "rust", "go", "java", "linters", "ruff", "eslint")
CLUSTER_TOOLS = (*LINTERS, "c++", "chromium", "haproxy", "nginx", "prometheus", "shells", "npm", "schemathesis", "moto", "openapi-python-client",
                 "openapi-typescript", "jq", "sphinx", "gdb", "perf")
IMAGE, CHART, ELSEWHERE = (f"tests/packages/test_{name}.py" for name in ("image", "chart", "elsewhere"))
FAULTY_PLUGINS = "bad_plugins quarantine"
KUBERNETES, AARCH64 = "tests/packages/test_kubernetes.py", "tests/packages/test_aarch64.py"
STRUCTURE = Step("structure", "tools/check_structure.sh", ("quick programs",))
UNIT_QUICK = unit("unit-quick", "quick")
UNIT = unit("unit", "dev")
SIM_FEW = Step("sim-few", "tools/test_sim.sh few", ("quick programs",))
LINT = Step("lint-all", "./dev lint", ("quick programs",), LINTERS)

DEFAULT = [STRUCTURE, UNIT_QUICK, SIM_FEW, suite("processes", FOLDERS, IN_DEFAULT, "quick")]
# Sanitizers make a test more than twice as dear, so `full` gives them only the tests that are most likely to meet a memory fault.
ADDED_BY_FULL = {
    "lint": [Step("lint-quick", "RF_ANALYZER=off ./dev lint", ("quick programs",), LINTERS)],
    "unit": [UNIT],
    "corpora": [Step("corpora", "tools/test_fuzz.sh replay", ("dev fuzzers",))],
    "bad-input": [suite("bad-input", FOLDERS, f"(bad_input or smoke) and {WITHOUT_TOOLS}")],
    "sim-quick": [Step("sim-quick", "tools/test_sim.sh default", ("quick programs",))],
    "sim-commit": [Step("sim-commit", "tools/test_sim.sh commit", ("quick programs",))],
    "slow": in_parts(2, "slow", FOLDERS, BEYOND_DEFAULT, "quick", "", CLUSTER_TOOLS),
    "without-keys": [without_keys("without-keys", FAULTY_PLUGINS, "quick")],
    "samples": [on_engine(f"sample-{engine}", engine, "sample", "quick") for engine in ENGINES],
}
ADDED_BY_RELEASE = {
    "abi": [suite("abi", ("abi",), IN_FULL, tools=("clang", "c++"), workers=0)],
    "cluster": [*in_parts(2, "cluster", ("cluster",), IN_FULL, "dev", "", CLUSTER_TOOLS),
                *(on_engine(f"sanitized-{engine}", engine, "sample", "dev") for engine in ENGINES)],
    "fault": [suite("fault", ("fault",), IN_FULL, tools=("go", "java", "jq"))],
    "sim": [Step("sim", "tools/test_sim.sh full", ("release",))],
    "fuzz": [Step("fuzz", "tools/test_fuzz.sh", ("fuzz fuzzers",), ("clang",))],
    "clang": [Step("clang", "./dev build clang", tools=("clang",)), LINT],
    "s3": [suite("s3", ("cluster",), "s3", tools=("rclone", "moto"), workers=0)],
    "engines": [on_engine(f"on-{engine}", engine, "all", "quick") for engine in ENGINES],
    "helpers": [without_keys("helpers", f"{FAULTY_PLUGINS} plugins plugin_author plugin_languages plugin_reload update_plugins", "dev",
                             ("clang", "c++", "rust"))],
    "large": [suite("large-cluster", ("cluster",), "large", tools=("clang", "c++", "rust")),
              suite("large-fault", ("fault",), "large", tools=("release-build",)),
              Step("large-sim", "tools/test_sim.sh sanitized", ("dev programs", "release"))],
    "tsan": in_parts(4, "tsan", ("cluster",), WITHOUT_TOOLS, "tsan", TSAN_LEAVES_OUT, (), TSAN_WORKERS),
    "packages": [installed("debs", "".join(f"--ignore {file} " for file in (IMAGE, CHART, ELSEWHERE, KUBERNETES, AARCH64)) + "tests/packages",
                           ("npm", "java")),
                 installed("containers", f"{IMAGE} {CHART}", ("podman", "helm", "docker-compose")),
                 Step("kubernetes", f"{PYTEST} {KUBERNETES}", tools=("helm", "etcd", "kubernetes")),
                 Step("elsewhere", f"{PYTEST} {ELSEWHERE}", ("release",), ("systems",))],
    "aarch64": [unit("aarch64-unit", "aarch64"), Step("aarch64-nodes", f"{PYTEST} {AARCH64}", ("quick programs", "aarch64 programs"), ("aarch64",))],
    "timing": [Step("timing", "tools/soak.sh timing", ("release",), (), FOLDERS, "timing")],
    "upgrade": [soak("upgrade-0.4", "upgrade"), soak("clients-0.4", "clients", ("go", "java")), soak("racks-0.4", "racks", ("jq",)),
                soak("old-releases", "releases")],
    "fleet": [soak("fleet", "fleet")],
    "seeds": [soak("seeds", "sim 300")],
    "careless": [soak("careless-0.4", "careless 40")],
    # Short rounds of the other campaigns, so that their scripts keep working.
    "campaigns": [soak("kills", "kill 20"), soak("freezes", "freeze 10"), soak("bad-plugins", "plugins 200"), soak("growth", "grow 6"),
                  soak("changes", "changes 1")],
}
FULL = DEFAULT + [step for steps in ADDED_BY_FULL.values() for step in steps]
# Each other step of `full` has one here that runs the same tests and more.
RELEASE = [*DEFAULT, UNIT] + [step for steps in ADDED_BY_RELEASE.values() for step in steps]
CHECK = [LINT, UNIT_QUICK, SIM_FEW, suite("smoke", FOLDERS, f"smoke and {IN_DEFAULT}", "quick")]

GROUPS = {**{step.name: [step] for step in FULL + RELEASE + CHECK}, **ADDED_BY_FULL, **ADDED_BY_RELEASE,
          "sanitized": [UNIT, *(step for group in ("abi", "cluster", "fault") for step in ADDED_BY_RELEASE[group])],
          "default": DEFAULT, "full": FULL, "check": CHECK,
          "release": [step for step in RELEASE if HAS_PROTECTION_KEYS or step not in ADDED_BY_RELEASE["helpers"]]}
