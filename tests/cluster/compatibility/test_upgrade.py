"""Nodes of two releases work in one cluster (src/format/doc/frame.md, section Versions)."""
import itertools
import signal
import struct
import subprocess

import pytest
from harness.cluster import BIN, until
from harness.edge import Raw, frame, frames, hello, make_cert, reconfigure, refused
from harness.listings import ITEMS


def start_next(node):
    """Starts the node with the server of the next release."""
    with open(node.dir / "log", "ab") as log:
        process = subprocess.Popen([BIN / "ringfortd-next", "--config", node.dir / "ringfort.yaml"],
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=log)
    until(lambda: answers(node), f"{node.name} answers")
    return process


def answers(node):
    try:
        return node.request("GET", "/health/ready").status_code == 200
    except OSError:
        return False


def wires(node):
    """Returns (peer, wire version) of every link since the last start."""
    lines = node.log().rpartition("event=started")[2].splitlines()
    words = [dict(word.split("=", 1) for word in line.split() if "=" in word) for line in lines if "event=peer_link_up" in line]
    return {(one["peer"], one["wire"]) for one in words}


def list_in_turn(nodes, **params):
    """The keys of a listing, of which each page comes from another node."""
    keys = []
    for node in itertools.cycle(nodes):
        answer = node.request("GET", ITEMS, params=params)
        assert answer.status_code == 200, answer.text
        keys += [item["key"] for item in answer.json()["items"]]
        params["cursor"] = answer.json().get("cursor")
        if params["cursor"] is None:
            return sorted(keys)


@pytest.mark.scenario
def test_rolling_upgrade(cluster):
    """One node after the other moves to a release with a newer wire version. Every strong read and listing returns the acknowledged
    writes meanwhile. Links between two releases use the older version, and in the end all use the newer one."""
    for node in cluster.nodes:
        reconfigure(node, {"log.level": "debug"})
    until(lambda: all(node.alive() == {"n1", "n2", "n3"} for node in cluster.nodes), "all alive")
    started, written = [], {}
    try:
        for turn, node in enumerate(cluster.nodes):
            node.stop()
            started.append(start_next(node))
            until(lambda: all(one.alive() == {"n1", "n2", "n3"} for one in cluster.nodes), "all alive")
            for writer in cluster.nodes:
                key = f"{turn} {writer.name}"
                assert writer.put(key, key).status_code == 201
                written[key] = key.encode()
            for reader in cluster.nodes:
                assert {key: reader.value(key, consistency="strong") for key in written} == written
            assert list_in_turn(cluster.nodes, limit=2, values="true") == sorted(written)
            assert list_in_turn(cluster.nodes, limit=1, prefix=f"{turn} ") == [f"{turn} {one.name}" for one in cluster.nodes]
            for peer in cluster.nodes[:turn + 1]:
                if peer is not node:
                    until(lambda: (peer.name, "2") in wires(node), f"{node.name} and {peer.name} use the newer version")
            for peer in cluster.nodes[turn + 1:]:
                until(lambda: (peer.name, "1") in wires(node), f"{node.name} and {peer.name} use the older version")
                assert (peer.name, "2") not in wires(node)
    finally:
        for process in started:
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 0


def test_unknown_kind_is_answered(shared, tmp_path):
    """An unknown message of a later release gets an answer with its request id, and the link stays open."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    raw = Raw(shared.nodes[0].peer_port, shared.dir / "ca.crt", cert)
    raw.send(hello("n9") + frame(999, b"later", request_id=4711) + frame(999, b"", request_id=4712))
    got = [one for one in frames(raw, 3)]
    assert [kind for kind, _ in got] == [1, 8, 8]
    assert [struct.unpack_from("<Q", fields)[0] for _, fields in got[1:]] == [4711, 4712]
    raw.close()


def test_no_version_in_common(shared, tmp_path):
    """Two releases without a common wire version get no link."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    refused(shared, cert, hello("n9", versions=(7, 9)), "no version of the protocol in common")
