import os
import pathlib
import shutil
import tempfile

import pytest
from harness.podman import Podman
from harness.roots import Root, package


@pytest.fixture(scope="session")
def base():
    assert os.geteuid() == 0, "these tests make namespaces, and need root"
    return Root.bootstrapped("bookworm")


def folder():
    """Systems are large, so they are not kept as pytest's folders are. /tmp may be in memory, or forbid devices."""
    path = pathlib.Path(tempfile.mkdtemp(prefix="ringfort-packages-", dir=os.environ.get("TMPDIR", "/var/tmp")))
    yield path
    shutil.rmtree(path)


@pytest.fixture
def scratch():
    yield from folder()


@pytest.fixture(scope="module")
def module_scratch():
    yield from folder()


@pytest.fixture(scope="session")
def session_scratch():
    yield from folder()


@pytest.fixture(scope="session")
def installed(base, session_scratch):
    """Debian 12 with the package ringfort and what it depends on. Change only copies of it."""
    root = base.copy(session_scratch / "installed")
    root.install(package("ringfort_*.deb"))
    return root


@pytest.fixture(scope="session")
def podman_with_image(base, session_scratch):
    (session_scratch / "podman").mkdir()
    with Podman(session_scratch / "podman") as one:
        one.build_ringfort(base)
        yield one


@pytest.fixture
def podman(podman_with_image, scratch):
    """Podman with the image `ringfort`. The test's containers go before its scratch folder does."""
    scratch.chmod(0o755)
    yield podman_with_image
    podman_with_image.clear()
