"""No restore brings back access that was revoked after the backup or snapshot. Saved roles and tokens wait until an operator activates them."""
import hashlib
import json
import shutil
import subprocess

import pytest
from harness.backups import backup, run
from harness.cluster import BIN, Cluster, Node, attempt, each, until
from harness.edge import make_cert, start_fails
from harness.mishaps import launch, wait_ready, wipe
from harness.rights import Client, make_token, set_role
from harness.settings import SHORT_DEATH
from harness.transfer import environment

pytestmark = pytest.mark.slow


def grant(cluster):
    """Returns clients with the tokens `kept`, `revoked` and `boss`."""
    node = cluster.nodes[0]
    for role in ("shop", "gone"):
        set_role(node, role)
    assert node.put("k", "v", w=len(cluster.nodes)).ok
    return [make_token(cluster, node, name, role) for name, role in (("kept", "shop"), ("revoked", "shop"), ("boss", "admin"))]


def revoke(cluster):
    node = cluster.nodes[0]
    for path in ("tokens/revoked", "tokens/boss", "roles/gone"):
        assert node.request("DELETE", f"/admin/v1/{path}").ok
    set_role(node, "shop", allow=["read"])


def statuses(node, clients):
    for client in clients:
        client.session.verify = node.session.verify
    return [client.item(node, "GET", "k").status_code for client in clients]


def names(node, kind, member=None):
    """Of the cluster's active roles or tokens, or of those in `member`."""
    listed = node.request("GET", f"/admin/v1/{kind}").json()[member or kind]
    return sorted(one.get("id") or one["name"] for one in listed if one["source"] == "cluster")


def certified(cluster, role, tmp_path):
    return Client(cluster, cert=tuple(map(str, make_cert(cluster.dir, f"ringfort://dev/role/{role}", tmp_path / role))))


# ---- Backups ----

def test_a_restore_into_the_same_cluster_changes_no_access(cluster, tmp_path):
    node, clients = cluster.nodes[0], [*grant(cluster), certified(cluster, "gone", tmp_path)]
    run("create", "--to", tmp_path / "backups", cluster=cluster)
    revoke(cluster)
    report = backup("restore", "--from", tmp_path / "backups", "--replace", cluster=cluster)
    assert statuses(node, clients) == [200, 401, 401, 403] and clients[0].item(node, "PUT", "k", data="w").status_code == 403
    assert sorted(report["tokens"]) == ["dev", "kept"] and report["inactive_tokens"] == names(node, "tokens", "inactive") == []


def test_a_new_cluster_activates_only_what_the_operator_names(cluster, tmp_path):
    clients = grant(cluster)
    run("create", "--to", tmp_path / "backups", cluster=cluster)
    with Cluster() as new:
        node = new.nodes[0]
        clients.append(certified(new, "gone", tmp_path))
        said = run("restore", "--from", tmp_path / "backups", cluster=new).stdout
        assert all(statuses(one, clients) == [401, 401, 401, 403] for one in new.nodes)
        assert "inactive" in new.ask(node, "token", "ls") and names(node, "roles", "inactive") == ["gone", "shop"]
        assert "no inactive token 'none'" in new.ask(node, "token", "activate", "kept", "none", code=2)
        assert node.request("POST", "/admin/v1/tokens/kept/activate").status_code == 422, "its role is inactive"
        new.ask(node, "role", "set", "shop", "default", "--allow", "read")
        new.ask(node, "token", "activate", "kept")
        assert statuses(node, clients) == [200, 401, 401, 403] and clients[0].item(node, "PUT", "k", data="w").status_code == 403
        new.ask(node, "token", "revoke", "revoked")
        new.restart()
        assert statuses(node, clients) == [200, 401, 401, 403]
        (line,) = [line.split() for line in said.splitlines() if line.endswith("--all")]
        subprocess.run([BIN / line[0], *line[1:]], env=environment(new), check=True)
        assert all(statuses(one, clients) == [200, 401, 200, 200] for one in new.nodes)
        assert names(node, "tokens", "inactive") == names(node, "roles", "inactive") == []


def test_a_backup_leaves_inactive_tokens_out(cluster):
    node = cluster.nodes[0]
    assert node.request("PUT", "/admin/v1/tokens/saved/inactive", json={"role": "admin", "sha256": "cd" * 32}).ok
    assert "saved" not in json.dumps(node.request("GET", "/admin/v1/inventory").json()["tokens"])
    assert "cd" * 32 not in node.request("GET", "/admin/v1/tokens").text


def test_an_inactive_token_does_not_hide_one_in_the_tokens_file(cluster):
    node = cluster.nodes[0]
    assert node.request("PUT", "/admin/v1/tokens/dev/inactive", json={"role": "admin", "sha256": "cd" * 32}).ok
    assert "in the tokens file" in cluster.ask(node, "token", "revoke", "dev", code=1)


def test_nodes_refuse_a_restore_that_adds_active_tokens(cluster):
    """The command line of 0.4.0 sends these requests after it has filled the tables, and before it opens them."""
    node = cluster.nodes[0]
    set_role(node, "shop")

    def define(**more):
        assert node.request("PUT", "/admin/v1/tables/t", json={"version": 1, "table": "t", **more}).ok

    def add(name):
        return [node.request("PUT", f"/admin/v1/roles/{name}", json={"tables": ["t"], "allow": ["read"]}).status_code,
                node.request("PUT", f"/admin/v1/tokens/{name}", json={"role": "admin", "sha256": name * 64}).status_code]
    restoring = {"backup": "b", "source": "all.t.0123456789abcdef", "id": "a1", "units": 1}
    define(restoring={**restoring, "done": [0]})
    assert add("a") == [200, 201]
    define(restoring={**restoring, "done": [1]})
    assert add("b") == [409, 409]
    set_role(node, "shop", allow=["read"])
    define()
    assert add("b") == [200, 201]


# ---- Snapshots ----

def take_snapshots(cluster):
    for node in cluster.nodes:
        cluster.ask(node, "snapshot", "create", "--name", "all")
        shutil.rmtree(node.dir / "backup", ignore_errors=True)
        shutil.copytree(node.dir / "data/snapshots", node.dir / "backup")


def restore(node, *flags):
    shutil.rmtree(node.dir / "data")
    return node.cluster.cli("storage", "restore", *(node.dir / "backup").iterdir(), "--data-dir", node.dir / "data", *flags).stdout


def start_watched(nodes, clients):
    """Starts the nodes. None of their responses may accept one of the clients, not even the first."""
    for node in nodes:
        launch(node)
    for node in nodes:
        def is_refused(node=node):
            seen = attempt(statuses, node, clients) or [503]
            assert set(seen) <= {401, 403, 503}
            return 503 not in seen
        until(is_refused, f"{node.name} refuses the clients")


def rotate_kept(cluster):
    """Returns clients with the previous and the new secret of a token in its grace period."""
    previous = grant(cluster)[0]
    return [previous, Client(cluster, cluster.nodes[0].request("POST", "/admin/v1/tokens/kept/rotate").json()["token"])]


def test_a_backup_has_only_the_new_secret_of_a_rotated_token(cluster, tmp_path):
    clients = rotate_kept(cluster)
    run("create", "--to", tmp_path / "backups", cluster=cluster)
    assert "kept" in backup("restore", "--from", tmp_path / "backups", "--replace", cluster=cluster)["tokens"]
    assert statuses(cluster.nodes[0], clients) == [200, 200]
    with Cluster() as new:
        run("restore", "--from", tmp_path / "backups", cluster=new)
        assert "activate it first" in new.ask(new.nodes[0], "token", "rotate", "kept", code=1)
        new.ask(new.nodes[0], "token", "activate", "kept")
        assert statuses(new.nodes[0], clients) == [401, 200]


def test_snapshots_deactivate_both_secrets_of_a_rotated_token(cluster):
    node, clients = cluster.nodes[0], rotate_kept(cluster)
    take_snapshots(cluster)
    restore_all(cluster)
    start_watched(cluster.nodes, clients)
    assert "sha256" not in node.request("GET", "/admin/v1/tokens").text
    cluster.ask(node, "token", "activate", "kept")
    assert statuses(node, clients) == [200, 200]


def test_a_cluster_restored_from_snapshots(cluster, tmp_path):
    """Activation is not undone by a restart, or by a node that is restored late. A second restore deactivates the tokens again."""
    n1, n2, n3 = cluster.nodes
    clients = [*grant(cluster), certified(cluster, "gone", tmp_path)]
    take_snapshots(cluster)
    revoke(cluster)
    each(Node.kill, cluster.nodes)
    assert all("ringfort token activate --all" in restore(node, "--whole-cluster") for node in cluster.nodes)
    start_watched((n1, n2), clients)
    assert names(n1, "tokens", "inactive") == ["boss", "kept", "revoked"]
    start_watched((n3,), clients)
    until(lambda: any("event=access_deactivated" in node.log() for node in cluster.nodes), "the members agree")
    cluster.ask(n1, "token", "activate", "kept")
    until(lambda: all(statuses(node, clients) == [200, 401, 401, 403] for node in cluster.nodes), "only that token works")
    n3.kill()
    restore(n3, "--whole-cluster")
    n3.start()
    cluster.restart()
    until(lambda: all(statuses(node, clients) == [200, 401, 401, 403] for node in cluster.nodes), "it still works")
    take_snapshots(cluster)
    each(Node.kill, cluster.nodes)
    for node in cluster.nodes:
        restore(node, "--whole-cluster")
    start_watched(cluster.nodes, clients)


@pytest.mark.settings(SHORT_DEATH)
def test_activation_while_a_restored_member_is_missing(cluster):
    """Until then the nodes leave the map alone, because that member may have a newer one."""
    n1, n2, _ = cluster.nodes
    clients = grant(cluster)
    take_snapshots(cluster)
    each(Node.kill, cluster.nodes)
    for node in (n1, n2):
        restore(node, "--whole-cluster")
    start_watched((n1, n2), clients)
    n1.sees("n1", "n2")
    assert "event=access_deactivated" not in n1.log() + n2.log()
    fresh = make_token(cluster, n2, "fresh", "admin")
    cluster.ask(n1, "token", "activate", "kept")
    assert all(statuses(node, [*clients, fresh]) == [200, 401, 401, 200] for node in (n1, n2))


@pytest.mark.settings(SHORT_DEATH)
def test_a_member_that_returns_empty_after_a_restore(cluster):
    """It has no snapshot, and gets the roles and tokens from the others."""
    n1, n2, n3 = cluster.nodes
    clients = grant(cluster)
    take_snapshots(cluster)
    each(Node.kill, cluster.nodes)
    for node in (n1, n2):
        restore(node, "--whole-cluster")
    wipe(n3)
    start_watched((n1, n2), clients)
    start_watched((n3,), clients)


def test_a_cluster_of_one_node_needs_no_flag():
    with Cluster(1) as cluster:
        node, clients = cluster.nodes[0], grant(cluster)
        take_snapshots(cluster)
        node.kill()
        restore(node)
        start_watched((node,), clients)


def test_the_file_of_the_restore():
    """Format 1 stays readable, and a node does not start with a file that it cannot read."""
    with Cluster(1) as cluster:
        node, clients = cluster.nodes[0], grant(cluster)
        node.kill()
        file = node.dir / "data/restored.rights"
        for text in ("", "format 1\nrestores \n", "format 2\nrestores 0\n"):
            file.write_text(text)
            code, said = start_fails(node.dir / "ringfort.yaml")
            assert code != 0 and "restored.rights is unreadable" in said, said
        file.write_text("format 1\nrestores 0\n")
        start_watched((node,), clients)


def test_one_restored_node_learns_the_revocations_before_it_serves(cluster):
    """The tokens that are still valid keep working."""
    n3, clients = cluster.nodes[2], grant(cluster)
    take_snapshots(cluster)
    revoke(cluster)
    n3.kill()
    restore(n3)
    start_watched((n3,), clients[1:])
    wait_ready(n3)
    until(lambda: statuses(n3, clients) == [200, 401, 401], "n3 serves")


def restore_all(cluster):
    each(Node.kill, cluster.nodes)
    for node in cluster.nodes:
        restore(node, "--whole-cluster")


def test_an_inactive_role_still_hides_one_in_the_tokens_file(tmp_path):
    """A backup that is restored afterwards does not call the inactive tokens revoked."""
    with Cluster(1) as cluster:
        node, file, web = cluster.nodes[0], cluster.dir / "tokens.yaml", Client(cluster, "web")
        file.write_text(file.read_text() + f"  - {{id: web, role: web, sha256: {hashlib.sha256(b'web').hexdigest()}}}\n"
                        "roles:\n  web: {tables: [default], allow: [read, write]}\n")
        clients = grant(cluster)
        set_role(node, "web", allow=["read"])
        run("create", "--to", tmp_path / "backups", cluster=cluster)
        take_snapshots(cluster)
        restore_all(cluster)
        start_watched((node,), clients)
        assert web.item(node, "PUT", "k", data="w").status_code == 403
        assert node.request("POST", "/admin/v1/config/reload").ok and web.item(node, "PUT", "k", data="w").status_code == 403
        wait_ready(node)
        said = run("restore", "--from", tmp_path / "backups", "--replace", cluster=cluster).stderr
        assert "revoked it" not in said and said.count("an inactive token of this name") == 3
        cluster.ask(node, "role", "activate", "web")
        assert statuses(node, [web]) == [200] and web.item(node, "PUT", "k", data="w").status_code == 403


def test_snapshots_from_before_and_after_an_earlier_restore(cluster):
    """The deactivation that is recorded in the newer snapshots does not count for this restore."""
    n1, n2, n3 = cluster.nodes
    clients = grant(cluster)
    take_snapshots(cluster)
    shutil.copytree(n1.dir / "backup", n1.dir / "older")
    restore_all(cluster)
    start_watched(cluster.nodes, clients)
    cluster.ask(n1, "token", "activate", "--all")
    until(lambda: all(statuses(node, clients) == [200] * 3 for node in cluster.nodes), "the tokens work")
    make_token(cluster, n1, "newer", "admin")
    take_snapshots(cluster)
    shutil.rmtree(n1.dir / "backup")
    (n1.dir / "older").rename(n1.dir / "backup")
    restore_all(cluster)
    start_watched((n1, n2), clients)

    def with_newer_map():
        """n1 restarts by itself meanwhile, because n2 knows a later run of it."""
        return "newer" in names(n1, "tokens") + names(n1, "tokens", "inactive") and 503 not in (seen := statuses(n1, clients)) and seen
    assert until(lambda: attempt(with_newer_map), "n1 has the newer map") == [401] * 3
    start_watched((n3,), clients)
    cluster.ask(n1, "token", "activate", "kept")
    until(lambda: all(statuses(node, clients) == [200, 401, 401] for node in cluster.nodes), "only that token works")


def add_inactive(node, *tokens):
    for number, (name, role) in enumerate(tokens):
        assert node.request("PUT", f"/admin/v1/tokens/{name}/inactive", json={"role": role, "sha256": f"{number:064}"}).ok


def test_a_role_with_an_inactive_token_cannot_be_removed():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        assert node.request("PUT", "/admin/v1/roles/shop/inactive", json={"tables": ["t"], "allow": ["read"]}).ok
        add_inactive(node, ("shop-1", "shop"))
        assert "'shop-1'" in cluster.ask(node, "role", "rm", "shop", code=1)
        cluster.ask(node, "role", "activate", "shop")
        assert "'shop-1'" in cluster.ask(node, "role", "rm", "shop", code=1)
        cluster.ask(node, "token", "revoke", "shop-1")
        cluster.ask(node, "role", "rm", "shop")


def test_a_token_without_its_role_keeps_no_other_inactive():
    with Cluster(1) as cluster:
        node = cluster.nodes[0]
        add_inactive(node, ("first", "lost"), ("second", "monitor"))
        said = cluster.ask(node, "token", "activate", "--all", code=1)
        assert "'first'" in said and "'lost'" in said and names(node, "tokens") == ["second"]


def test_a_second_restore_does_not_offer_what_was_revoked_since_the_first(tmp_path):
    """That includes a token that the new cluster had in its tokens file. A newer backup still brings its new tokens."""
    with Cluster(1) as old, Cluster(1) as new:
        node, file = new.nodes[0], new.dir / "tokens.yaml"
        grant(old)
        assert old.nodes[0].request("PUT", "/admin/v1/tokens/filed", json={"role": "admin", "sha256": "cd" * 32}).ok
        run("create", "--to", tmp_path / "backups", cluster=old)
        first = file.read_text()
        file.write_text(first + f"  - {{id: filed, role: admin, sha256: {'cd' * 32}}}\n")
        assert node.request("POST", "/admin/v1/config/reload").ok
        run("restore", "--from", tmp_path / "backups", cluster=new)
        new.ask(node, "token", "activate", "revoked")
        revoke(new)
        file.write_text(first)
        new.restart()
        run("restore", "--from", tmp_path / "backups", "--replace", cluster=new)
        assert names(node, "tokens", "inactive") == ["kept"] and names(node, "roles", "inactive") == []
        make_token(old, old.nodes[0], "later", "admin")
        run("create", "--to", tmp_path / "backups", cluster=old)
        run("restore", "--from", tmp_path / "backups", "--replace", cluster=new)
        assert names(node, "tokens", "inactive") == ["kept", "later"]
