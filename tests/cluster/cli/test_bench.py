"""`ringfort bench` does the work that it reports, and reports failures."""
import json
import signal
import subprocess

import pytest
from harness.cluster import BIN, free_ports, until


def run(cluster, *options, check=True):
    nodes = [option for node in cluster.nodes for option in ("--url", node.url)]
    return subprocess.run(
        [BIN / "ringfort", "bench", *nodes, "--ca", cluster.dir / "ca.crt", "--token-file", cluster.dir / "token",
         "--connections", "6", *options], check=check, capture_output=True, text=True)


def test_counts_and_row(shared, tmp_path):
    """`ringfort bench` performs every requested operation once. The values exist with the requested size, and the JSON
    has the fields that comparisons need."""
    rows = tmp_path / "rows.json"
    pids = ",".join(str(node.pid) for node in shared.nodes)
    run(shared, "--fill", "--keys", "50", "--value-bytes", "101", "--json", rows, "--pids", pids,
        "--threads", "2")
    for key in (0, 17, 49):
        assert len(shared.nodes[0].value(f"bench{key:011}", consistency="strong")) == 101
    assert shared.nodes[0].value("bench00000000050", consistency="strong") is None
    run(shared, "--mix", "100:0", "--strong", "--keys", "50", "--requests", "200", "--zipf",
        "--pipeline", "8", "--json", rows)
    fill, get = [json.loads(line) for line in rows.read_text().splitlines()]
    assert (fill["workload"], fill["value_bytes"], fill["threads"]) == ("fill", 101, 2)
    assert (get["workload"], get["errors"], fill["errors"]) == ("get-strong", 0, 0)
    assert fill["ops_per_s"] > 0 and 0 < get["p50_us"] <= get["p99_us"]
    assert fill["cpu_us_per_op"] >= 0 and get["cpu_us_per_op"] is None


def test_fill_in_batches(shared):
    """--fill puts every key, also when the last batch is not full."""
    run(shared, "--fill", "--keys", "207", "--value-bytes", "3", "--batch", "10")
    assert len(shared.nodes[0].value("bench00000000206", consistency="strong")) == 3


@pytest.mark.parametrize("burst", ["1", "4"])
def test_open_loop_keeps_its_rate(shared, burst):
    """With --rate the client never sends more than the rate allows, even when answers are fast."""
    reply = run(shared, "--rate", "200", "--burst", burst, "--requests", "100", "--keys", "10", "--mix", "0:100")
    assert float(reply.stdout.splitlines()[1].split()[3]) <= 220


def test_interrupt_gives_the_results_so_far(shared, tmp_path):
    """SIGINT ends a long run, and the row has what was measured until then."""
    node, rows = shared.nodes[0], tmp_path / "rows.json"
    with subprocess.Popen([BIN / "ringfort", "bench", "--url", node.url, "--ca", shared.dir / "ca.crt", "--token-file",
                           shared.dir / "token", "--connections", "1", "--mix", "0:100", "--keys", "1", "--value-bytes", "77",
                           "--rate", "100", "--seconds", "86400", "--json", rows]) as bench:
        try:
            until(lambda: len(node.value("bench00000000000") or "") == 77, "the first write")
            first = node.get("bench00000000000").json()["version"]
            until(lambda: node.get("bench00000000000").json()["version"] != first, "the next write: bench has counted the first one")
            bench.send_signal(signal.SIGINT)
            assert bench.wait(60) == 0
        finally:
            bench.kill()
    row = json.loads(rows.read_text())
    assert row["ops_per_s"] > 0 and row["p99_us"] > 0


def test_failures_are_reported(shared):
    """Failed answers are counted, and the first one is shown. Without a server the exit code is 69."""
    missing = run(shared, "--mix", "100:0", "--requests", "20", "--table", "nowhere", check=False)
    assert missing.returncode == 1
    assert "20 requests failed" in missing.stderr and "nowhere" in missing.stderr
    batches = run(shared, "--mix", "100:0", "--requests", "20", "--table", "nowhere", "--batch", "5", check=False)
    assert batches.returncode == 1 and "20 requests failed" in batches.stderr  # although each batch has the status 200
    nobody = subprocess.run([BIN / "ringfort", "bench", "--url", f"https://127.0.0.1:{free_ports(1)}",
                             "--requests", "1"], capture_output=True, text=True)
    assert nobody.returncode == 69 and "refused" in nobody.stderr
    assert run(shared, "--mix", "60:60", check=False).returncode == 64
