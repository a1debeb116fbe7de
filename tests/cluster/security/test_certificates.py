"""Certificates that expire, intermediate authorities, revocation lists and curves."""
import datetime
import re
import socket
import ssl
import time

import pytest
from harness.cluster import Cluster, until
from harness.edge import Raw, hello, make_ca, make_cert, one_node, run, start_fails
from harness.mishaps import set_clock
from harness.rights import Client
from harness.settings import SHORT_TIMEOUT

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

    def sign(self, out, extensions, end=None, curve="P-256", start=None):
        crt, key, csr, ext = (out.with_suffix(suffix) for suffix in (".crt", ".key", ".csr", ".ext"))
        ext.write_text(extensions)
        run("openssl", "req", "-newkey", "ec", "-pkeyopt", f"ec_paramgen_curve:{curve}", "-nodes", "-subj", f"/CN={out.parent.name}-{out.name}",
            "-keyout", key, "-out", csr)
        self.ca("-notext", "-in", csr, "-extfile", ext, "-enddate", as_time(end or time.time() + 86400), "-out", crt,
                *(("-startdate", as_time(start)) if start else ()))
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

    def crl(self, *revoked, start=None, end=None):
        for crt in revoked:
            self.ca("-revoke", crt)
        self.ca("-gencrl", "-crl_lastupdate", as_time(start or time.time() - 7200), "-crl_nextupdate", as_time(end or time.time() + 86400),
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
    node.wait_log("the certificate has expired")
    assert [session.status() for session in sessions] == [401] * len(sessions)


def test_a_refused_certificate_is_explained(node, root, tmp_path):
    """The client learns the reason, and the log names the certificate. A flood of such requests is not logged in full."""
    end, foreign = int(time.time()) - 3600, Authority(make_ca(tmp_path / "foreign", "unknown CA"))
    expired, revoked = root.issue(ROLE, tmp_path / "expired", end=end), root.issue(ROLE, tmp_path / "revoked")
    (node.dir / "crl.pem").write_text(root.crl(revoked[0]))
    set_tls(node, "crl: crl.pem")
    reload(node)
    reasons = {expired: time.strftime("has expired: it was valid until %Y-%m-%dT%H:%M:%SZ", time.gmtime(end)), revoked: "is revoked",
               foreign.issue(ROLE, tmp_path / "stranger"): "is from a CA that is not in this node's tls.ca",
               root.issue("ringfort://other/role/admin", tmp_path / "elsewhere"): "names no role"}
    for cert, reason in reasons.items():
        answer = Client(node.cluster, cert=tuple(map(str, cert))).ask(node, "GET", "/admin/v1/tables")
        assert answer.status_code == 401 and reason in answer.json()["detail"] and "Bearer" not in answer.text, answer.text
        node.wait_log(f"the certificate {reason}")
    assert re.search(r'event=client_certificate_refused remote=127.0.0.1:\d+ name="[^"]*-expired" serial="[0-9A-F]+"', node.log())
    said = node.cluster.cli("status", "--url", node.url, "--ca", node.cluster.dir / "ca.crt", "--client-cert", expired[0], "--client-key", expired[1],
                            check=False).stderr
    assert "has expired" in said and str(expired[0]) in said and "RINGFORT_TOKEN" not in said
    assert Client(node.cluster, node.cluster.token, tuple(map(str, expired))).ask(node, "GET", "/admin/v1/tables").ok
    flood = Session(node, expired, VERSIONS[1])
    assert {flood.status() for _ in range(30)} == {401} and node.log().count("client_certificate_refused") <= 20


@pytest.mark.slow
def test_a_certificate_that_expires_soon_is_reported(node, root, tmp_path):
    """Also on a resumed session, and on a connection that was opened before the warnings begin."""
    now, hour, day = int(time.time()), 3600, 86400
    ca = root.folder / "ca.crt"  # it must outlast the clients' certificates
    run("openssl", "x509", "-in", ca, "-key", root.folder / "ca.key", "-days", "100", "-out", tmp_path / "longer.crt")
    trusted = node.cluster.dir / "ca.crt"
    trusted.write_text(trusted.read_text().replace(ca.read_text(), (tmp_path / "longer.crt").read_text()))
    reload(node)

    def connect(name, start, end):
        session = Session(node, root.issue(ROLE, tmp_path / name, start=now + start, end=now + end), VERSIONS[1])
        assert (session.status(), session.status(), session.status()) == (200, 200, 200) and session.socket.session_reused
        return session

    def logged():
        return re.findall(r'event=client_certificate_expires remote=127.0.0.1:\d+ name="[^"]*-(\w+)" serial="[0-9A-F]+" .* expires at (\S+),', node.log())

    def is_reported():
        return "client_certificate_expires" in [one["code"] for one in node.request("GET", "/admin/v1/health").json()["problems"]]
    connect("brief", -6 * day, day)
    later = connect("later", -300 * day, 30 * day + 3 * hour)
    assert not is_reported()
    connect("ending", -300 * day, 3 * day)
    until(lambda: is_reported() and logged(), "health and the log warn")
    assert logged() == [("ending", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now + 3 * day)))]
    assert 'ringfort_node_problem{code="client_certificate_expires"} 1' in node.request("GET", "/metrics").text
    flood = connect("flood", -300 * day, 3 * day)
    assert {flood.status() for _ in range(30)} == {200} and len(logged()) == 2
    assert later.status() == 200
    set_clock(node, 2 * hour * 1000)
    until(lambda: later.send(STATUS).response()[0] == 200 and not is_reported(), "the problem ends")
    set_clock(node, 4 * hour * 1000)
    until(lambda: later.send(STATUS).response()[0] == 200 and is_reported() and logged()[-1][0] == "later", "the open connection is reported")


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


@pytest.mark.slow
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


# ---- Removing a CA ----

def trust(node, *authorities):
    """Gives the node a CA file of its own, with the cluster's CA and these."""
    (node.dir / "trusted.crt").write_text("".join((folder / "ca.crt").read_text() for folder in (node.cluster.dir, *(one.folder for one in authorities))))
    node.configure({"tls.ca": "trusted.crt"})


@pytest.mark.slow
def test_clients_of_a_removed_ca(node, tmp_path):
    """Their open connections, resumed sessions, long polls and event streams end. Both CAs have the same name, and the other one's clients go on."""
    removed, kept = Authority(make_ca(tmp_path / "removed")), Authority(make_ca(tmp_path / "kept"))
    certs = removed.issue(ROLE, tmp_path / "a"), removed.below(tmp_path / "middle").issue(ROLE, tmp_path / "b")
    certs += (make_cert(node.cluster.dir, ROLE, tmp_path / "c"),)
    trust(node, removed)
    reload(node)
    sessions = [Session(node, cert, version) for cert in certs for version in VERSIONS]
    watcher, reader = (Session(node, certs[0], VERSIONS[1]) for _ in range(2))
    for session in (*sessions, watcher, reader):
        assert (session.status(), session.status()) == (200, 200) and session.socket.session_reused
    after = node.put("k", "v").json()["version"]
    watcher.send(f"GET /api/v1/tables/default/items/k?wait=60s&after={after} HTTP/1.1\r\nHost: a\r\n\r\n")
    assert reader.send("GET /admin/v1/events HTTP/1.1\r\nHost: a\r\n\r\n").response(head=True)[0] == 200
    trust(node, kept)
    reload(node)
    assert node.put("k", "secret").ok and node.request("POST", "/admin/v1/log-level", json={"level": "info"}).ok
    assert [session.send(STATUS).response()[0] for session in sessions] == [401] * 4 + [200] * 2
    assert sessions[0].closed() and watcher.response(head=True)[0] == 304
    while reader.more():
        assert b"log-level" not in reader.kept
    assert [session.status() for session in sessions] == [401] * 4 + [200] * 2


@pytest.mark.slow
def test_a_renewed_ca_keeps_its_connections(node, tmp_path):
    """Its certificate is another one, but its key is the same."""
    authority = Authority(make_ca(tmp_path / "ca"))
    trust(node, authority)
    reload(node)
    session = Session(node, authority.issue(ROLE, tmp_path / "client"), VERSIONS[1])
    assert session.status() == 200
    run("openssl", "x509", "-in", tmp_path / "ca/ca.crt", "-signkey", tmp_path / "ca/ca.key", "-days", "9", "-out", tmp_path / "renewed.crt")
    (tmp_path / "renewed.crt").rename(tmp_path / "ca/ca.crt")
    trust(node, authority)
    reload(node)
    assert session.send(STATUS).response()[0] == 200


@pytest.mark.slow
@pytest.mark.settings(SHORT_TIMEOUT)
def test_a_node_of_a_removed_ca(tmp_path):
    """The others close the links that they have dialed and those that they have accepted, although the node itself still trusts them."""
    removed = Authority(make_ca(tmp_path / "removed"))
    with Cluster(start=False) as cluster:
        n1, n2, n3 = cluster.nodes
        removed.issue("ringfort://dev/node/n3", n3.dir / "peer")
        n3.configure({"tls.cert": "peer.crt", "tls.key": "peer.key", "tls.client_cert": "node.crt", "tls.client_key": "node.key"})
        for node in cluster.nodes:
            trust(node, removed)
        cluster.start_all()
        until(lambda: all(node.put(f"k{i}", "v", w=3).ok for node in cluster.nodes for i in range(8)), "all links are up")
        for node in (n1, n2):
            trust(node)
            reload(node)
        assert n1.put("k0", "secret").ok and n1.put("k1", "v", w=3).status_code >= 500
        assert n3.put("k2", "forged").status_code >= 500 and n3.get("k0", consistency="strong").status_code >= 500
        assert n1.value("k2", consistency="strong") == b"v"
        n1.wait_log("its CA is no longer in tls.ca")


@pytest.mark.slow
def test_a_member_of_a_removed_ca_relays_no_more(node, tmp_path):
    removed = Authority(make_ca(tmp_path / "removed"))
    trust(node, removed)
    reload(node)
    relay = Session(node, removed.issue("ringfort://dev/node/n1", tmp_path / "member"), VERSIONS[1])
    relay.port = node.peer_port
    relay.context.set_alpn_protocols(["http/1.1"])
    assert relay.status() == 401
    trust(node)
    reload(node)
    relay.socket.settimeout(20)  # an idle one is closed after a minute
    assert relay.closed()


# ---- Revocations and faulty files ----

@pytest.mark.slow
@pytest.mark.parametrize("fault", ["key", "expired certificate", "revoked certificate"])
def test_a_faulty_node_certificate_delays_no_revocation(node, root, tmp_path, fault):
    """The node keeps its former certificate, but uses the new CRL and the new CA file."""
    removed = Authority(make_ca(tmp_path / "removed", "removed CA"))
    trust(node, removed)
    (node.dir / "crl.pem").write_text(root.crl() + removed.crl())
    set_tls(node, "crl: crl.pem")
    reload(node)
    certs = root.issue(ROLE, tmp_path / "a"), removed.issue(ROLE, tmp_path / "b"), root.issue(ROLE, tmp_path / "c")
    sessions = [Session(node, cert, VERSIONS[1]) for cert in certs]
    assert [session.status() for session in sessions] == [200] * 3
    if fault == "key":
        (node.dir / "node.key").write_text(certs[0][1].read_text())
    elif fault == "expired certificate":
        make_cert(root.folder, "ringfort://dev/node/n1", node.dir / "node", days=-1)
    (node.dir / "crl.pem").write_text(root.crl(certs[0][0], *([node.dir / "node.crt"] if fault == "revoked certificate" else [])) + removed.crl())
    trust(node)
    assert node.request("POST", "/admin/v1/config/reload").status_code == 422
    assert [session.send(STATUS).response()[0] for session in sessions] == [401, 401, 200]
    assert [session.status() for session in sessions] == [401, 401, 200]


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["deleted", "emptied", "expired", "older", "without the root's list"])
def test_a_faulty_crl_undoes_no_revocation(node, root, tmp_path, fault):
    """The node keeps the former CRL, still notices a removed CA, and does not start with the file."""
    removed, middle = Authority(make_ca(tmp_path / "removed", "removed CA")), root.below(tmp_path / "middle")
    own = root.below(tmp_path / "own")
    own.issue("ringfort://dev/node/n1", node.dir / "node")
    certs = middle.issue(ROLE, tmp_path / "a"), removed.issue(ROLE, tmp_path / "b"), own.issue(ROLE, tmp_path / "c")
    crl, others = node.dir / "crl.pem", middle.crl() + removed.crl() + own.crl()
    texts = {"emptied": "", "expired": root.crl(end=time.time() - 60) + others, "older": root.crl() + others, "without the root's list": others}
    newest = root.crl(middle.folder / "ca.crt") + others
    crl.write_text(newest)
    trust(node, removed)
    set_tls(node, "crl: crl.pem")
    reload(node)

    def statuses():
        return [Session(node, cert, VERSIONS[1]).status() for cert in certs]
    assert statuses() == [401, 200, 200]
    crl.unlink()
    if fault != "deleted":
        crl.write_text(texts[fault])
    trust(node)
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 422 and "tls.crl" in answer.json()["problems"] and statuses() == [401, 401, 200]
    node.kill()
    assert node.cluster.cli("config", "check", node.dir / "ringfort.yaml", check=False).returncode == 2
    code, said = start_fails(node.dir / "ringfort.yaml")
    assert code != 0 and "tls.crl" in said, said


@pytest.mark.slow
def test_only_a_newer_crl_may_drop_a_revocation(node, root, tmp_path):
    """A node also remembers the CRL that it has started with."""
    client = root.issue(ROLE, tmp_path / "client")
    crl, older, index = node.dir / "crl.pem", root.crl(), (root.folder / "index.txt").read_text()
    node.stop()
    crl.write_text(root.crl(client[0]))
    set_tls(node, "crl: crl.pem")
    node.start()
    node.kill()
    crl.write_text(older)
    assert "older than" in start_fails(node.dir / "ringfort.yaml")[1]
    (root.folder / "index.txt").write_text(index)
    root.ca("-gencrl", "-crldays", "1", "-out", crl)
    node.start()
    assert Session(node, client, VERSIONS[1]).status() == 200


@pytest.mark.slow
def test_a_removed_intermediate_ca(node, root, tmp_path):
    """Connections that need it in the CA file end. A client that sends it itself goes on, as it could on a new connection."""
    middle = root.below(tmp_path / "middle")
    bare, peer = middle.sign(tmp_path / "a", f"subjectAltName=URI:{ROLE}\n"), middle.sign(tmp_path / "peer", f"subjectAltName=URI:{PEER}\n")
    trust(node, middle)
    reload(node)
    sessions = [Session(node, cert, version) for cert in (bare, middle.issue(ROLE, tmp_path / "b")) for version in VERSIONS]
    for session in sessions:
        assert (session.status(), session.status()) == (200, 200) and session.socket.session_reused
    link = Raw(node.peer_port, node.cluster.dir / "ca.crt", peer).send(hello("n9"))
    assert link.socket.recv(4096), "the node says hello"
    trust(node)
    reload(node)
    assert [session.send(STATUS).response()[0] for session in sessions] == [401, 401, 200, 200]
    assert [session.status() for session in sessions] == [401, 401, 200, 200]
    node.wait_log("its CA is no longer in tls.ca")
    assert link.closed()


@pytest.mark.slow
def test_every_crl_of_an_issuer_counts(node, root, tmp_path):
    """OpenSSL alone consults only one of several lists that have the same date."""
    client, peer, kept = root.issue(ROLE, tmp_path / "client"), root.issue(PEER, tmp_path / "peer"), root.issue(ROLE, tmp_path / "kept")
    issued = time.time() - 7200
    lists = [root.crl(start=issued), root.crl(client[0], peer[0], start=issued)]
    set_tls(node, "crl: crl.pem")
    for order in (lists, lists[::-1]):
        (node.dir / "crl.pem").write_text("".join(order))
        reload(node)
        assert [Session(node, cert, version).status() for cert in (client, kept) for version in VERSIONS] == [401, 401, 200, 200]
        assert Raw(node.peer_port, node.cluster.dir / "ca.crt", peer).send(hello("n9")).closed()
        node.wait_log("certificate revoked")


@pytest.mark.slow
@pytest.mark.parametrize("setting", ["tls.crl", "tls.ca"])
def test_an_indented_pem_block_is_refused(node, root, tmp_path, setting):
    """OpenSSL would skip it without an error. A byte order mark and a block that is commented out are fine."""
    file, text = node.dir / "file.pem", root.crl() if setting == "tls.crl" else (node.cluster.dir / "ca.crt").read_text()
    node.configure({setting: "file.pem"})
    file.write_text("\ufeff" + text + "".join("# " + line for line in text.splitlines(True)))
    reload(node)
    file.write_text(text + " " + text)
    answer = node.request("POST", "/admin/v1/config/reload")
    assert answer.status_code == 422 and setting in answer.json()["problems"]
    assert f"-----BEGIN in line {len(text.splitlines()) + 1} " in answer.json()["problems"]
