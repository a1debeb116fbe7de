"""What the tests of all clients cannot show of the one for Java: its installation, futures, interrupts and binary keys."""
import os
import re
import shutil
import subprocess
import threading

import pytest
from harness.cluster import ROOT
from harness.drivers import java
from harness.proxy import Proxy
from harness.transfer import environment

pytestmark = [pytest.mark.needs("java"), pytest.mark.slow]


def start(cluster, check, urls=None):
    return subprocess.Popen([*java(), "Checks", check], env={**os.environ, **environment(cluster, urls)}, text=True, stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE)


def lines_of(process):
    try:
        printed = process.communicate(timeout=120)[0]
    finally:
        process.kill()
    assert process.returncode == 0, printed
    return printed.splitlines()


def test_the_readme_with_the_jar(shared, tmp_path):
    """The application gets the client's dependencies from the jar alone. Its repository has the downloads of the driver's build."""
    def block(language):
        return re.search(rf"```{language}\n(.*?)```", (ROOT / "clients/java/README.md").read_text(), re.S)[1]
    java()
    built, repository = ROOT / "build/maven/repository", tmp_path / "repository"
    shutil.copytree(built, repository, ignore=shutil.ignore_patterns("ringfort"))
    for jar in built.glob("ringfort/ringfort-client/*/*.jar"):
        shutil.copy(jar, tmp_path)
    pom = (ROOT / "tests/clients/java/pom.xml").read_text().replace("${project.basedir}/../../../build/java", "target")
    (tmp_path / "app").mkdir()
    (tmp_path / "app/pom.xml").write_text(re.sub("(?s)(?<=<dependencies>).*(?=</dependencies>)", block("xml"), pom))
    (tmp_path / "app/Shop.java").write_text(block("java"))
    variables = {**os.environ, **environment(shared), "MAVEN_ARGS": f"-B -q -Dmaven.repo.local={repository}", "MAVEN_OPTS": "-XX:TieredStopAtLevel=1"}
    script = f'{block("sh")}cd app; mvn compile; java -cp "target/classes:$(cat target/classpath)" Shop >../printed'
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=variables, timeout=600, check=True)
    assert (tmp_path / "printed").read_text() == 'sold out: true\nProduct[stock=0]\nmug: {"stock":0}\n'
    assert "opentelemetry" not in (tmp_path / "app/target/classpath").read_text()


def test_binary_keys_survive_a_listing(shared):
    pairs = [line.split() for line in lines_of(start(shared, "binary-keys"))]
    assert len(pairs) == 5 and all(key == value for key, value in pairs)
    assert shared.nodes[0].value("b/ä", consistency="strong") == b"622fc3a4"


def test_bad_arguments_and_a_closed_client(shared):
    assert lines_of(start(shared, "bad-arguments")) == ["IllegalArgumentException"] * 7 + ["RingfortException NOT_APPLIED"]


def test_an_ssl_context(shared):
    assert lines_of(start(shared, "ssl-context")) == []
    assert shared.nodes[0].value("trusted", consistency="strong") == b"v"


def test_cancelled_and_interrupted_calls_leave_the_pool(shared):
    arrived, released = threading.Semaphore(0), threading.Event()

    def hold(request):
        if b'"held"' not in request.body:
            return request.forward()
        arrived.release()
        released.wait(300)
        return None
    with Proxy(shared) as proxy:
        proxy.rule = hold
        process = start(shared, "cancellation", [proxy.url])
        try:
            for _ in range(2):
                assert arrived.acquire(timeout=120)
                print(file=process.stdin, flush=True)
        finally:
            lines = lines_of(process)
            released.set()
    assert lines == ["DeadlineExceededException NOT_APPLIED", "ok", "UnknownOutcomeException UNKNOWN", "true", "ok"]
    assert shared.nodes[0].value("queued", consistency="strong") is None


def test_the_http_client_of_the_jdk_has_a_thousand_requests_open(shared):
    assert lines_of(start(shared, "jdk-client")) == ["HTTP_2", "{304=1000}"]
