"""The command line in daily use: ls, watch, profiles, questions before data is destroyed, proxies, help and completion."""
import contextlib
import json
import os
import pty
import re
import select
import shlex
import signal
import socket
import subprocess
import threading
import time

import pytest
from harness.cluster import BIN, Cluster, until


@pytest.fixture(scope="module")
def site():
    cluster = Cluster(nodes=4)
    yield cluster
    cluster.close()


@pytest.fixture
def env(site, tmp_path):
    return {"RINGFORT_URL": ",".join(node.url for node in site.nodes), "RINGFORT_CA": str(site.dir / "ca.crt"), "RINGFORT_TOKEN": site.token,
            "HOME": str(tmp_path)}


def run(env, *words, code=0, **more):
    done = subprocess.run([BIN / "ringfort", *words], env=env, text=True, capture_output=True, timeout=120, check=False, **more)
    assert done.returncode == code, (words, done.stderr)
    return done


def apply(env, tmp_path, name, more=""):
    (tmp_path / "table.yaml").write_text(f"version: 1\ntable: {name}\n{more}")
    run(env, "table", "apply", tmp_path / "table.yaml")


def test_table_files_from_pipes(env):
    assert "made" in run(env, "table", "apply", "-", input="version: 1\ntable: piped\n").stdout
    script = f"'{BIN}/ringfort' table apply <(printf 'version: 1\\ntable: piped\\n')"
    assert "unchanged" in subprocess.check_output(["/bin/bash", "-c", script], env=env, text=True)


def test_a_wrong_value_names_what_is_expected(env):
    assert "a number from 1 to 8" in run(env, "put", "k", "v", "--w", "9", code=64).stderr
    assert "whole seconds" in run(env, "put", "k", "v", "--ttl", "1.5s", code=64).stderr


def test_ls(site, env, tmp_path):
    apply(env, tmp_path, "many")
    keys = {f"user:{i}" for i in range(1100)}
    run(env, "import", "--table", "many", input="".join(json.dumps({"key": key, "value": "dg=="}) + "\n" for key in keys))
    run(env, "put", "--table", "many", b"odd\n\x1b\xff", "a\tb")
    listed = run(env, "ls", "--table", "many", "--prefix", "user:")
    assert sorted(listed.stdout.splitlines()) == sorted(keys) and listed.stderr == ""
    assert run(env, "ls", "--table", "many", "--prefix", "odd", "--values").stdout == "odd\\u000a\\u001b\\xff\ta\\u0009b\n"
    whole = json.loads(run(env, "ls", "--table", "many", "-o", "json").stdout)
    assert len(whole["items"]) == 1101 and whole["complete"]
    part = json.loads(run(env, "ls", "--table", "many", "--limit", "3", "-o", "json").stdout)
    assert len(part["items"]) == 3 and not part["complete"]
    assert json.loads(run(env, "ls", "--table", "mnay", "-o", "json", code=2).stdout)["code"] == "RF-TABLE-NOT-FOUND"
    run({**env, "RINGFORT_URL": "https://127.0.0.1:1"}, "ls", code=69)


class Watch:
    def __init__(self, env, *words, stderr=subprocess.DEVNULL):
        self.process = subprocess.Popen([BIN / "ringfort", "watch", *words], env=env, stdout=subprocess.PIPE, stderr=stderr, bufsize=0,
                                        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.process.kill()
        self.process.communicate()

    def line(self):
        assert select.select([self.process.stdout], [], [], 90)[0], "the watch prints nothing"
        return self.process.stdout.readline().decode()


def test_watch_of_a_key_outlasts_its_node(site, env):
    node = site.nodes[3]
    run(env, "put", "lamp", "off")
    with Watch({**env, "RINGFORT_URL": node.url}, "lamp") as watch:
        assert watch.line() == "put\tlamp\toff\n"
        run(env, "del", "lamp")
        assert watch.line() == "del\tlamp\n"
        node.kill()
        until(lambda: site.nodes[0].put("lamp", "on").ok, "the write is acknowledged")
        node.start()
        assert watch.line() == "put\tlamp\ton\n"
        watch.process.send_signal(signal.SIGINT)
        assert watch.process.wait(60) == 0


def test_the_end_of_a_watch_is_no_failure_of_a_node(env):
    run(env, "put", "bell", "on")
    with Watch(env, "bell", stderr=subprocess.PIPE) as watch:
        assert watch.line() == "put\tbell\ton\n"
        time.sleep(0.5)  # until it waits for the next answer
        watch.process.send_signal(signal.SIGINT)
        assert watch.process.wait(60) == 0 and watch.process.stderr.read() == b""


def test_watch_of_a_prefix(env, tmp_path):
    apply(env, tmp_path, "lamps", "conflict: {plugin: conflict-siblings}\n")
    table = ("--table", "lamps")
    run(env, "put", "lamp/1", "red", *table)
    with Watch(env, "--prefix", "lamp/", *table, "--limit", "3") as text, Watch(env, "lamp/1", *table, "-o", "json") as objects:
        assert text.line() == "put\tlamp/1\tred\n" and json.loads(objects.line())["value"] == "cmVk"
        run(env, "put", "other", "x", *table)
        run(env, "put", "lamp/1", "blue", *table)
        assert sorted(text.line().split()) == ["blue", "lamp/1", "put", "red"] and len(json.loads(objects.line())["siblings"]) == 2
        run(env, "del", "lamp/1", *table)
        assert text.line() == "del\tlamp/1\n" and json.loads(objects.line()) == {"event": "del", "key": "lamp/1"}
        assert text.process.wait(60) == 0
    run(env, "watch", code=64)
    run(env, "watch", "k", "--table", "none", code=2)


def test_profiles(site, env, tmp_path):
    home = {"HOME": env["HOME"]}
    run(env, "profile", "save", "prod")
    saved = tmp_path / ".config/ringfort/prod.yaml"
    assert saved.stat().st_mode & 0o077 == 0
    run(home, "table", "ls", "--profile", "prod")
    run({**home, "RINGFORT_PROFILE": "prod"}, "table", "ls")
    run({**env, "RINGFORT_TOKEN": "wrong", "RINGFORT_URL": "https://127.0.0.1:1"}, "table", "ls", "--profile", "prod")
    assert json.loads(run(home, "profile", "show", "-o", "json").stdout)["profile"] is None
    run(home, "profile", "use", "prod")
    run(home, "hints", "--url", site.nodes[1].url)
    assert json.loads(run(home, "config", "show", "--node", "n3", "-o", "json").stdout)["settings"]["node.name"] == "n3"
    assert "RF-NODE-NOT-FOUND" in run(home, "hints", "--node", "n9", code=2).stderr
    assert "name the node" in run(home, "hints", code=64).stderr
    assert "RF-UNAUTHENTICATED" in run({**home, "RINGFORT_TOKEN": "wrong"}, "table", "ls", code=1).stderr
    assert site.token not in run(home, "profile", "show").stdout
    assert [one["name"] for one in json.loads(run(home, "profile", "ls", "-o", "json").stdout)["profiles"]] == ["default", "prod"]
    (tmp_path / "other.crt").write_bytes((site.dir / "ca.crt").read_bytes())
    run(home, "table", "ls", "--ca", tmp_path / "other.crt")
    (tmp_path / "other.crt").write_bytes((site.dir / "n1/node.crt").read_bytes())
    assert not json.loads(run(home, "profile", "show", "--ca", tmp_path / "other.crt", "-o", "json").stdout)["has_token"]
    assert "no profile" in run(home, "status", "--profile", "prdo", code=64).stderr
    saved.chmod(0o644)
    assert "has a token" in run(home, "status", code=64).stderr
    saved.chmod(0o600)
    saved.write_text(saved.read_text().replace("token:", "tokn:"))
    mistyped = run(home, "status", code=64).stderr
    assert "did you mean 'token'" in mistyped and site.token not in mistyped


def test_a_default_profile_that_is_gone(env, tmp_path):
    home = {"HOME": env["HOME"]}
    (tmp_path / "trial.yaml").write_text(f"url: {env['RINGFORT_URL']}\n")
    run(home, "profile", "use", tmp_path / "trial.yaml")
    (tmp_path / "trial.yaml").unlink()
    run(env, "table", "ls")
    assert "trial.yaml: No such file" in run(home, "profile", "show", code=64).stderr


def test_the_socket_needs_no_file_of_the_profile(tmp_path):
    home = {"HOME": str(tmp_path)}
    (tmp_path / "prod.yaml").write_text("url: https://a.invalid:7443\ntoken_file: lost\nconfirm: true\n")
    run(home, "profile", "use", tmp_path / "prod.yaml")
    shown = json.loads(run(home, "profile", "show", "--url", f"unix:{tmp_path}/admin.sock", "-o", "json").stdout)
    assert shown["confirm"] and not shown["has_token"]


def test_a_profile_without_an_authority_keeps_its_token_to_its_urls(tmp_path):
    home = {"HOME": str(tmp_path)}
    run({**home, "RINGFORT_TOKEN": "secret"}, "profile", "save", "default", "--url", "https://a.invalid:7443,https://b.invalid:7443")
    for url, sent in (("https://b.invalid:7443/", True), ("https://b.invalid:744", False), ("https://a.invalid:7443,https://c.invalid:7443", False)):
        assert json.loads(run(home, "profile", "show", "--url", url, "-o", "json").stdout)["has_token"] == sent


def test_import_counts_in_json(env):
    said = run(env, "import", "-o", "json", input="key,value,expires_at\nnew,1,\nold,2,2001-01-01T00:00:00Z\n").stdout
    assert json.loads(said) == {"title": "Done", "items": 1, "expired": 1}


def on_terminal(env, answer, *words, code):
    ours, theirs = pty.openpty()
    os.write(ours, answer)
    try:
        return run(env, *words, stdin=theirs, code=code).stderr
    finally:
        os.close(ours)
        os.close(theirs)


def test_questions_before_data_is_destroyed(env, tmp_path):
    for name in "abcd":
        apply(env, tmp_path, f"doomed-{name}")
    run(env, "profile", "save", "careful", "--confirm")
    careful = {"HOME": env["HOME"], "RINGFORT_PROFILE": "careful"}
    one_node = ("--url", env["RINGFORT_URL"].split(",")[0])
    for words in (("table", "drop", "doomed-a"), ("snapshot", "rm", "monday"), ("repair", "start", "--accept-loss"), ("cluster", "recover", "n1")):
        assert "[y/N] ringfort: nothing was changed" in on_terminal(careful, b"\n", *words, *one_node, code=1)
    assert "doomed-a" in on_terminal(careful, b"yes\n", "table", "drop", "doomed-a", code=0)
    assert on_terminal(careful, b"n\n", "table", "drop", "doomed-b", "--yes", code=0) == ""
    assert on_terminal(env, b"n\n", "table", "drop", "doomed-c", code=0) == ""
    run(careful, "table", "drop", "doomed-d", stdin=subprocess.DEVNULL)
    assert "doomed" not in run(env, "table", "ls").stdout


def tunnel(listener, port, asked):
    """Serves one CONNECT, and leads it to the port on loopback. A client that refuses the certificate may reset the connection."""
    client, _ = listener.accept()
    with client, socket.create_connection(("127.0.0.1", port)) as node, contextlib.suppress(ConnectionError):
        asked.append(client.recv(4096).decode())
        client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        while data := (ready := select.select([client, node], [], [])[0][0]).recv(65536):
            (node if ready is client else client).sendall(data)


def test_proxy(site, env):
    """The proxy is asked for a name that only it knows. The node behind it has no certificate for that name, which shows that TLS is end to end."""
    asked = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        proxied = {**env, "https_proxy": f"http://127.0.0.1:{listener.getsockname()[1]}"}
        run(proxied, "table", "ls")
        serving = threading.Thread(target=tunnel, args=(listener, site.nodes[0].port, asked), daemon=True)
        serving.start()
        said = run(proxied, "status", "--url", "https://db.invalid", code=69).stderr
    assert asked[0].startswith("CONNECT db.invalid:7443 ") and site.token not in asked[0]
    assert "TLS with db.invalid:7443 failed" in said and re.search("host ?name", said)
    assert "a proxy is set" in run(proxied, "status", "--url", "https://db.invalid", code=69).stderr


@pytest.mark.slow
def test_each_command_has_an_example_with_its_own_options():
    overview = run({}, "--help").stdout
    groups = set(re.findall(r"(?m)^  ([a-z]+)\b", overview.partition("Setting up:")[2].partition("\noptions")[0])) - {"bench", "sim"}
    assert len(groups) > 20 and "\nItems:\n  put KEY" in overview
    for group in groups:
        said = run({}, group, "--help").stdout
        examples = re.findall(r"(?m)^  ringfort (.*)", said)
        assert len(examples) == len(re.findall(rf"(?m)^  {group}\b", overview)), group
        for word in (word for example in examples for word in shlex.split(example) if word.startswith("--")):
            assert re.search(rf"(?m)^  {word}\b", said), (group, word)
    assert json.loads(run({}, "version", "-o", "json").stdout)["version"] == run({}, "version").stdout.split()[1]


def complete(shell, line, folder):
    """What the shell's script offers at the end of the line."""
    scripts = {
        "bash": 'eval "$(ringfort completion bash)"; COMP_LINE=$1 COMP_POINT=${#1}; _ringfort ringfort; printf "%s\\n" "${COMPREPLY[@]}"',
        "zsh": 'compdef() {}; _files() {}; _describe() { print -l -- ${${(P)3}%%:*} }; eval "$(ringfort completion zsh)"; '
               'words=("${(@s: :)1}"); CURRENT=$#words; _ringfort',
        "fish": "ringfort completion fish | source; complete -C $argv[2] | cut -f1",
    }
    return sorted(subprocess.run([shell, "-c", scripts[shell], shell, line], env={"PATH": f"{BIN}:/usr/bin:/bin", "HOME": str(folder)}, cwd=folder / "empty",
                                 text=True, capture_output=True, check=False).stdout.split())


@pytest.mark.parametrize("shell", ["bash", *(pytest.param(shell, marks=pytest.mark.needs("shells")) for shell in ("zsh", "fish"))])
def test_completion(shell, tmp_path):
    (tmp_path / "empty").mkdir()
    assert complete(shell, "ringfort tab", tmp_path) == ["table"]
    assert complete(shell, "ringfort token ", tmp_path) == ["activate", "create", "ls", "revoke", "rotate"]
    assert complete(shell, "ringfort --url https://a:1 table d", tmp_path) == ["diff", "drop"]
    assert complete(shell, "ringfort get k --st", tmp_path) == ["--strong"]
    assert complete(shell, "ringfort init --da", tmp_path) == ["--data-dir", "--days"]
    assert complete(shell, "ringfort status -o ", tmp_path) == ["json"]
    assert complete(shell, "ringfort table apply ", tmp_path) == []
