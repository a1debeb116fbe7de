"""The members agree on changes while a majority of them is up, and for many operators at once (docs/topology.md)."""
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import Cluster, each, until
from harness.settings import SHORT_DEATH


def create_token(node, name):
    return node.request("POST", "/admin/v1/tokens", json={"id": name, "role": "monitor"})


def test_tokens_are_created_at_once(cluster):
    """Ten through each node."""
    nodes = cluster.nodes
    with ThreadPoolExecutor(30) as pool:
        answers = list(pool.map(lambda i: create_token(nodes[i % 3], f"app-{i}"), range(30)))
    assert [answer.text for answer in answers if not answer.ok] == []
    until(lambda: all(f'"app-{i}"' in nodes[0].request("GET", "/admin/v1/tokens").text for i in range(30)), "all tokens are there")


@pytest.mark.slow
@pytest.mark.settings(SHORT_DEATH)
def test_five_of_nine_decide():
    """Without the four oldest nodes changes go on. Without one more, the error names the voters."""
    with Cluster(nodes=9) as cluster:
        last = cluster.nodes[8]
        each(lambda node: node.kill(), cluster.nodes[:4])
        last.sees("n5", "n6", "n7", "n8", "n9")
        answer = create_token(last, "first")
        assert answer.ok, answer.text
        cluster.nodes[4].kill()
        last.sees("n6", "n7", "n8", "n9")
        answer = create_token(last, "second")
        assert answer.status_code == 503
        assert "9 nodes that vote. Down: n1, n2, n3, n4, n5. Up: n6, n7, n8, n9" in answer.json()["detail"]
