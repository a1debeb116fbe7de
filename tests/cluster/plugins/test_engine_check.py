"""`ringfort plugin check` accepts right storage engines, however they write, and names the rule that a faulty one breaks."""
import json
import os
import pathlib
import re
import signal
import subprocess

import pytest
from harness.cluster import BIN

ROOT = pathlib.Path(__file__).parents[3]
LIB = BIN.parent / "lib/ringfort"
LOG = LIB / "test-plugins/storage-log.so"
STYLES = ["fdatasync", "dsync", "stdio", "mmap", "rename", "thread", "syncfs"]
POWER_CUTS = 4  # the number of that property in the file of a case
WITHOUT_SECCOMP = """#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(int argc, char **argv)
{
    struct sock_filter code[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_seccomp, 0, 1),
                                 BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | ENOSYS), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &(struct sock_fprog){4, code});
    return execv(argv[1], argv + 1);
}
"""

# The options of a faulty engine, enough cases to find it, the property that fails, the rule, and a part of the report.
FAULTY = [
    ("ignores-erase", 1, "reads give", "E2", "has erased it"),
    ("evicts", 1, "reads give", "E3", "gives no entry for the key"),
    ("only-forward", 1, "reads give", "E7", "out of order"),
    ("skips-bound", 1, "reads give", "E7", "A reverse scan"),
    ("ignores-sink", 1, "reads give", "E7", "after the sink has declined.\nThis"),
    ("outside", 1, "its directory", "E5", "keeps a file outside its directory"),
    ("two-commits", 2, "kills", "E1", "After the kill, a part of batch"),
    ("keeps-torn-tail --seed 11", 3, "kills", "E1", "is missing"),  # the fourth case kills with a timer, and a replay may not repeat that
    ("no-sync", 1, "power cuts", "E1", "Not synced: the last changes of 'logs/log'"),
    ("no-dir-sync", 1, "power cuts", "E1", "Not synced: the name of 'logs/log'"),
    ("no-parent-sync", 1, "power cuts", "E1", "Not synced: the name of 'logs',"),
    ("no-fflush style=stdio", 1, "power cuts", "E1", "After the power cut, batch 1 is missing"),
    ("short-msync style=mmap", 4, "power cuts", "E1", "is missing"),
    ("renames-first style=rename", 1, "power cuts", "E1", "is missing with all later ones"),
    ("hides-sync-error", 1, "power cuts", "E1", "fdatasync fails"),
    ("hides-full-disk", 1, "full disk", "E1", "No space left on device"),
    ("applies-refused", 1, "full disk", "E1", "After RF_NO_SPACE"),
    ("hides-read-error", 1, "the disk fails", "E6", "pread fails"),
    ("forgets-rows", 1, "whole store", "E2", "other rows than that on the LSM tree"),
]


@pytest.fixture
def check(tmp_path):
    """Runs the check in an empty folder, and sees that it leaves nothing but the case that has failed."""
    def run(plugin, *words, code, before=()):
        done = subprocess.run([*before, BIN / "ringfort", "plugin", "check", plugin, *map(str, words)], cwd=tmp_path, text=True,
                              env={**os.environ, "TMPDIR": str(tmp_path)}, capture_output=True, timeout=1200, check=False)
        assert code in (None, done.returncode), done.stdout + done.stderr
        assert not [path for path in tmp_path.iterdir() if path.suffix != ".case"]
        return done.stdout + done.stderr
    return run


def power_cuts(check, folder, n, *options):
    """The reports of some cases of power cuts, without the other properties."""
    for seed in range(n):
        (folder / "cut.case").write_text(f"ringfort case 1 storage-log {POWER_CUTS} 3\n6 0 {seed}\n")
        yield check(LOG, *options, "--replay", "cut.case", code=None)


@pytest.mark.slow
@pytest.mark.parametrize("fault, cases, failed, rule, sentence", FAULTY, ids=[row[0].split()[0] for row in FAULTY])
def test_faulty_engine(fault, cases, failed, rule, sentence, check):
    """The report names the rule, and the saved case gives the same report."""
    options = f"fault={fault}".split()
    for words in (["--cases", cases], ["--replay", "storage-log.case"]):
        report = check(LOG, *options, *words, code=1)
        assert re.search(f"^FAILED .*{failed}", report, re.M) and sentence in report and f"This breaks rule {rule}, " in report, report


def test_race(check):
    """Readers meet an engine that is empty for a moment during each write."""
    report = check(LOG, "fault=empty-meanwhile", "--cases", 10, code=1)
    assert "concurrent with the `write` of batch" in report and "This breaks rule E4, " in report, report


def test_torn_pages(check, tmp_path):
    """A power cut keeps some pages that were not synced, so a record in a mapped file needs a checksum."""
    report = next(report for report in power_cuts(check, tmp_path, 40, "style=mmap", "fault=no-checksum") if "FAILED" in report)
    assert "may have reached the disk" in report and "This breaks rule E1, " in report, report


@pytest.mark.parametrize("fault, sentence", [
    ("crashes", "The engine crashed in `write` (signal 11"),
    ("exits", "The engine ended the process in `write` (exit code 0)"),
    pytest.param("hangs", "The engine hangs in `write`", marks=pytest.mark.slow),
    ("aborts-in-check", "The engine crashed in its constructors or `check` (signal 6"),
    ("few-entries", "`write` has returned RF_FAILED where it should succeed: too ?[1mmany")], ids=lambda text: text.split()[0])
def test_engine_that_gives_no_answer(fault, sentence, check):
    said = check(LOG, f"fault={fault}", "--cases", 1, code=1)
    assert sentence in said and (" at storage_log.c:" in said) == ("crashed" in sentence), "a crash comes with its stack"


def test_interrupted(tmp_path):
    """Neither files nor the engine's process outlast the command."""
    with subprocess.Popen([BIN / "ringfort", "plugin", "check", LOG, "fault=hangs"], cwd=tmp_path, text=True, stderr=subprocess.PIPE,
                          env={**os.environ, "TMPDIR": str(tmp_path)}) as command:
        child = int(command.stderr.readline().removeprefix("hanging in "))
        assert list(tmp_path.iterdir())
        command.terminate()
        assert command.wait(timeout=60) == -signal.SIGTERM
    assert not list(tmp_path.iterdir()) and not os.path.exists(f"/proc/{child}")


@pytest.mark.slow
@pytest.mark.parametrize("style", STYLES)
def test_every_way_to_sync_is_seen(style, check, tmp_path):
    for report in power_cuts(check, tmp_path, 4, f"style={style}"):
        assert report.startswith("ok        batches survive power cuts") and report.count("The power fails") == 3, report


@pytest.mark.scenario
def test_lmdb_passes_without_privileges(check):
    before = ["setpriv", "--bounding-set=-all,+dac_override", "--inh-caps=-all"] if os.geteuid() == 0 else []
    report = check(LIB / "plugins/storage-lmdb.so", "--cases", 7, code=0, before=before)
    assert len(re.findall("^ok  ", report, re.M)) == 10, report
    assert sum(map(int, re.findall(r"\d+", re.search("^overwritten sectors: .*", report, re.M)[0]))) == 7


def test_memory_passes_when_full(check):
    """A volatile engine skips the parts about disks. This one takes all batches although it is full."""
    result = json.loads(check(LIB / "plugins/storage-memory.so", "max_size=1MiB", "--cases", 7, "-o", "json", code=0))
    assert result["passed"] and result["report"].count("ok  ") == result["report"].count("(the engine is volatile)") == 5


def test_without_interception(check, tmp_path_factory):
    """Where seccomp is missing, the other parts run, and the engine does not pass."""
    program = tmp_path_factory.mktemp("launcher") / "without-seccomp"
    subprocess.run(["gcc", "-xc", "-", "-o", program], input=WITHOUT_SECCOMP, text=True, check=True)
    report = check(LOG, "--cases", 1, code=1, before=[program])
    assert report.count("(not possible on this system)") == 3 and report.count("ok  ") == 7 and "the check is incomplete" in report, report


def test_options_and_seeds(check):
    assert "did you mean 'style'" in check(LOG, "styl=mmap", code=2)
    assert "rejects its options: as it was told" in check(LOG, "fault=refuses", code=2)
    assert "is not a test case for storage-log" in check(LOG, "--replay", "missing.case", code=1)
    assert "set TMPDIR" in check(LOG, code=1, before=["env", "TMPDIR=missing"])
    first, again, other = (check(LOG, "fault=evicts", "--seed", seed, code=1) for seed in (5, 5, 6))
    assert first == again != other


def test_report_in_the_manual(check):
    shown = re.search(r"^FAILED.*?(?=^```)", (ROOT / "docs/plugins/storage.md").read_text(), re.S | re.M)[0]
    assert shown in check(LOG, "fault=no-dir-sync", "--cases", 1, code=1)


@pytest.mark.large
@pytest.mark.parametrize("plugin, options", [(LIB / "plugins/storage-lmdb.so", []), (LIB / "plugins/storage-memory.so", []),
                                             *((LOG, [f"style={style}"]) for style in STYLES)], ids=["lmdb", "memory", *STYLES])
def test_whole_check(plugin, options, check):
    assert "ok        takes the largest batch" in check(plugin, *options, "--seed", 2, code=0)
