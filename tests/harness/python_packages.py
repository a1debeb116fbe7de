"""The libraries of the tests' own Python environment, which stand in for the registry when a test installs the Python client."""
import sysconfig

INSTALLED = sysconfig.get_path("purelib")
OFFLINE = {"PYTHONPATH": INSTALLED, "PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0"}  # pip takes 0 for "no isolation"
