"""Tokens and certificates that are replaced while a client runs."""
import shutil
import time

import pytest
from harness.cluster import until
from harness.drivers import CLIENTS, Driver
from harness.edge import make_cert
from harness.proxy import Answer, Proxy, problem
from harness.rights import new_token, revoke_token

pytestmark = [pytest.mark.needs("go", "java"), pytest.mark.slow, pytest.mark.parametrize("name", CLIENTS)]
each_source = pytest.mark.parametrize("source", ["token_file", "token_from"])


def unauthorized():
    return problem(401, "RF-UNAUTHENTICATED", retryable=False, write_outcome="not_applied")


def tokens_of(requests):
    return [request.headers["authorization"].removeprefix("Bearer ") for request in requests]


@pytest.fixture
def file(shared, tmp_path):
    (tmp_path / "token").write_text(shared.token + "\n")
    return tmp_path / "token"


@each_source
def test_no_call_fails_when_the_token_is_rotated(shared, file, name, source):
    old = new_token(shared, f"{name}-{source}", "admin")
    file.write_text(old)
    with Driver(name, shared, token=None, hedging=False, **{source: str(file)}) as store:
        assert store("incr", key=f"{name}/{source}", by=1) == 1
        file.write_text(shared.token + "\n")
        revoke_token(shared, f"{name}-{source}", old)
        assert store("incr", key=f"{name}/{source}", by=1) == 2


@each_source
def test_a_401_is_retried_once_and_only_with_a_new_token(shared, file, name, source):
    def rotate_and_reject(_):
        file.write_text(f"token-{len(proxy.requests)}")
        return unauthorized()
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], token=None, hedging=False, **{source: str(file)}) as store:
        proxy.rule = lambda _: unauthorized()
        assert store.ask("put", key="k", value="1")["outcome"] == "not_applied" and len(proxy.requests) == 1
        proxy.rule = rotate_and_reject
        assert store.ask("put", key="k", value="1")["error"] == "RF-UNAUTHENTICATED"
        assert tokens_of(proxy.requests) == [shared.token, shared.token, "token-2"]


@each_source
def test_a_write_in_doubt_is_not_retried_with_another_token(shared, file, name, source):
    """Its idempotency key holds only for one token id, so the increment would count twice."""
    key, old = f"doubt/{name}/{source}", new_token(shared, f"doubt-{name}-{source}", "admin")
    file.write_text(old)

    def lose_the_response(request):
        proxy.rule = lambda request: request.forward()
        request.forward()
        file.write_text(shared.token)
        revoke_token(shared, f"doubt-{name}-{source}", old)
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], token=None, hedging=False, timeout=600, **{source: str(file)}) as store:
        proxy.rule = lose_the_response
        assert store.ask("incr", key=key, by=1).get("outcome") == "unknown"
        assert set(tokens_of(proxy.requests)) == {old} and store("get", key=key) == "1"


def test_a_write_is_not_retried_with_another_token_after_a_401_of_a_gateway(shared, file, name):
    """A gateway may have forwarded the request, whatever its own response says."""
    key, new = f"gateway/{name}", new_token(shared, f"gateway-{name}", "admin")

    def forward_and_reject(request):
        proxy.rule = lambda request: request.forward()
        request.forward()
        file.write_text(new)
        return Answer(401, b"Unauthorized")
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], token=None, token_file=str(file), hedging=False, timeout=600) as store:
        proxy.rule = forward_and_reject
        assert store.ask("incr", key=key, by=1).get("outcome") == "unknown"
        assert store("get", key=key) == "1"


def test_a_new_token_file_is_used_before_the_old_token_fails(shared, file, name):
    """An empty or missing file keeps the previous token, also when a 401 makes the client read it."""
    new = new_token(shared, f"early-{name}", "admin")
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], token=None, token_file=str(file), hedging=False) as store:
        store("get", key="none")
        proxy.rule = lambda _: unauthorized()
        for spoil in (lambda: file.write_text(""), file.unlink):
            spoil()
            assert store.ask("get", key="none")["error"] == "RF-UNAUTHENTICATED"
        proxy.rule = lambda request: request.forward()
        assert store("get", key="none") is None and tokens_of(proxy.requests) == [shared.token] * 4
        file.write_text(new)
        until(lambda: store("get", key="none") or tokens_of(proxy.requests)[-1] == new, "it sends the new token")


def test_a_new_certificate_is_used(shared, tmp_path, name):
    """Only the role admin may drop a table. While the certificate and the key do not match, the client keeps the previous pair."""
    cert, key = make_cert(shared.dir, "ringfort://dev/role/admin", tmp_path / "client")
    new_cert, new_key = make_cert(shared.dir, "ringfort://dev/role/monitor", tmp_path / "new")
    with Driver(name, shared, token=None, client_cert=str(cert), client_key=str(key)) as store:
        assert store("drop_table", name="none") is False
        shutil.copy(new_cert, cert)
        end = time.monotonic() + 1.5  # the files are checked once a second
        until(lambda: store("drop_table", name="none") or time.monotonic() > end, "it has seen the half-replaced pair")
        shutil.copy(new_key, key)
        until(lambda: store.ask("drop_table", name="none").get("error") == "RF-FORBIDDEN", "it has the new role")


def test_a_new_ca_file_is_used(shared, tmp_path, name):
    """At first the file has a certificate that has not signed those of the nodes."""
    ca, _ = make_cert(shared.dir, "ringfort://dev/role/other", tmp_path / "ca")
    with Driver(name, shared, ca=str(ca), tries=1) as store:
        assert "error" in store.ask("get", key="none")
        shutil.copy(shared.dir / "ca.crt", ca)
        until(lambda: "result" in store.ask("get", key="none"), "it trusts the nodes")


def test_a_tls_failure_makes_the_call_read_the_ca_file_again(shared, tmp_path, name):
    """The file is replaced after the call has begun, just before its first handshake."""
    ca, _ = make_cert(shared.dir, "ringfort://dev/role/other", tmp_path / "ca")
    with Proxy(shared) as proxy, Driver(name, shared, urls=[proxy.url], ca=str(ca), hedging=False, timeout=600) as store:
        serve = proxy.finish_request

        def replace_and_serve(*connection):
            proxy.finish_request = serve
            shutil.copy(shared.dir / "ca.crt", ca)
            serve(*connection)
        proxy.finish_request = replace_and_serve
        assert store("put", key=f"ca/{name}", value="1") == "1"
