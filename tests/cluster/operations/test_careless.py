"""A few sequences of the careless operator. `./dev soak careless` runs hundreds."""
import pytest
from harness.careless import Operator


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_no_procedure_hides_data(seed):
    operator = Operator(seed)
    with operator.site:
        operator.run(steps=2)
