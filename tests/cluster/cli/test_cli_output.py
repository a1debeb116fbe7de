"""What commands print for programs (-o json) and for terminals (progress bars)."""
import json
import os
import pathlib
import pty
import re
import shlex
import subprocess

import pytest
from harness.cluster import BIN, Cluster

ROOT = pathlib.Path(__file__).parents[3]
PLUGINS = BIN.parent / "lib/ringfort/plugins"


@pytest.fixture(scope="module")
def site():
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def env(site, tmp_path):
    return {"RINGFORT_URL": site.nodes[0].url, "RINGFORT_CA": str(site.dir / "ca.crt"), "RINGFORT_TOKEN": site.token,
            "RINGFORT_DEV_DIR": str(site.dir), "HOME": str(tmp_path)}


@pytest.mark.slow
def test_every_command_prints_one_json_value(site, env, tmp_path):
    """Also when it fails, and when it has nothing else to say."""
    (tmp_path / "t.yaml").write_text("version: 1\ntable: t\nindexes: {i: /n}\n")
    (tmp_path / "t2.yaml").write_text("version: 1\ntable: t\nmax_ttl: 1d\n")
    data = site.nodes[0].dir / "data"
    good = f"""version; init c n1=a; cert node n2=b --dir c; cert client app --dir c; cert renew --dir c; cert revoke app --dir c; cert ls --dir c
        cert rotate-ca start --dir c; cert status
        profile save p; profile ls; profile show; profile use p; config check c/n1/ringfort.yaml; config explain limits; config defaults; config show
        config reload; table apply t.yaml; table apply t.yaml; table diff t.yaml; table diff t2.yaml; table ls; table show t; put k v --table t
        import --table t; get k --table t; ls --table t; query i --table t; table indexes t
        watch k --table t --limit 1; export --table t; table stats t; role set r t --allow read; role ls
        token create a --role r; token rotate a; token ls; token revoke a; role rm r; token activate --all
        status; health; slow; hints; ring; ring locate k; ring plan; log level info; clock accept
        flush; compaction start; compaction ls; repair pause; repair resume; repair start; repair status; repair history; snapshot create t --name s
        snapshot ls; storage verify {data}/snapshots/s; storage restore {data}/snapshots/s --data-dir restored; storage dump restored/identity; snapshot rm s
        backup create --to b; backup log --to b; backup ls --from b; backup verify --from b
        backup restore --from b --table t --as u; backup prune --from b --keep 1d
        incr n --table t; patch n [] --table t; touch n --ttl 1h --table t
        del k --table t; table drop t; plugin ls; plugin reload conflict-lww; plugin new conflict mine; plugin info '{PLUGINS}/compaction-stl.so'
        plugin check '{PLUGINS}/conflict-siblings.so' --cases 5; dev env; dev cert role app; dev add; cluster status; cluster leave n4; cluster plan
        cluster cancel; cluster can-stop n4; bench --fill --keys 10 --connections 2; dev remove n4; dev stop n3; dev start n3; dev kill n3; dev start n3
        dev cut main; dev heal"""
    bad = """changes --table none; dev cut none; cluster remove --region none
        init c n1=a; cert ls; get none; get; table apply none.yaml; table show none; config check none.yaml; storage verify none; plugin info none.so
        role activate none
        plugin check none.so; plugin enable none; compaction cancel 99; cluster join n9; cluster remove n9; cluster replace n9; cluster commit
        backup create; backup log; backup ls --from none; backup verify --from b --name none; backup restore --from b --table u; backup prune --from b
        cluster recover n9; snapshot rm a/b; dev up; dev; dev replace n9; dev down --dir none; drain --url https://127.0.0.1:1; events --url https://127.0.0.1:1"""
    tried = []
    for lines, succeeds in ((good, True), (bad, False)):
        for line in re.split(r"[;\n] *", lines):
            done = subprocess.run([BIN / "ringfort", *shlex.split(line), "-o", "json"], env=env, cwd=tmp_path, text=True, capture_output=True,
                                  input='{"key":"k","value":"dg=="}\n', timeout=300, check=False)
            assert (done.returncode == 0) == succeeds or line == "health", (line, done.stderr)
            try:
                value = json.loads(done.stdout)
            except ValueError:
                pytest.fail(f"{line}: {done.stdout}")
            assert succeeds or value.get("detail") or value.get("problems") or value.get("complete") is False, (line, value)
            tried.append(line)
    commands = [key.replace("_", " ") for key in re.findall(r"(?m)^COMMAND\(.*, (\w+)\)", (ROOT / "src/cli/commands.def").read_text())]
    assert [name for name in commands if not any(f"{line} ".replace("-", " ").startswith(f"{name} ") for line in tried)] == ["sim", "completion"]


def on_terminal(env, *words):
    ours, theirs = pty.openpty()
    with subprocess.Popen([BIN / "ringfort", *words], env=env, stdout=theirs, stderr=theirs) as process, open(ours, "rb", buffering=0) as terminal:
        os.close(theirs)
        shown = b""
        try:
            while True:
                shown += terminal.read(4096)
        except OSError:  # the command has closed its side
            pass
    assert process.returncode == 0, shown
    return shown.decode()


def test_progress_bars(site, env, tmp_path):
    """A bar is erased before other output, and only a terminal gets one."""
    bar = r"\r\x1b\[K\[[= ]{30}\] +\d+ % [^\r\n]*\r\x1b\[K"
    assert site.nodes[0].put("k", "v").ok
    on_terminal(env, "snapshot", "create", "default", "--name", "bars")
    snapshot = site.nodes[0].dir / "data/snapshots/bars"
    (tmp_path / "items").write_text('{"key":"k","value":"dg=="}\n')
    for words in (("import", tmp_path / "items"), ("repair", "start", "--full"), ("compaction", "start"), ("storage", "verify", snapshot),
                  ("backup", "create", "--to", tmp_path), ("backup", "verify", "--from", tmp_path),
                  ("backup", "restore", "--from", tmp_path, "--table", "default", "--as", "bars"), ("dev", "add")):
        shown = on_terminal(env, *words)
        assert re.search(bar, shown), (words, shown)
    assert "\x1b" not in on_terminal({**env, "TERM": "dumb"}, "storage", "verify", snapshot)
    assert site.cli("storage", "verify", str(snapshot)).stderr == ""
