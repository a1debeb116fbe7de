"""Each node in turn gets an empty disk, as soon as /health/ready of the previous one is 200 (docs/operating.md)."""
import pytest
from harness.engines import SHIPPED, fill
from harness.fleet import Fleet
from harness.ledger import Ledger
from harness.replacement import replace_disk


@pytest.mark.slow
@pytest.mark.parametrize("size", [3, 6])
def test_no_acknowledged_write_is_lost(size):
    """The cluster has the shipped settings and a table in each shipped engine, and the shipped Python client writes throughout."""
    tables = ("default", *SHIPPED)
    items = {f"big{i}": bytes(2000) for i in range(300)}
    with Fleet(size) as fleet:
        fleet.grow(size)
        for engine in SHIPPED:
            fleet.define(engine, f"storage: {{plugin: {engine}}}")
        for table in tables:
            fill(fleet.nodes[0], items, table)
        with Ledger(fleet, tables) as ledger:
            for node in fleet.nodes:
                replace_disk(node)
        fleet.settle()
        assert ledger.count() > 10 * size, ledger.failures
        ledger.check()
        for table in tables:
            assert items.keys() <= {item.key for item in ledger.store.items(table=table)}
