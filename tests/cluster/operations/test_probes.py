"""The readiness probe of the Helm chart and the health check of the image, run against real nodes on loopback."""
import os
import subprocess

import pytest
from harness.cluster import BIN, ROOT, until
from harness.engines import fill
from harness.fleet import Fleet
from harness.mishaps import readiness, wait_serving
from harness.replacement import start_throttled, unthrottle
from harness.settings import PATIENT, SHORT_DEATH

pytestmark = pytest.mark.slow
READY, HEALTHCHECK = ROOT / "packaging/helm/ringfort/files/ready.sh", ROOT / "packaging/container/healthcheck.sh"
# Stands in for the DNS of Kubernetes, which knows the pods that exist.
GETENT = '#!/bin/sh\nshift\nfor name; do case " $PODS " in *" $name "*) ;; *) exit 2 ;; esac; done\n'


@pytest.fixture
def fleet():
    with Fleet(4, {"cluster.gossip_interval": "200ms", **PATIENT, **SHORT_DEATH}) as one:
        fill(one.nodes[0], {f"key{i}": bytes(2000) for i in range(300)}, "default")
        (one.dir / "getent").write_text(GETENT)
        (one.dir / "getent").chmod(0o700)
        yield one


def passes(script, node):
    """Runs the script as in the node's container. Each node of the fleet has a pod, which exists while the node runs."""
    fleet, text = node.cluster, script.read_text()
    (fleet.dir / "pods").write_text("".join(f"{one.name}.test\n" for one in fleet.nodes))
    for inside, here in (("/var/lib/ringfort", "data"), ('$(dirname "$0")', str(script.parent)), ("/etc/ringfort/config", ".."), ("/dev/shm", ".")):
        text = text.replace(inside, here)
    env = {"PATH": f"{fleet.dir}:{BIN}:{os.environ['PATH']}", "RINGFORT_NODE": node.name, "RINGFORT_FILES": str(node.dir),
           "PODS": " ".join(f"{one.name}.test" for one in fleet.running())}
    return subprocess.run(["sh", "-c", text], cwd=node.dir, env=env, capture_output=True).returncode == 0


@pytest.mark.parametrize("state", ["refused", "rebuilding"])
def test_a_cold_start_of_the_chart_with_an_empty_first_pod(fleet, state):
    """Kubernetes creates a pod when all before it pass. The first node needs the third, to be admitted or to end its rebuild."""
    n1, n2, n3 = fleet.nodes
    n1.kill()
    n1.wipe()
    if state == "rebuilding":
        start_throttled(n1)
        wait_serving(n1)
    fleet.end(fleet.running())
    start_throttled(n1)
    until(lambda: passes(READY, n1), "the first pod passes")
    n2.start()
    until(lambda: readiness(n1) == state, f"n1 is {state}")
    until(lambda: passes(READY, n1) and passes(READY, n2), "two pods pass")
    n3.start()
    assert wait_serving(n1) == "rebuilding" and not passes(READY, n1), "the disruption budget must protect the other two"
    fleet.add()
    until(lambda: n1.json("/admin/v1/health")["nodes_up"] == 3, "n1 has met the others")
    assert not passes(READY, n1), "the rebuild does not need a pod that was added to the StatefulSet"
    unthrottle(n1)
    until(lambda: passes(READY, n1), "the first pod has its data")


def test_the_image_is_healthy_from_the_first_readiness_on(fleet):
    """A container with an empty disk is still starting, for as long as it takes. One that was healthy stays so while it rebuilds."""
    n3, n4 = fleet.nodes[2], fleet.add("r3")
    start_throttled(n4)
    until(lambda: passes(HEALTHCHECK, n4), "the spare node is healthy")
    n3.kill()
    fleet.settle()
    assert not passes(HEALTHCHECK, n3)
    fleet.cli("cluster", "replace", "n3", "--with", "n4")
    fleet.nodes[0].json("/admin/v1/plan/commit", "POST")
    until(lambda: readiness(n4) == "rebuilding", "n4 takes over")
    assert passes(HEALTHCHECK, n4)
    next(n4.dir.glob("ringfort-was-ready-*")).unlink()  # as in a new container
    assert not passes(HEALTHCHECK, n4)
    unthrottle(n4)
    until(lambda: passes(HEALTHCHECK, n4), "n4 has its data")
