"""Comparisons of replicas on real nodes, and what operators see of them: S125, S127, S128, S131, S134, D13."""
import os

import pytest
from harness.cluster import until
from harness.mishaps import launch, wipe
from harness.settings import SHORT_DEATH

PATH = "/admin/v1/repairs"


def cli(cluster, node, *words, code=0):
    done = cluster.cli(*words, "--url", node.url, "--ca", str(cluster.dir / "ca.crt"), "--token-file", cluster.dir / "token", check=False)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout


@pytest.mark.scenario
def test_routes(shared):
    """POST, GET, list and DELETE of repairs work and refuse wrong requests. The job has the same members as every job."""
    node = shared.nodes[0]
    answer = node.request("POST", PATH, json={"table": "default", "full": False})
    assert answer.status_code == 202, answer.text
    assert answer.json()["eta_seconds"] != 0, "a job that has just started has an estimate, or null"
    job = node.request("GET", answer.headers["Location"] + "?wait=true").json()
    assert job["state"] == "done" and job["table"] == "default" and job["errors"] == [] and job["eta_seconds"] == 0
    assert job["progress"]["done"] == job["progress"]["total"] and job["progress"]["unit"] == "ranges"
    assert job["ended_at_ms"] >= job["began_at_ms"] and {"id", "rate", "eta_seconds"} <= set(job)
    assert node.request("POST", PATH + "?wait=true").json()["state"] == "done"
    assert [j["id"] for j in node.request("GET", PATH).json()["repairs"]][:2] == ["1", "2"]
    assert node.request("DELETE", PATH + "/2").json()["state"] == "done"
    for wrong in ("no", "1x", "+1", "1.5"):
        assert node.request("GET", f"{PATH}/{wrong}").json().get("code") == "RF-REPAIR-NOT-FOUND", wrong
    assert node.request("POST", PATH + "?wait=true", json={"accept_loss": True}).json()["state"] == "done"
    assert node.request("GET", PATH).json()["rebuild"] == {"losses": 0, "rebuilt": 0}
    node.wait_log("loss_accepted")
    for body, status in (({"table": "defualt"}, 404), ({"table": 1}, 422), ({"fast": True}, 422), ([], 400)):
        refused = node.request("POST", PATH, json=body)
        assert refused.status_code == status, refused.text
    assert node.request("GET", PATH + "?table=default").status_code == 400


@pytest.mark.slow
def test_pause_and_resume(shared):
    """S131: comparisons stop and continue by command, and status, metrics and command line show it."""
    node = shared.nodes[1]
    assert "anti-entropy repair: paused" in cli(shared, node, "repair", "pause")
    assert node.metric("ringfort_repair_on") == 0 and node.status()["repair"]["state"] == "paused"
    assert "repair: paused" in cli(shared, node, "status")
    accepted = node.log().count("loss_accepted")
    refused = node.request("POST", PATH, json={"accept_loss": True})
    assert node.log().count("loss_accepted") == accepted, "what is refused changes nothing"
    assert refused.status_code == 409 and "repair resume" in refused.json()["detail"]
    assert "anti-entropy repair: on" in cli(shared, node, "repair", "resume")
    assert node.metric("ringfort_repair_on") == 1
    assert "done" in cli(shared, node, "repair", "start", "--table", "default")
    assert "done" in cli(shared, node, "repair", "history")


@pytest.mark.slow
def test_a_partner_that_is_being_replaced_keeps_its_name(configured):
    """Gossip knows only its successor. The tiny bandwidth keeps that from getting its rows."""
    cluster = configured({"repair.bandwidth": "1KiB/s", **SHORT_DEATH})
    first, _, third = cluster.nodes
    assert all(first.put(f"k{i}", os.urandom(50_000)).ok for i in range(100))
    third.kill()
    wipe(third)
    launch(third)
    until(lambda: first.request("GET", "/admin/v1/plan").json()["state"] == "moving", "n3 gets its data again")
    assert {one["node"] for one in first.request("GET", PATH).json()["comparisons"]} == {"n2", "n3"}
