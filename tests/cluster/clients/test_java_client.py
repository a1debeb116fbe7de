"""What the tests of all clients cannot show of the one for Java: its installation, futures, interrupts and binary keys."""
import os
import re
import shutil
import subprocess
import threading
import time

import pytest
from harness.cluster import ROOT, until
from harness.drivers import java
from harness.proxy import Handler, Proxy, problem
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


def test_a_response_that_stalls_in_its_body(shared):
    """The second response continues after a pause, during which another thread takes over the reading. The third never does, and an interrupt
    still ends its call."""
    body, stalled, released = b'{"key":"k","value":"dg==","version":"1"}', threading.Event(), threading.Event()

    class Stalling(Handler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body[:20]))
            if "key=paused" in self.path:
                time.sleep(0.5)
            elif "key=stalled" in self.path:
                stalled.set()
                released.wait(300)
            self.wfile.write(body[20:])
    with Proxy(shared) as proxy:
        proxy.RequestHandlerClass = Stalling
        process = start(shared, "stalled-body", [proxy.url])
        try:
            assert stalled.wait(120)
            print(file=process.stdin, flush=True)
        finally:
            lines = lines_of(process)
            released.set()
    assert lines == ["v", "v", "RingfortException NONE"]


def test_close_ends_a_backoff_and_all_threads(shared):
    """The call is waiting for a Retry-After that is longer than the test may take."""
    with Proxy(shared) as proxy:
        proxy.rule = lambda request: request.forward() if request.method == "GET" else problem(
            429, "RF-RATE-LIMITED", {"Retry-After": "600"}, retryable=True, write_outcome="not_applied")
        process = start(shared, "close", [proxy.url])
        try:
            until(lambda: any(request.method == "POST" for request in proxy.requests), "the write has arrived")
            print(file=process.stdin, flush=True)
        finally:
            lines = lines_of(process)
    assert lines == ["call has ended: true", "threads have ended: true"]


def test_a_checked_exception_of_a_callback_completes_the_future(shared):
    """Kotlin, Scala and Lombok throw checked exceptions from any function."""
    assert lines_of(start(shared, "checked-exception")) == ["IOException"]


def test_a_cancelled_stream_ends_although_its_consumer_ignores_the_interrupt(shared):
    assert lines_of(start(shared, "ignored-interrupt")) == ["1"]


def test_the_http_client_of_the_jdk_has_a_thousand_requests_open(shared):
    assert lines_of(start(shared, "jdk-client")) == ["HTTP_2", "{304=1000}"]
