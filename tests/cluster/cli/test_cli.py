"""The command line: exit codes, JSON output, and help, which comes from the same table as the commands."""
import base64
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading

import pytest
from harness.cluster import BIN, free_ports, until
from harness.edge import Process, make_cert, one_node

ROOT = pathlib.Path(__file__).parents[3]


@pytest.fixture(scope="module")
def lonely():
    one = one_node()
    yield one
    one.close()


@pytest.fixture
def run(lonely):
    env = {"RINGFORT_URL": lonely.nodes[0].url, "RINGFORT_CA": str(lonely.dir / "ca.crt"),
           "RINGFORT_TOKEN": lonely.token, "RINGFORT_DEV_DIR": str(lonely.dir)}

    def call(*words, stdin=None, text=True, **more):
        return subprocess.run([BIN / "ringfort", *words], env={**env, **more}, text=text, capture_output=True, input=stdin,
                              timeout=60)
    return call


def test_help_lists_every_command(run):
    """The help text lists every command of the table, the environment variables and the exit codes."""
    table = [key.replace("_", "[ -]") for key in re.findall(r"(?m)^COMMAND\(.*, (\w+)\)", (ROOT / "src/cli/commands.def").read_text())]
    assert len(table) > 15
    for words in (("--help",), ("help",), ("-h",)):
        done = run(*words)
        assert done.returncode == 0
        for name in table:
            assert re.search(rf"^  {name}\b", done.stdout, re.M), name
        for name in ("RINGFORT_URL", "RINGFORT_CA", "RINGFORT_TOKEN", "RINGFORT_DEV_DIR", "exit codes:"):
            assert name in done.stdout
    assert run("--version").stdout.startswith("ringfort ")
    assert run().returncode == 64


def test_usage_errors(run):
    """Wrong commands, arguments and options end with exit code 64 and a message."""
    for words in (("frobnicate",), ("get",), ("get", "a", "b"), ("put", "a"), ("config",), ("ring", "x"), ("--nonsense",),
                  ("put", "a", "b", "--ttl", "0"), ("put", "a", "b", "--ttl", "soon"), ("status", "-o", "xml"),
                  ("dev", "cert", "king", "x"), ("dev", "cert", "node", "../x"), ("dev", "cert", "role", "a,DNS:b"), ("dev", "cert", "role", "")):
        done = run(*words)
        assert done.returncode == 64 and done.stderr, words


def test_unknown_commands(run):
    """The message for a wrong word names the word, a similar command, and the valid ones."""
    done = run("dev", "dwon")
    assert "unknown command 'dev dwon'; did you mean 'dev down'?" in done.stderr and "dev start [NODE]" in done.stderr
    assert "unknown command 'config'" in run("config").stderr and "config explain KEY" in run("config").stderr
    assert "unknown command 'statsu'; did you mean 'status'?" in run("statsu").stderr
    assert all(run(*words).returncode == 64 for words in (("dev", "dwon"), ("config",), ("statsu",)))
    done = run("backup", "ls", "backups")
    assert done.returncode == 64 and done.stderr.startswith("usage: ringfort backup ls\n")


def test_help_of_a_group(run):
    """The help for a group shows its commands and options, and no others."""
    for words in (("dev", "--help"), ("help", "dev")):
        done = run(*words)
        assert done.returncode == 0
        for said in ("dev up", "dev down", "dev kill NODE", "dev cert KIND NAME", "--nodes N", "--port PORT", "--keep"):
            assert said in done.stdout, said
        assert "ring locate" not in done.stdout
    assert "config check FILE" in run("config", "--help").stdout
    assert run("dev", "kill", "--help").stdout.startswith("usage: ringfort dev kill NODE")


def test_items(run):
    """`put`, `get` and `del` work with text, JSON and raw bytes, and a missing item has its own exit code."""
    assert run("put", "k", "v", "--ttl", "3600").returncode == 0
    reply = json.loads(run("get", "k", "--strong", "-o", "json").stdout)
    assert reply["value"] == "dg==" and reply["expires_at"] == reply["timestamp"] + 3_600_000
    assert json.loads(run("put", "k", "w", "-o", "json").stdout)["key"] == "k"
    assert run("put", "bytes", "-", stdin=b"\0\xff\n\n", text=False).returncode == 0
    assert run("get", "bytes", "--raw", text=False).stdout == b"\0\xff\n\n"
    assert run("del", "k").stdout == "deleted\n"
    missing = run("get", "k", "-o", "json")
    assert missing.returncode == 2 and json.loads(missing.stdout)["code"] == "RF-ITEM-NOT-FOUND"
    assert "no such item" in missing.stderr
    none = run("put", "k", "v", "--table", "defalt")
    assert none.returncode == 2 and "did you mean 'default'?" in none.stderr
    wrong = run("put", "", "v")
    assert wrong.returncode == 1 and "/key: a key has 1 to 2048 bytes" in wrong.stderr


def test_conditions(run):
    """`put` and `del` with a condition change the item only while it holds. Otherwise they fail with 412 and the present version."""
    first = json.loads(run("put", "lock", "1", "--if-none-match", "*", "-o", "json").stdout)["version"]
    second = json.loads(run("put", "lock", "2", "--if-match", first, "-o", "json").stdout)["version"]
    for words in (("put", "lock", "3", "--if-none-match", "*"), ("put", "lock", "3", "--if-match", first), ("del", "lock", "--if-match", first)):
        done = run(*words, "-o", "json")
        assert done.returncode == 1 and json.loads(done.stdout)["status"] == 412 and second in done.stderr, words
    assert run("get", "lock").stdout == "2\n"
    assert run("del", "lock", "--if-match", second).returncode == 0 and run("get", "lock").returncode == 2
    assert run("put", "lock", "4", "--if-match", "a\r\nX: y").returncode == 64


def test_keys_and_values_from_files(run, lonely, tmp_path):
    """Files give any bytes, also the newline at their end. A key that is not UTF-8 travels as key_b64, also when it is a word."""
    key, value = tmp_path / "key", tmp_path / "value"
    value.write_bytes(b"\0\xfe\n")
    for raw in (b"\xff\0>?\n", b"text\0\n"):
        key.write_bytes(raw)
        assert run("put", "--key-file", key, "--value-file", value).returncode == 0
        assert lonely.nodes[0].value(None, key_b64=base64.b64encode(raw)) == b"\0\xfe\n"
        assert run("put", "--key-file", key, "word").returncode == 0
        assert run("get", "--key-file", "-", stdin=raw, text=False).stdout == b"word\n"
        assert run("ring", "locate", "--key-file", key).returncode == 0
        assert run("del", "--key-file", key).returncode == 0 and run("get", "--key-file", key).returncode == 2
    assert run("put", b"\xfe", "--value-file", value).returncode == 0
    assert lonely.nodes[0].value(None, key_b64="/g==") == b"\0\xfe\n"
    missing = run("put", "k", "--value-file", tmp_path / "none")
    assert missing.returncode == 1 and "none: No such file" in missing.stderr
    for words in (("get", "k", "--key-file", key), ("put", "--key-file", key), ("put", "--key-file", "-", "-")):
        assert run(*words).returncode == 64, words


def test_unreachable_and_unauthorized(run):
    """Each message names the next step."""
    assert run("status", RINGFORT_URL="https://127.0.0.1:1").returncode == 69
    unknown = run("status", RINGFORT_URL="https://nobody.invalid:1")
    assert unknown.returncode == 69 and "cannot find the address of nobody.invalid" in unknown.stderr
    assert "--ca or RINGFORT_CA" in run("status", RINGFORT_CA="").stderr
    assert "--token-file or RINGFORT_TOKEN" in run("status", RINGFORT_TOKEN="").stderr
    reply = run("status", "-o", "json", RINGFORT_URL="https://127.0.0.1:1")
    assert reply.returncode == 69 and json.loads(reply.stdout)["detail"] in reply.stderr
    done = run("status", RINGFORT_TOKEN="rft_wrong")
    assert done.returncode == 1 and "RF-UNAUTHENTICATED" in done.stderr
    assert run("status", RINGFORT_URL="http://127.0.0.1:1").returncode == 64


class Ending:
    """A server that ends a connection in the middle of the TLS handshake, as a node does that stops at that moment. The
    client's next write succeeds and is answered with a reset, so that the write after it gets EPIPE."""

    def __init__(self, certificate):
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(certificate / "node.crt", certificate / "node.key")
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"https://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            received, to_send = ssl.MemoryBIO(), ssl.MemoryBIO()
            tls = self.context.wrap_bio(received, to_send, server_side=True)
            with connection:
                while not to_send.pending:
                    received.write(connection.recv(65536))
                    try:
                        tls.do_handshake()
                    except ssl.SSLWantReadError:
                        pass
                connection.sendall(to_send.read())

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def test_connection_ends_while_the_client_writes(run, lonely):
    """A node that ends its connection is an error with a message. It does not kill the client with SIGPIPE."""
    with Ending(lonely.nodes[0].dir) as server:
        for words in (("status",), ("bench", "--requests", "10", "--url", server.url)):
            done = run(*words, RINGFORT_URL=server.url)
            assert done.returncode == 69 and "closed the connection" in done.stderr, done


def test_ipv6_address(run, lonely, tmp_path):
    """The command line reaches a node on an IPv6 address, and checks that the certificate has this address."""
    port, text = free_ports(2), (lonely.nodes[0].dir / "ringfort.yaml").read_text()
    text = text.replace(f"127.0.0.1:{lonely.port}", f"[::1]:{port}").replace(f"127.0.0.1:{lonely.port + 1}", f"[::1]:{port + 1}")
    (tmp_path / "ringfort.yaml").write_text(text.replace(" ../", f" {lonely.dir}/").replace("node.", f"{lonely.nodes[0].dir}/node."))
    url = f"https://[::1]:{port}"
    with Process(tmp_path / "ringfort.yaml", tmp_path / "log") as server:
        server.wait_log("event=started")
        until(lambda: run("put", "k", "v", RINGFORT_URL=url).returncode == 0, "the node serves")
        assert run("get", "k", RINGFORT_URL=url).stdout == "v\n"
        done = run("bench", "--requests", "10", "--mix", "0:100", "--url", url)
        assert done.returncode == 0, done.stderr


def test_output_that_cannot_be_written(run, lonely):
    """A full disk behind the output is an error with a message. When the reader of a pipe ends, the command ends too,
    without a message."""
    with open("/dev/full", "w") as full:
        done = subprocess.run([BIN / "ringfort", "config", "defaults"], stdout=full, stderr=subprocess.PIPE, text=True, timeout=60)
    assert done.returncode == 1 and "cannot write the output: No space left on device" in done.stderr
    reader, writer = os.pipe()
    os.close(reader)
    done = subprocess.run([BIN / "ringfort", "config", "defaults"], stdout=writer, stderr=subprocess.PIPE, text=True, timeout=60)
    os.close(writer)
    assert done.returncode == 1 and done.stderr == ""


def test_admin(run):
    """`status`, `ring` and `config reload` return the state of the node, as text and as JSON."""
    assert json.loads(run("status", "-o", "json").stdout)["node"] == "n1"
    located = run("ring", "locate", "some key/ä")
    assert located.returncode == 0 and "n1" in located.stdout
    assert len(json.loads(run("ring", "locate", "k", "-o", "json").stdout)["replicas"]) == 1
    assert run("ring", "locate", "k", "--table", "none").returncode == 2
    assert json.loads(run("ring", "-o", "json").stdout)["tokens"]
    assert run("config", "reload").stdout == "no setting has changed\n"


@pytest.mark.slow
def test_a_cluster_of_one(run, lonely):
    """A repair ends when there is nobody to compare with. A dead node that never had data can be removed."""
    for _ in range(2):
        done = run("repair", "start")
        assert done.returncode == 0 and "done" in done.stdout, done.stdout + done.stderr
    second = lonely.add("--spare")
    lonely.nodes[0].sees("n1", "n2")
    assert "stop it" in run("cluster", "remove", second.name).stderr
    second.stop()
    until(lambda: run("cluster", "remove", second.name).returncode == 0, "the dead node is removed")
    until(lambda: second.name not in run("cluster", "status").stdout, "it is not listed")


def test_config_explain_and_defaults(run):
    """`config explain` describes a setting or a section: default, meaning, and whether a reload applies it."""
    one = run("config", "explain", "limits.max_value")
    assert one.returncode == 0 and "default: 8MiB" in one.stdout and "takes effect on `config reload`" in one.stdout
    section = run("config", "explain", "limits")
    assert section.stdout.count("default: ") >= 6
    for key in ("replication.write_quorum", "log.level"):  # text and JSON agree
        shown = run("config", "explain", key).stdout
        live = json.loads(run("config", "explain", key, "-o", "json").stdout)[0]["live"]
        assert ("takes effect on `config reload`" in shown) == live == (key == "log.level")
    assert "placement.plugin (table file)" in run("config", "explain", "placement").stdout
    wrong = run("config", "explain", "limits.max_valu")
    assert wrong.returncode == 2 and "did you mean 'limits.max_value'?" in wrong.stderr
    assert "did you mean 'limits'?" in run("config", "explain", "limts").stderr
    rows = json.loads(run("config", "defaults", "-o", "json").stdout)
    text = run("config", "defaults").stdout
    assert len(rows) > 50 and all(row["key"] in text and row["doc"] in text for row in rows)


def check(run, folder):
    done = run("config", "check", str(folder / "ringfort.yaml"))
    assert json.loads(run("config", "check", str(folder / "ringfort.yaml"), "-o", "json").stdout)["valid"] == (done.returncode == 0)
    return done


def test_config_check(run, lonely, tmp_path):
    """`config check` finds mistakes in the node's file, its tables, plugin options, tokens and certificate in a single
    run."""
    node = lonely.nodes[0].dir
    text = (node / "ringfort.yaml").read_text()
    assert "good" in check(run, node).stdout
    (tmp_path / "tables.d").mkdir()
    for name, content in (("a", "version: 1\ntable: a\nconflict: {plugin: conflict-lww, options: {x: 1}}\n"),
                          ("b", "version: 1\ntable: b\nplacement: {plugin: placement-nowhere}\n"),
                          ("c", "version: 1\ntable: c\nttl: soon\n")):
        (tmp_path / f"tables.d/{name}.yaml").write_text(content)
    (tmp_path / "tokens.yaml").write_text("tokens: [{id: a}]\n")
    make_cert(lonely.dir, "ringfort://dev/node/n9", tmp_path / "node")
    text = text.replace("../tables.d", "tables.d").replace("../tokens.yaml", "tokens.yaml").replace("../ca.crt", f"{lonely.dir}/ca.crt")
    (tmp_path / "ringfort.yaml").write_text(text)
    bad = check(run, tmp_path)
    assert bad.returncode == 2
    for expected in ("a.yaml:3:44: error: conflict-lww has no option 'x'", "b.yaml:3:12: error: placement.plugin: cannot open",
                     "c.yaml:3:6: error: ttl: expected a number with a unit", "tokens.yaml:1:10: error: the key 'sha256' is missing", "tokens.yaml:1:10: error: the key 'role' is missing",
                     "is for node 'n9' of cluster 'dev', this is node 'n1'", "6 problems"):
        assert expected in bad.stderr, bad.stderr
    for name in "abc":
        (tmp_path / f"tables.d/{name}.yaml").unlink()
    (tmp_path / "tokens.yaml").write_text("tokens: [{id: a}, 7]\n")
    make_cert(lonely.dir, "ringfort://dev/node/n1", tmp_path / "node")
    assert check(run, tmp_path).stderr.endswith("\n3 problems\n")
    (tmp_path / "tokens.yaml").write_text("tokens: 7\n")
    assert check(run, tmp_path).stderr.endswith("\n1 problem\n")
    assert run("config", "check", str(tmp_path / "absent.yaml")).returncode == 2


def test_config_check_without_plugins(run, lonely, tmp_path):
    """A missing plugin directory is one problem at its place, not one problem for each plugin of each table."""
    node = lonely.nodes[0].dir
    text = re.sub(r"plugins: .*", "plugins: {dir: nowhere}", (node / "ringfort.yaml").read_text())
    (tmp_path / "ringfort.yaml").write_text(text.replace("../", f"{lonely.dir}/").replace("node.", f"{node}/node."))
    bad = check(run, tmp_path)
    assert bad.returncode == 2 and "error: plugins.dir: cannot open the plugin directory" in bad.stderr
    assert bad.stderr.endswith("\n1 problem\n"), bad.stderr


def test_problems_for_programs(run, lonely, tmp_path):
    """With -o json each problem has its file, line and column. Problems of a file that the configuration names are
    reported at the place of its name, all in one run."""
    config = tmp_path / "ringfort.yaml"
    config.write_text("version: 1\nnode: {name: n1, data_dir: data}\ncluster: {name: dev, seeds: ['127.0.0.1:1'], hash_secret_file: secret}\n"
                      "listen: {client: '127.0.0.1:2', peer: '127.0.0.1:3'}\n"
                      "tls:\n  ca: ca.crt\n  cert: node.crt\n  key: node.key\n  client_cert: web.crt\n  client_key: web.key\n"
                      f"auth: {{tokens_file: tokens.yaml}}\nplugins: {{dir: {tmp_path}}}\ntables_dir: nowhere\n")
    make_cert(lonely.dir, "ringfort://dev/node/n1", tmp_path / "node")
    (tmp_path / "node.key").write_text("nonsense")
    (tmp_path / "web.crt").write_bytes((tmp_path / "node.crt").read_bytes())
    done = run("config", "check", str(config), "-o", "json")
    reply = json.loads(done.stdout)
    assert done.returncode == 2 and not reply["valid"] and reply["warnings"] == []
    assert all(set(p) == {"file", "line", "column", "message"} and p["file"] == str(config) for p in reply["problems"])
    assert {(p["line"], p["column"], p["message"].split(":")[0]) for p in reply["problems"]} == {
        (3, 64, "cluster.hash_secret_file"), (6, 7, "tls.ca"), (8, 8, "tls.key"), (10, 15, "tls.client_key"),
        (11, 21, "auth.tokens_file"), (13, 13, "tables_dir")}
    (tmp_path / "node.crt").unlink()
    plain = run("config", "check", str(config)).stderr
    assert f"{config}:7:9: error: tls.cert: cannot open {tmp_path}/node.crt: No such file or directory\n      cert: node.crt\n            ^\n" in plain
    absent = json.loads(run("config", "check", "/nowhere.yaml", "-o", "json").stdout)["problems"]
    assert absent == [{"file": "/nowhere.yaml", "line": None, "column": None,
                       "message": "cannot open the file: No such file or directory"}]


def test_a_table_file_with_a_removed_setting(run, lonely):
    """It gives a warning with its line, in the check, at the start and at a reload. The file still counts as valid."""
    node = lonely.nodes[0]
    config, table = node.dir / "ringfort.yaml", lonely.dir / "tables.d/default.yaml"
    before = table.read_text()
    table.write_text(re.sub(r"(replication: {.*)}", r"\1, sloppy: true}", before))
    text = "replication.sloppy was removed, because it had no effect: delete it. A write with w=1 needs only one live replica"
    line = next(line for line in table.read_text().splitlines() if "sloppy" in line)
    at = table.read_text().splitlines().index(line) + 1, line.index("sloppy") + 1
    try:
        done = run("config", "check", str(config))
        assert done.returncode == 0 and f":{at[0]}:{at[1]}: warning: {text}\n    {line}\n" in done.stderr
        reply = json.loads(run("config", "check", str(config), "-o", "json").stdout)
        warnings = [(warning["line"], warning["column"], warning["message"]) for warning in reply["warnings"]]
        assert reply["valid"] and (*at, text) in warnings
        done = run("config", "reload")
        assert done.returncode == 0 and f"warning: {text}" in done.stderr
        node.stop()
        node.start()
        assert f"warning: {text}" in node.log()
    finally:
        table.write_text(before)
    assert "sloppy" not in run("config", "defaults").stdout


def test_dev_conveniences(run, lonely):
    """`ringfort dev` creates client certificates, prints the environment, and refuses unknown or running nodes."""
    cert, key = run("dev", "cert", "role", "app").stdout.split()
    shown = subprocess.run(["openssl", "x509", "-in", cert, "-noout", "-ext", "subjectAltName"], capture_output=True, text=True)
    assert "URI:ringfort://dev/role/app" in shown.stdout
    assert pathlib.Path(key).stat().st_mode & 0o077 == 0
    assert f"export RINGFORT_URL={lonely.nodes[0].url}" in run("dev", "env").stdout
    assert run("dev", "kill", "n7").returncode == 2
    assert run("dev", "start", "n1").returncode == 1
    assert run("dev", "env", RINGFORT_DEV_DIR="/nonexistent").returncode == 2


def test_dev_ends_only_its_own_nodes(run, lonely, tmp_path):
    """`ringfort dev down` leaves a server alone whose process number is in an old pid file."""
    old = tmp_path / "old"
    shutil.copytree(lonely.dir, old, ignore=shutil.ignore_patterns("data", "log"))
    old.chmod(0o700)
    assert (old / "n1/pid").exists()
    assert run("dev", "down", "--dir", str(old)).returncode == 0 and not old.exists()
    assert lonely.nodes[0].request("GET", "/health/ready").status_code == 200 and lonely.nodes[0].pid
    assert run("dev", "start", "n1").returncode == 1, "it runs"


def test_dev_is_interrupted(tmp_path):
    """Ctrl-C while `ringfort dev` starts its nodes leaves no process and no file."""
    folder = tmp_path / "dev"
    command = subprocess.Popen([BIN / "ringfort", "dev", "--dir", str(folder), "--port", str(free_ports(6))],
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    pid = int(until(lambda: (folder / "n1/pid").exists() and (folder / "n1/pid").read_text(), "a node is started"))
    command.send_signal(signal.SIGINT)
    command.wait(120)
    assert not folder.exists() and not pathlib.Path(f"/proc/{pid}").exists()


def dev_up(folder, *more):
    return subprocess.run([BIN / "ringfort", "dev", "up", "--dir", str(folder), *more], text=True, capture_output=True, timeout=120)


def test_dev_up_with_a_taken_port(tmp_path):
    """When a port is taken, `ringfort dev up` names the node and the reason, and leaves no process or file."""
    port, folder = free_ports(6), tmp_path / "dev"
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", port + 2))
        taken.listen()
        failed = dev_up(folder, "--port", str(port))
    assert failed.returncode == 1 and "node n2 ended:" in failed.stderr and "Address already in use" in failed.stderr
    assert not folder.exists()
    try:
        done = dev_up(folder, "--port", str(port))
        assert done.returncode == 0, done.stderr
        for i in range(3):
            assert f"n{i + 1}   https://127.0.0.1:{port + 2 * i}\n" in done.stderr
        assert done.stdout.count("\n") == 5, "standard output is for eval"
    finally:
        subprocess.run([BIN / "ringfort", "dev", "down", "--dir", str(folder)], capture_output=True, timeout=120)
    kept = tmp_path / "kept"
    kept.mkdir()
    (kept / "file").write_text("mine")
    assert dev_up(kept, "--port", str(port)).returncode == 1 and (kept / "file").read_text() == "mine"


def test_wrong_options_are_named(shared):
    """A mistyped option, a wrong value and a missing one each get a message with the option's name."""
    for words, said in ((("get", "k", "--tabel", "x"), "did you mean --table?"), (("put", "k", "v", "--ttl", "abc"), "'abc' is not a value for --ttl"),
                        (("backup", "prune", "--keep", "-14d"), "'-14d' is not a value"), (("bench", "--mix", "-10:110", "--help"), "is not a value"),
                        (("backup", "create", "--bandwidth", "-1MiB/s"), "is not a value"),
                        (("put", "k", "v", "--ttl=abc"), "--ttl"), (("get", "k", "--url"), "--url needs a value")):
        done = shared.cli(*words, check=False)
        assert done.returncode == 64 and said in done.stderr, (words, done.stderr)
    for words in (("put", "--help"), ("help", "put")):
        done = shared.cli(*words)
        assert done.stdout.startswith("usage: ringfort put KEY VALUE") and "--ttl SECONDS" in done.stdout
        assert "--strong" not in done.stdout


def test_only_the_command_decides_what_an_option_means(run, tmp_path):
    """Options may stand before and within a command's name. Keys and values that spell another command change nothing."""
    assert run("put", "backup", "create", "--table", "default").returncode == 0
    assert run("--strong", "--table", "default", "get", "backup").stdout == "create\n"
    assert run("--prefix", "bench", "ls").returncode == 0
    assert "name the repository" in run("backup", "--keep", "14d", "prune").stderr
    assert "no development cluster" in run("dev", "--keep", "down", "--dir", tmp_path / "none").stderr


def test_options_that_a_command_does_not_have(run):
    """An option without effect on the command is refused. For example, `del` with a ttl is probably a mistake."""
    assert run("put", "kept", "v").returncode == 0
    for words, said in ((("del", "kept", "--ttl", "5"), "'del' has no option --ttl"), (("status", "--strong"), "'status' has no option --strong"),
                        (("put", "k", "v", "--keep"), "'put' has no option --keep")):
        done = run(*words)
        assert done.returncode == 64 and said in done.stderr, done.stderr
    assert run("get", "kept").stdout == "v\n"
    assert "goes after --" in run("put", "celsius", "-5").stderr
    assert run("put", "--", "celsius", "-5").returncode == 0


def test_config_check_of_files_that_wait(run, lonely, tmp_path):
    """C7: neither the check nor a start waits for input, such as the passphrase of an encrypted key or the writer of a
    FIFO. Files that every user may change or read are refused."""
    config, key, tokens = tmp_path / "ringfort.yaml", tmp_path / "node.key", tmp_path / "tokens.yaml"
    text = (lonely.nodes[0].dir / "ringfort.yaml").read_text()
    for old, new in (("../tables.d", f"{lonely.dir}/tables.d"), ("../tokens.yaml", "tokens.yaml"), ("../ca.crt", "ca.crt")):
        text = text.replace(old, new)
    config.write_text(text)
    ca = (lonely.dir / "ca.crt").read_bytes()
    make_cert(lonely.dir, "ringfort://dev/node/n1", tmp_path / "node")
    plain = key.read_bytes()

    def reset():
        for path, content in ((key, plain), (tokens, b"tokens: []\n"), (tmp_path / "ca.crt", ca)):
            path.unlink(missing_ok=True)
            path.write_bytes(content)
            path.chmod(0o600)

    def encrypt():
        subprocess.run(["openssl", "pkey", "-in", key, "-aes256", "-passout", "pass:secret", "-out", tmp_path / "new"], check=True)
        (tmp_path / "new").rename(key)

    def fifo(path):
        path.unlink()
        os.mkfifo(path, 0o600)

    reset()
    assert "good" in check(run, tmp_path).stdout
    for change, place, said in ((encrypt, "tls.key", "it is encrypted"), (lambda: key.chmod(0o644), "tls.key", "every user may read it"),
                                (lambda: tokens.chmod(0o646), "auth.tokens_file", "every user may write it"),
                                (lambda: (tmp_path / "ca.crt").chmod(0o666), "tls.ca", "every user may write it"),
                                (lambda: fifo(key), "tls.key", "not a regular file"), (lambda: fifo(tokens), "auth.tokens_file", "not a regular file"),
                                (lambda: fifo(tmp_path / "ca.crt"), "tls.ca", "not a regular file")):
        reset()
        change()
        asking, _ = os.pipe()  # no input; in a new session OpenSSL cannot ask at the terminal of the test
        for program in (("ringfort", "config", "check"), ("ringfortd", "--config")):
            done = subprocess.run([BIN / program[0], *program[1:], config], stdin=asking, start_new_session=True, text=True,
                                  capture_output=True, timeout=30)
            assert done.returncode == 2 and f"error: {place}: " in done.stderr and said in done.stderr, done.stderr
            assert "1 problem" in done.stderr, done.stderr
        os.close(asking)


def test_dev_trusts_only_its_own_directory(run, lonely, tmp_path):
    """`ringfort dev` does not use a directory that another local user prepared or may change, because the README passes
    its output to `eval`. The output is quoted."""
    for change in (lambda: tmp_path.chmod(0o777), lambda: (tmp_path.chmod(0o700), os.chown(tmp_path, 12345, 12345)))[:1 if os.geteuid() else 2]:
        (tmp_path / "cluster").write_text("1 7443\n")
        (tmp_path / "token").write_text("$(touch /tmp/pwned)")
        change()
        for words in (("env",), ("up",), ("down",)):
            done = run("dev", *words, RINGFORT_DEV_DIR=str(tmp_path))
            assert done.returncode != 0 and done.stdout == "" and "only you may write" in done.stderr, (words, done.stderr)
        assert (tmp_path / "token").exists()
    strange = tmp_path / "it's $(id) a dir"
    strange.mkdir(0o700)
    for name in ("cluster", "token"):
        (strange / name).write_text((lonely.dir / name).read_text())
    done = subprocess.run(["bash", "-euc", f'eval "$("{BIN}/ringfort" dev env --dir "$1")"; printf %s "$RINGFORT_DEV_DIR|$RINGFORT_CA|$RINGFORT_TOKEN"', "-", strange.name],
                          cwd=tmp_path, capture_output=True, text=True, check=True)
    assert done.stdout == f"{strange}|{strange}/ca.crt|{lonely.token}"


@pytest.mark.slow
def test_tokens_stay_out_of_the_list_of_processes(run, lonely, tmp_path):
    """A token comes from a file or the environment. On the command line it works, with a warning."""
    for words in (("status",), ("bench", "--requests", "10", "--mix", "0:100", "--url", lonely.nodes[0].url)):
        for option, value, warned in (("--token-file", lonely.dir / "token", False), ("--token", lonely.token, True)):
            done = run(*words, option, value, RINGFORT_TOKEN="rft_wrong")
            assert done.returncode == 0 and ("--token in the list of processes" in done.stderr) == warned, done.stderr
    (tmp_path / "token").write_text(lonely.token)
    (tmp_path / "token").chmod(0o644)
    done = run("status", "--token-file", tmp_path / "token")
    assert done.returncode == 64 and "every user may read it" in done.stderr
