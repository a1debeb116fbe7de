"""All clients play the table of scenarios in harness/scenarios.py. Hedging is off: the table lists every attempt, and a slow machine would add some."""
import pytest
from harness.drivers import CLIENTS, Driver
from harness.scenarios import SCENARIOS, TRIES, play, scenario_site

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow]


@pytest.fixture(scope="module")
def site(shared):
    with scenario_site(shared) as proxy:
        yield proxy


@pytest.mark.parametrize("name", CLIENTS)
@pytest.mark.parametrize("scenario", SCENARIOS, ids=str)
def test_scenario(site, name, scenario):
    def prepare(key):
        for _ in range(3):  # a time for stamps, unless all answers are slow
            driver("get", key=key)

    with Driver(name, site.cluster, urls=[site.url], table=scenario.table, tries=TRIES, timeout=scenario.timeout,
                idempotency_keys=scenario.has_keys, hedging=False) as driver:
        play(site, scenario, driver.ask, prepare)
