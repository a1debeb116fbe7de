"""Which processes may connect as peers: C7. The refusing node logs the reason, since the other one gets only a TLS
alert."""
import shutil
import socket
import ssl
import subprocess

import pytest
from harness.cluster import Cluster, free_ports, until
from harness.edge import Process, frame, hello, make_ca, make_cert, reconfigure, refused, run

pytestmark = pytest.mark.bad_input


@pytest.mark.smoke
def test_wrong_ca(shared, tmp_path):
    """A certificate of another authority is refused."""
    cert = make_cert(make_ca(tmp_path / "ca"), "ringfort://dev/node/n2", tmp_path / "leaf")
    refused(shared, cert, hello("n2"), "certificate verify failed")


def test_no_certificate(shared):
    """A peer without a certificate is refused."""
    refused(shared, None, hello("n2"), "peer did not return a certificate")


def test_client_certificate_is_no_peer(shared, tmp_path):
    """A certificate of the right authority without a node's name is refused."""
    cert = make_cert(shared.dir, "ringfort://dev/role/admin", tmp_path / "leaf")
    refused(shared, cert, hello("n2"), "a client certificate cannot act as a peer")


def test_another_cluster(shared, tmp_path):
    """A certificate for another cluster is refused, whatever cluster the HELLO names."""
    cert = make_cert(shared.dir, "ringfort://prod/node/n2", tmp_path / "leaf")
    refused(shared, cert, hello("n2", "prod"), "it belongs to a cluster with a different name")
    refused(shared, cert, hello("n2", "dev"), "it belongs to a cluster with a different name")


def test_hello_must_match_the_certificate(shared, tmp_path):
    """A HELLO with another name than the certificate is refused."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    refused(shared, cert, hello("n2"), "its node name differs from the name in its certificate")


def node_id(shared, name):
    return next(int(n["id"], 16) for n in shared.nodes[0].status()["nodes"] if n["name"] == name)


def test_node_id_of_another(shared, tmp_path):
    """A node with a certificate for n9 cannot use n2's id, and the id of a link cannot change."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    refused(shared, cert, hello("n9", node=node_id(shared, "n2")), "it uses the node id of another member")
    refused(shared, cert, hello("n9") + hello("n9"), "it says hello twice")


def test_expired_certificate(shared, tmp_path):
    """An expired certificate is refused."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf", days=-1)
    refused(shared, cert, hello("n9"), "certificate has expired")


@pytest.mark.slow
def test_the_root_is_not_sent(shared):
    """Each peer has it, and would keep a copy for every link."""
    shown = subprocess.run(["openssl", "s_client", "-showcerts", "-connect", f"127.0.0.1:{shared.nodes[0].port + 1}"], input="", text=True,
                           capture_output=True, timeout=60)
    assert shown.stdout.count("BEGIN CERTIFICATE") == 1


def revoke(folder, cert):
    """Creates the CA's revocation list with this certificate, or an empty one for None. Returns its path."""
    (folder / "index.txt").write_text("")
    (folder / "ca.conf").write_text(f"[ca]\ndefault_ca=d\n[d]\ndatabase={folder}/index.txt\ndefault_md=sha256\ndefault_crl_days=2\n")
    ca = ("openssl", "ca", "-config", folder / "ca.conf", "-keyfile", folder / "ca.key", "-cert", folder / "ca.crt")
    if cert:
        run(*ca, "-revoke", cert)
    run(*ca, "-gencrl", "-out", folder / "crl.pem")
    return folder / "crl.pem"


@pytest.mark.slow
def test_revoked_certificate(tmp_path):
    """tls.crl: after a reload, a certificate on the revocation list is refused and others are accepted. An invalid list
    is reported with its line and changes nothing."""
    own = Cluster()
    try:
        n1, n2 = own.nodes[:2]
        cert = make_cert(own.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
        crl = revoke(own.dir, None)
        for node in (n1, n2):
            reconfigure(node, {"tls.crl": crl})
        until(lambda: n1.alive() == {"n1", "n2", "n3"}, "good certificates are taken, by both sides")
        refused(own, cert, hello("n9", "prod"), "it belongs to a cluster with a different name")  # the TLS handshake succeeds
        revoke(own.dir, cert[0])
        assert n1.request("POST", "/admin/v1/config/reload").status_code == 200
        refused(own, cert, hello("n9"), "certificate revoked")
        crl.write_text("nonsense")
        answer = n1.request("POST", "/admin/v1/config/reload")
        assert answer.status_code == 422 and "error: tls.crl: cannot use the revocation list" in answer.json()["problems"]
        refused(own, cert, hello("n9"), "certificate revoked")
    finally:
        own.close()


def test_no_hello_first(shared, tmp_path):
    """A link whose first frame is not a HELLO is closed."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    refused(shared, cert, frame(32, b""), "it did not begin with a hello")


def test_damaged_frame(shared, tmp_path):
    """A frame with a flipped bit, or of random bytes, ends the link."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    broken = bytearray(hello("n9"))
    broken[-1] ^= 1
    refused(shared, cert, bytes(broken), "a frame is corrupt")
    refused(shared, cert, b"\xff" * 64, "a frame is corrupt")


def test_tls_1_2_is_too_old(shared, tmp_path):
    """Peers need TLS 1.3."""
    cert = make_cert(shared.dir, "ringfort://dev/node/n9", tmp_path / "leaf")
    refused(shared, cert, hello("n9"), "unsupported protocol", ssl.TLSVersion.TLSv1_2)


def test_plain_text(shared):
    """Data that is not TLS is refused at the peer port."""
    node = shared.nodes[0]
    before = len(node.log())
    with socket.create_connection(("127.0.0.1", node.peer_port), timeout=30) as plain:
        plain.sendall(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        while plain.recv(4096):
            pass
    until(lambda: "this port is for TLS between nodes" in node.log()[before:], "the reason in the log")


def test_two_nodes_of_one_name(shared, tmp_path):
    """A second n3 with an empty directory is refused while n3 is alive, and logs the reason."""
    n3 = shared.nodes[2]
    shutil.copytree(n3.dir, tmp_path / "n3", ignore=shutil.ignore_patterns("data", "log", "pid"))
    config = (tmp_path / "n3/ringfort.yaml").read_text()
    port = free_pair()
    config = config.replace(f':{n3.port}"', f':{port}"', 1).replace(
        f'peer: "127.0.0.1:{n3.peer_port}"', f'peer: "127.0.0.1:{port + 1}"')
    config = config.replace("../", f"{shared.dir}/")
    (tmp_path / "n3/ringfort.yaml").write_text(config)
    with Process(tmp_path / "n3/ringfort.yaml", tmp_path / "n3/log") as twin:
        twin.wait_log("event=cluster_refuses")
        assert "n3" in [line for line in twin.log().splitlines() if "cluster_refuses" in line][0]
    shared.nodes[0].sees("n1", "n2", "n3")
    assert len(shared.nodes[0].status()["nodes"]) == 3


def free_pair():
    return free_ports(2)
