"""No message has a secret in it, and text of users reaches a terminal as text."""
import json
import os
import pty
import subprocess
import traceback

import pytest
import ringfort
from harness.clients import options, run as run_js
from harness.cluster import BIN
from harness.edge import one_node, start_fails
from harness.rights import set_role
from harness.transfer import environment, run

HOSTILE = "a\x1b[2J\x07\r\x9b\u202eü"


@pytest.fixture(scope="module")
def site():
    with one_node() as cluster:
        yield cluster


def is_text(output):
    return not set(output.replace("\r\n", "\n")) & set("\x1b\x07\r\x9b\u202e")


def on_terminal(cluster, *words):
    ours, theirs = pty.openpty()
    subprocess.run([BIN / "ringfort", *words], env=environment(cluster), stdout=theirs, stderr=theirs, timeout=60)
    os.write(theirs, b"END")
    output = b""
    while not output.endswith(b"END"):
        output += os.read(ours, 65536)
    os.close(ours)
    os.close(theirs)
    return output[:-3]


def piped(cluster, *words):
    return subprocess.run([BIN / "ringfort", *words], env=environment(cluster), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60).stdout


def test_values_are_escaped_on_a_terminal_only(site):
    value = HOSTILE.encode() + b"\xff\r\n"
    assert site.nodes[0].put(HOSTILE, value).ok
    assert on_terminal(site, "get", HOSTILE) == "a\\u001b[2J\\u0007\\u000d\\u009b\\u202eü\\xff\r\r\n".encode()
    assert piped(site, "get", HOSTILE) == value and b"\x1b[2J" in on_terminal(site, "get", HOSTILE, "--raw")
    assert is_text(on_terminal(site, "get", HOSTILE, "-o", "json").decode())


def test_messages_and_listings_are_text(site):
    node = site.nodes[0]
    set_role(node, "odd", prefixes=[HOSTILE + "\nforged"])
    for words in (("role", "ls"), (HOSTILE,), ("get", "k", "--ttl", HOSTILE), ("table", "apply", HOSTILE), ("config", "check", HOSTILE)):
        output = piped(site, *words).decode()
        assert "[2J" in output and is_text(output) and "\nforged" not in output, words
    assert node.request("POST", "/admin/v1/log-level", json={"level": "debug"}).ok
    assert HOSTILE[:5] in node.request("GET", "/api/v1/item", params={"key": "k", HOSTILE: "1"}).json()["detail"]
    node.wait_log("[2J")
    assert is_text(node.log())


@pytest.mark.slow
def test_tokens_as_people_save_them(site, tmp_path):
    file = tmp_path / "token"
    for text in (f"{site.token}\n", f"\ufeff{site.token} \r\n", f"\n  {site.token}"):
        run(site, "table", "ls", token=text)
        file.write_text(text)
        file.chmod(0o600)
        run(site, "table", "ls", "--token-file", file, token="wrong")
        with ringfort.Client(**options(site, token=text)) as store:
            assert store.get("none") is None
        assert run_js(site, 'show(await store.get("none"));', token=text) == [None]


def test_commands_and_nodes_show_no_secret(site):
    """A token in the wrong place, which the command may also send to a node."""
    token, node = site.token, site.nodes[0]
    other = "rft_" + "5e" * 20
    failed = [run(site, "status", token=f"{token}\nX: y", code=64), run(site, "status", "--token-file", token, code=64),
              run(site, "status", "--tokn=own-secret", code=64), run(site, "status", "--token-file", "own-secret", token="own-secret", code=64),
              run(site, "status", "-o", "json", urls=["https://me:own-secret@127.0.0.1:1"], code=64), run(site, other, code=64),
              run(site, "token", "revoke", other, "-o", "json", code=2)]
    texts = [done.stdout + done.stderr for done in failed] + [node.request("GET", f"/api/v1/{other}").text, node.log()]
    assert "line break" in texts[0] and "path=\"/admin/v1/tokens/rft_*" in texts[-1]
    assert [text for text in texts for secret in (token[4:20], other[4:20], "own-secret") if secret in text] == []


def test_a_token_in_place_of_its_hash(site, tmp_path):
    (tmp_path / "tokens.yaml").write_text("version: 1\ntokens:\n  - {id: a, sha256: my-own-long-secret, role: admin}\n")
    config = site.nodes[0].dir / "other.yaml"
    config.write_text((site.nodes[0].dir / "ringfort.yaml").read_text().replace("../tokens.yaml", str(tmp_path / "tokens.yaml")))
    for text in (start_fails(config)[1], piped(site, "config", "check", config).decode(), piped(site, "config", "check", config, "-o", "json").decode()):
        assert "sha256" in text and "long-secret" not in text


def test_clients_show_no_secret(site):
    with pytest.raises(ValueError, match="line break") as refused:
        ringfort.Client(**options(site, token=f"{site.token}\nx"))
    assert site.token not in "".join(traceback.format_exception(refused.value))
    assert is_text(str(ringfort.Error(400, {"detail": HOSTILE})))
    printed, refusal, message = run_js(site, """
        const { inspect } = await import("node:util");
        const running = store.get("none");
        show(inspect(store, { depth: 20 }));
        await running;
        try { new Client("https://127.0.0.1:1", { token: options.token + "\\nx" }); } catch (error) { show(inspect(error)); }
        show(new RingfortError(400, { detail: HOSTILE }).message);""".replace("HOSTILE", json.dumps(HOSTILE)))
    assert "line break" in refusal and site.token not in printed + refusal and is_text(message)
