"""Clients that compete for one item with a time to live learn whether they have won. More nodes than copies, and no faults."""
import concurrent.futures
import threading

import pytest
import ringfort
from harness.clients import options, run
from harness.cluster import Cluster


@pytest.fixture(scope="module")
def four():
    with Cluster(nodes=4) as cluster:
        yield cluster


def compete(cluster, clients, successes, turn):
    """Each client repeats turn(store), which returns whether it has won. Returns the numbers of wins and of unknown outcomes."""
    won, errors, ended = [], [], threading.Event()

    def work(number):
        with ringfort.Client(**options(cluster, urls=cluster.nodes[number % 4].url, tries=1, timeout=60)) as store:
            while len(won) < successes and len(errors) <= successes and not ended.is_set():
                try:
                    if turn(store):
                        won.append(number)
                except ringfort.Conflict:
                    pass
                except ringfort.Error as error:
                    errors.append(error)

    with concurrent.futures.ThreadPoolExecutor(clients) as pool:
        runs = [pool.submit(work, number) for number in range(clients)]
        concurrent.futures.wait(runs, 120, concurrent.futures.FIRST_EXCEPTION)
        ended.set()
    assert not any(one.result() for one in runs) and len(won) >= successes, errors
    assert "RF-REPLICAS-REBUILDING" not in {error.code for error in errors}
    assert 100 * len(errors) <= len(won), errors
    return len(won), sum(error.write_outcome == "unknown" for error in errors)


@pytest.mark.slow
@pytest.mark.parametrize("clients", [8, pytest.param(64, marks=pytest.mark.large)])
def test_a_counter_with_a_ttl(four, clients):
    """Each success counts once, and no refused write does."""
    key = f"counter{clients}"
    won, unknown = compete(four, clients, 100, lambda store: store.update(key, lambda old: b"%d" % (int(old or 0) + 1), ttl=600))
    assert won <= int(four.nodes[0].value(key, consistency="strong")) <= won + unknown


def test_acquire_renew_release(four):
    """A lock has one holder at a time, who can renew and release it."""
    held = threading.Lock()

    def turn(store):
        item = store.put("lock", "mine", ttl=600, if_version="")
        assert held.acquire(blocking=False)
        try:
            item = store.put("lock", "still", ttl=600, if_version=item.version)
            held.release()
            store.delete("lock", if_version=item.version)
        except ringfort.Error as error:
            raise AssertionError("the holder has lost its lock") from error
        return True

    compete(four, 8, 30, turn)


@pytest.mark.slow
def test_through_javascript(four):
    """The same counter with the other client."""
    code = """const count = async () => { for (let i = 0; i < 5; i++) await store.update("js", (old) => `${Number(old ?? 0) + 1}`, { ttl: 600 }); };
await Promise.all(Array.from({ length: 8 }, count));
show(`${(await store.get("js", { consistency: "strong" })).value}`);"""
    assert run(four, code) == ["40"]
