"""schemathesis sends requests that `GET /openapi.json` permits, and others, to a real cluster, and checks the answers against it (S4)."""
import pathlib
import subprocess

import pytest

PYTHON = pathlib.Path(__file__).parents[3] / "build/schemathesis/bin/python"
# They would change who owns the data, or stop the node; the answer with events has no end.
NOT_TESTED = "/admin/v1/(plan|decommission|drain|events)"
# The document cannot say that headers exclude each other, or that a timestamp must be new: some requests that it permits get a 4xx.
NOT_CHECKED = "positive_data_acceptance"
# Answers to wrong requests, also to those that are too long.
SETTINGS = "[checks]\nnegative_data_rejection.expected-statuses = [400, 401, 403, 404, 405, 406, 408, 409, 413, 414, 415, 422, 431, 503]\n"


@pytest.mark.needs("schemathesis")
def test_answers_are_as_documented(shared, tmp_path):
    """No request gets a 500, an undocumented status, or a body of another shape; and no wrong one is accepted."""
    node = shared.nodes[0]
    (tmp_path / "schemathesis.toml").write_text(SETTINGS)
    done = subprocess.run(
        [PYTHON, "-m", "schemathesis.cli", "run", f"{node.url}/openapi.json", "--tls-verify", shared.dir / "ca.crt", "--no-color",
         "--header", f"Authorization: Bearer {shared.token}", "--exclude-path-regex", NOT_TESTED, "--exclude-checks", NOT_CHECKED,
         "--phases", "examples,coverage,fuzzing", "--max-examples", "4", "--seed", "1", "--no-shrink", "--request-timeout", "30",
         "--generation-database", "none", "--warnings", "off", "--workers", "1"],
        cwd=tmp_path, text=True, capture_output=True)
    assert done.returncode == 0, done.stdout[-20000:] + done.stderr[-2000:]
    assert node.request("GET", "/health/ready").status_code == 200
