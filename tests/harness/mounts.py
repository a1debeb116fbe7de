"""A mount namespace for a command, in which it can get its own /etc/hosts. Where the kernel allows user namespaces, this needs no root."""
import subprocess

import pytest

UNSHARE = ["unshare", "--map-root-user", "--mount"]
needs_mount_namespace = pytest.mark.skipif(subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode != 0,
                                           reason="mount namespaces need root here")
