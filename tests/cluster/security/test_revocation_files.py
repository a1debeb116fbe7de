"""The files through which an operator revokes access: a change to them must reach the node."""
import hashlib
import subprocess

import pytest
from harness.cluster import BIN, attempt, until
from harness.edge import make_cert, one_node

pytestmark = pytest.mark.slow
NEEDS_MOUNTS = pytest.mark.skipif(subprocess.run(["unshare", "-m", "true"], capture_output=True, check=False).returncode != 0,
                                  reason="mount namespaces need root")
SOURCES = {"tls.ca": "ca.crt", "tls.crl": "crl.pem", "auth.tokens_file": "tokens.yaml"}


def entry(name, role="admin"):
    return f"  - {{id: {name}, role: {role}, sha256: {hashlib.sha256(name.encode()).hexdigest()}}}\n"


def status(node, token):
    return node.request("GET", "/admin/v1/status", headers={"Authorization": f"Bearer {token}"}).status_code


@pytest.fixture
def site(tmp_path):
    """The folder that `init` writes for a cluster named like a development cluster, with a client certificate."""
    folder = tmp_path / "my site"
    for words in (("init", "dev", "n1=127.0.0.1"), ("cert", "client", "admin")):
        subprocess.run([BIN / "ringfort", *words, "--dir", folder], check=True, capture_output=True)
    return folder


@pytest.fixture
def node(site):
    """A stopped node with a certificate of the site's CA. Its session uses the client certificate."""
    with one_node(start=False) as cluster:
        node = cluster.nodes[0]
        make_cert(site, "ringfort://dev/node/n1", node.dir / "node")
        node.session.verify = str(site / "ca.crt")
        node.session.cert = (str(site / "clients/admin.crt"), str(site / "clients/admin.key"))
        del node.session.headers["Authorization"]
        yield node


def use_files(node, folder):
    node.configure({setting: f'"{folder / name}"' for setting, name in SOURCES.items()})


def with_mount(source, target, *command):
    """The command line that runs a command in a mount namespace of its own. Other kinds of propagation fail in a chroot."""
    script = 'mount --make-private "$(stat -c %m "$1")"; mount --bind "$0" "$1" && shift && exec "$@"'
    return ["unshare", "--mount", "--propagation", "unchanged", "sh", "-c", script, source, target, *command]


@NEEDS_MOUNTS
@pytest.mark.parametrize("setting", SOURCES)
@pytest.mark.parametrize("is_linked", [False, True], ids=["direct", "behind-a-link"])
def test_a_file_that_is_mounted_alone_is_refused(site, node, setting, is_linked):
    """A bind mount keeps the old file when the operator renames a new one over it."""
    use_files(node, site / "n1")
    target = site / "n1" / SOURCES[setting]
    if is_linked:
        link, target = target, target.rename(site / "n1/linked")
        link.symlink_to("linked")
    for command in ((BIN / "ringfort", "config", "check"), (BIN / "ringfortd", "--config")):
        done = subprocess.run(with_mount(site / SOURCES[setting], target, *command, node.dir / "ringfort.yaml"), text=True, capture_output=True,
                              timeout=60, check=False)
        assert done.returncode != 0 and f"error: {setting}" in done.stderr and "mount its directory" in done.stderr, done.stderr


@NEEDS_MOUNTS
def test_a_mounted_directory_passes_revocations_on(site, node, tmp_path):
    (tmp_path / "mounted").mkdir()
    use_files(node, tmp_path / "mounted")
    command = with_mount(site / "n1", tmp_path / "mounted", BIN / "ringfortd", "--config", node.dir / "ringfort.yaml")
    with (node.dir / "log").open("w") as log, subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=log) as process:
        try:
            until(lambda: attempt(node.put, "k", "v"), node.log)
            node.cluster.cli("cert", "revoke", "admin", "--dir", site)
            until(lambda: node.put("k", "v").status_code == 401, "the certificate is revoked")
        finally:
            process.terminate()


@pytest.mark.parametrize("text", [None, b"", b"# none\n", b"\xef\xbb\xbf", "# none\n".encode("utf-8-sig"), "# none\n".encode("utf-16")],
                         ids=["deleted", "empty", "comment", "bom", "bom-comment", "utf16-comment"])
def test_a_file_without_tokens_revokes_them(text):
    with one_node() as cluster:
        node, file = cluster.nodes[0], cluster.dir / "tokens.yaml"
        assert status(node, cluster.token) == 200
        file.unlink()
        if text is not None:
            file.write_bytes(text)
        until(lambda: status(node, cluster.token) == 401, "the token is revoked", 20)


@pytest.mark.parametrize("mistake", [entry("new", role="king"), "  - {id: [\n"], ids=["unknown-role", "syntax"])
def test_a_mistake_in_the_file_keeps_no_removed_token(mistake):
    """The tokens that are still in the file keep working, and no new one is added."""
    with one_node() as cluster:
        node, file = cluster.nodes[0], cluster.dir / "tokens.yaml"
        first = file.read_text()
        file.write_text(first + entry("removed") + entry("commented") + entry("kept"))
        assert node.request("POST", "/admin/v1/config/reload").ok and status(node, "removed") == 200
        file.write_text(first + "#" + entry("commented") + entry("added") + mistake + entry("kept"))
        assert node.request("POST", "/admin/v1/config/reload").status_code == 422
        assert [status(node, token) for token in ("removed", "commented", "added", "kept", cluster.token)] == [401, 401, 401, 200, 200]
