"""Certificates that expire, intermediate authorities, revocation lists and curves."""
import datetime
import socket
import ssl
import time

import pytest
from harness.cluster import until
from harness.edge import Raw, hello, make_ca, one_node, run

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]
STATUS = "GET /admin/v1/tables HTTP/1.1\r\nHost: a\r\n\r\n"
ROLE, PEER = "ringfort://dev/role/admin", "ringfort://dev/node/n9"


def as_time(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC).strftime("%Y%m%d%H%M%SZ")


class Authority:
    """Uses ca.crt and ca.key of a folder."""

    def __init__(self, folder, is_root=True):
        self.folder, self.is_root = folder, is_root
        (folder / "index.txt").write_text("")
        (folder / "ca.conf").write_text(f"[ca]\ndefault_ca=d\n[d]\ndatabase={folder}/index.txt\nnew_certs_dir={folder}\nrand_serial=yes\n"
                                        "unique_subject=no\ndefault_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n")

    def ca(self, *words):
        run("openssl", "ca", "-batch", "-config", self.folder / "ca.conf", "-keyfile", self.folder / "ca.key", "-cert", self.folder / "ca.crt", *words)

    def sign(self, out, extensions, end=None, curve="P-256"):
        crt, key, csr, ext = (out.with_suffix(suffix) for suffix in (".crt", ".key", ".csr", ".ext"))
        ext.write_text(extensions)
        run("openssl", "req", "-newkey", "ec", "-pkeyopt", f"ec_paramgen_curve:{curve}", "-nodes", "-subj", f"/CN={out.parent.name}-{out.name}",
            "-keyout", key, "-out", csr)
        self.ca("-notext", "-in", csr, "-extfile", ext, "-enddate", as_time(end or time.time() + 86400), "-out", crt)
        return crt, key

    def issue(self, uri, out, **more):
        """Returns the files of a certificate with its chain, and of its key."""
        crt, key = self.sign(out, f"subjectAltName=URI:{uri},IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth\n", **more)
        crt.write_text(crt.read_text() + ("" if self.is_root else (self.folder / "ca.crt").read_text()))
        return crt, key

    def below(self, folder, **more):
        folder.mkdir()
        self.sign(folder / "ca", "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n", **more)
        return Authority(folder, is_root=False)

    def crl(self, *revoked, end=None):
        for crt in revoked:
            self.ca("-revoke", crt)
        self.ca("-gencrl", "-crl_lastupdate", as_time(time.time() - 7200), "-crl_nextupdate", as_time(end or time.time() + 86400),
                "-out", self.folder / "own.crl")
        return (self.folder / "own.crl").read_text()


@pytest.fixture
def node():
    """It has one thread, because each has its own key for session tickets."""
    with one_node({"node.threads": 1}) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def root(node, tmp_path):
    """Signs the node's next certificate. The authority of a development cluster allows no others below it."""
    authority = Authority(make_ca(tmp_path / "root"))
    trusted = node.cluster.dir / "ca.crt"
    trusted.write_text(trusted.read_text() + (authority.folder / "ca.crt").read_text())
    authority.issue("ringfort://dev/node/n1", node.dir / "node")
    return authority


def set_tls(node, setting):
    config = node.dir / "ringfort.yaml"
    config.write_text(config.read_text().replace("tls:     {", f"tls:     {{{setting}, "))


def reload(node):
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 200, answer.text


class Session(Raw):
    """A client that resumes its last session, if the node agrees."""

    def __init__(self, node, cert, version):
        self.port, self.session, self.socket = node.port, None, None
        self.context = ssl.create_default_context(cafile=node.cluster.dir / "ca.crt")
        self.context.load_cert_chain(*cert)
        self.context.maximum_version = version

    def status(self):
        """Of a request on a new connection, which stays open."""
        if self.socket:
            self.close()
        self.kept = b""
        self.socket = self.context.wrap_socket(socket.create_connection(("127.0.0.1", self.port), timeout=30), server_hostname="127.0.0.1",
                                               session=self.session)
        status = self.send(STATUS).response()[0]
        self.session = self.socket.session
        return status


@pytest.mark.slow
def test_a_role_ends_with_its_certificate(node, root, tmp_path):
    """It ends for resumed sessions and for open connections, also when it is the authority or its list that expires."""
    end = int(time.time()) + 15
    brief, listed = root.below(tmp_path / "brief", end=end), root.below(tmp_path / "listed")
    (node.dir / "crl.pem").write_text(root.crl() + brief.crl() + listed.crl(end=end))
    set_tls(node, "crl: crl.pem")
    reload(node)
    certs = root.issue(ROLE, tmp_path / "a", end=end), brief.issue(ROLE, tmp_path / "b"), listed.issue(ROLE, tmp_path / "c")
    sessions = [Session(node, cert, version) for cert in certs for version in VERSIONS]
    for session in sessions:
        assert (session.status(), session.status()) == (200, 200) and session.socket.session_reused
    until(lambda: time.time() > end + 1, "the certificates have expired")
    assert sessions[0].send(STATUS).response()[0] == 401 and sessions[0].closed()
    assert [session.status() for session in sessions] == [401] * len(sessions)


def test_a_revoked_authority(node, root, tmp_path):
    """Its clients and nodes are refused. An authority above the issuer needs no list."""
    middle = root.below(tmp_path / "middle")
    lower = middle.below(tmp_path / "lower")
    client, peer, deep = middle.issue(ROLE, tmp_path / "client"), middle.issue(PEER, tmp_path / "peer"), lower.issue(ROLE, tmp_path / "deep")
    deep[0].write_text(deep[0].read_text() + (middle.folder / "ca.crt").read_text())
    set_tls(node, "crl: crl.pem")

    def statuses(*lists):
        (node.dir / "crl.pem").write_text("".join(lists))
        reload(node)
        return [Session(node, cert, VERSIONS[1]).status() for cert in (client, deep)]
    assert statuses(root.crl(), middle.crl(), lower.crl()) == [200, 200]
    assert statuses(root.crl(), lower.crl()) == [401, 200]
    assert statuses(root.crl(), lower.crl(deep[0])) == [401, 401]
    assert statuses(root.crl(middle.folder / "ca.crt"), middle.crl()) == [401, 401]
    assert Raw(node.peer_port, node.cluster.dir / "ca.crt", peer).send(hello("n9")).closed()
    node.wait_log("certificate revoked")


def test_a_revoked_client_loses_its_open_connections(node, root, tmp_path):
    """Also with a resumed session, in which it has not shown its authority again, and for a watch. Other clients keep their role."""
    middle, other = root.below(tmp_path / "middle"), root.below(tmp_path / "other")
    certs = root.issue(ROLE, tmp_path / "a"), middle.issue(ROLE, tmp_path / "b"), other.issue(ROLE, tmp_path / "c")
    reload(node)
    sessions = [Session(node, cert, version) for cert in certs for version in VERSIONS]
    for session in sessions:
        assert (session.status(), session.status()) == (200, 200) and session.socket.session_reused
    watcher = Session(node, certs[0], VERSIONS[1])
    assert watcher.status() == 200
    after = node.put("k", "v").json()["version"]
    watcher.send(f"GET /api/v1/tables/default/items/k?wait=60s&after={after} HTTP/1.1\r\nHost: a\r\n\r\n")
    (node.dir / "crl.pem").write_text(root.crl(certs[0][0], middle.folder / "ca.crt") + middle.crl() + other.crl())
    set_tls(node, "crl: crl.pem")
    reload(node)
    assert [session.send(STATUS).response()[0] for session in sessions] == [401] * 4 + [200] * 2
    assert sessions[0].closed() and watcher.response(head=True)[0] == 304


@pytest.mark.parametrize("fault", ["has expired", "is revoked"])
def test_a_link_ends_with_its_certificate(node, root, tmp_path, fault):
    end = int(time.time()) + 8 if fault == "has expired" else None
    peer = root.issue(PEER, tmp_path / "peer", end=end)
    reload(node)
    link = Raw(node.peer_port, node.cluster.dir / "ca.crt", peer).send(hello("n9"))
    assert link.socket.recv(4096), "the node says hello"
    if end is None:
        (node.dir / "crl.pem").write_text(root.crl(peer[0]))
        set_tls(node, "crl: crl.pem")
        reload(node)
    node.wait_log(f"its certificate {fault}")
    assert link.closed()


def test_a_revoked_member_relays_no_more(node, root, tmp_path):
    """Members hand their clients' requests over on connections of their own, and name the role themselves."""
    member = root.issue("ringfort://dev/node/n1", tmp_path / "member")
    reload(node)
    relay = Session(node, member, VERSIONS[1])
    relay.port = node.peer_port
    relay.context.set_alpn_protocols(["http/1.1"])
    assert relay.status() == 401
    assert relay.send(STATUS.replace("Host:", "Ringfort-Role: admin\r\nHost:")).response()[0] == 200
    (node.dir / "crl.pem").write_text(root.crl(member[0]))
    set_tls(node, "crl: crl.pem")
    reload(node)
    relay.socket.settimeout(20)  # an idle one is closed after a minute
    assert relay.closed()


def test_a_list_that_would_lock_the_node_out(node, root, tmp_path):
    """`config check` and a reload name the cause. The list of the node's issuer is enough."""
    middle = root.below(tmp_path / "middle")
    middle.issue("ringfort://dev/node/n1", node.dir / "node")
    set_tls(node, "crl: crl.pem")

    def check(text):
        (node.dir / "crl.pem").write_text(text)
        return node.cluster.cli("config", "check", node.dir / "ringfort.yaml", check=False)
    assert check(middle.crl()).returncode == 0
    for text, cause in ((root.crl(), "'/CN=middle-ca' is missing"), (middle.crl(end=time.time() - 60), "has expired"),
                        (root.crl(middle.folder / "ca.crt") + middle.crl(), "revokes the certificate")):
        done = check(text)
        assert done.returncode == 2 and "tls.crl" in done.stderr and cause in done.stderr
        assert cause in node.request("POST", "/admin/v1/config/reload").text


@pytest.mark.parametrize("curve", ["P-384", "P-521"])
def test_curves(node, root, tmp_path, curve):
    """For the certificates of node and client."""
    root.issue("ringfort://dev/node/n1", node.dir / "node", curve=curve)
    reload(node)
    client = root.issue(ROLE, tmp_path / "client", curve=curve)
    assert [Session(node, client, version).status() for version in VERSIONS] == [200, 200]
