"""A rolling replacement of disks, as an orchestrator with local volumes does it."""
from harness.mishaps import readiness, wait_serving

SLOWEST, SHIPPED = "1KiB/s", "50MiB/s"


def start_throttled(node):
    """Starts the node with so little bandwidth that a rebuild does not end before `unthrottle`."""
    node.configure({"repair.bandwidth": SLOWEST})
    node.start()


def unthrottle(node):
    node.configure({"repair.bandwidth": SHIPPED})
    node.cluster.cli("config", "reload", nodes=[node])


def replace_disk(node):
    """Gives the node an empty disk, and returns as soon as it is ready. A node that claims to be ready at once stays throttled,
    like one that has hours of streaming left."""
    node.kill()
    node.wipe()
    start_throttled(node)
    if wait_serving(node) != "ready":
        unthrottle(node)
        node.cluster.wait(lambda one: readiness(one) == "ready", "is ready", [node])
