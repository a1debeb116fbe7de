"""Which store `ringfort backup` asks, and with which credentials. The stores are empty stand-ins that check signatures."""
import itertools
import json
import urllib.parse
from contextlib import closing

import pytest
from harness.backups import refusal
from harness.s3_servers import KEY_ID, SECRET, Proxy, Request, error, settings

NOBODY = "http://127.0.0.1:1"
KEYS = f"aws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n"
ROLE = "arn:aws:iam::123456789012:role/backup"
REACHED = "there is no repository"


class Empty(Request):
    def forward(self, more=""):
        if "list-type" in self.path:
            return 200, b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
        return 404, b"<Error><Code>NoSuchKey</Code></Error>"

    def do_POST(self):
        """AssumeRoleWithWebIdentity. Its first answer is a failure that passes."""
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        number, action = next(self.server.numbers), form["Action"]
        if number == 0 or (form["WebIdentityToken"], form["RoleArn"]) != ("the.identity+token", ROLE):
            code = "InvalidIdentityToken" if number else self.server.first_error
            self.answer(400, f"<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>".encode())
            return
        members = "".join(f"<{name}>{text}</{name}>" for name, text in credentials(f"session-{number}", "2099").items())
        self.answer(200, f"<{action}Response><{action}Result><Credentials>{members}</Credentials></{action}Result></{action}Response>".encode())


def credentials(token, year):
    return {"AccessKeyId": KEY_ID, "SecretAccessKey": SECRET, "SessionToken": token, "Expiration": f"{year}-01-01T00:00:00.000Z"}


@pytest.fixture
def store():
    with closing(Proxy(None, handler=Empty)) as one:
        one.numbers, one.first_error = itertools.count(), "IDPCommunicationError"
        yield one


@pytest.fixture
def ls(store, tmp_path):
    """ls(config, **variables) returns the messages. A request for any other machine ends at a proxy that does not run."""
    def run(config, encoding="utf-8", **more):
        (tmp_path / "config").write_text(config.replace("STORE", store.url), encoding=encoding)
        env = settings(NOBODY, AWS_CONFIG_FILE=str(tmp_path / "config"), AWS_ENDPOINT_URL="", AWS_ACCESS_KEY_ID="", AWS_SECRET_ACCESS_KEY="",
                       https_proxy=NOBODY, http_proxy=NOBODY, no_proxy="", NO_PROXY="")
        return refusal("ls", "--from", "s3://bucket/a+b", env={**env, **more})
    return run


def tokens(store):
    return [headers["x-amz-security-token"] for _, headers in store.seen]


@pytest.mark.parametrize("text", [
    f"endpoint_url = {NOBODY}\nservices = mine\n[services mine]\nsqs =\n  endpoint_url = {NOBODY}\ns3 =\n  # ours\n\n  endpoint_url = STORE\n",
    f"dynamodb =\n  endpoint_url = {NOBODY}\nendpoint_url = STORE\n",
    "s3 =\n\tendpoint_url = STORE\n",
    'Services: my store # ours\r\n[ services  "my store" ]\r\ns3 = \r\n\u00a0\u00a0endpoint_url=STORE',
], ids=["services", "another service", "nested", "as typed"])
def test_endpoints(ls, store, text):
    assert REACHED in ls(f"[default]\n{KEYS}{text}") and "encoding-type=url" in store.seen[-1][0]


def test_lines_that_end_with_cr(ls):
    assert "CR alone" in ls("[default]\rendpoint_url = STORE\r")


def test_a_virtual_host(ls, store):
    assert REACHED in ls(f"[default]\n{KEYS}endpoint_url = http://localhost:{store.server_port}\ns3 =\n  addressing_style = virtual\n")
    line, headers = store.seen[0]
    assert (line, headers["Host"]) == ("GET /a+b/repository.json", f"bucket.localhost:{store.server_port}")


@pytest.mark.parametrize(("text", "named"), [
    (f"role_arn = {ROLE}\nsource_profile = default", "role_arn"), ("sso_session = work", "sso_session"), ("services = typo", "[services typo]"),
    ("services = s\n[services s]\ns3 =\nendpoint_url = STORE", "indented"), ("s3 =\n addressing_style = host", "addressing_style"),
    ("use_fips_endpoint = True", "use_fips_endpoint"), ("web_identity_token_file = token", "needs a role"), ("[profile other", "config:4"),
    ("credential_process = false", "credential_process has failed"), (f"credential_process = echo {SECRET}", "print JSON")])
def test_what_cannot_be_obeyed_is_named(ls, text, named):
    said = ls(f"[default]\n{KEYS}{text}\n")
    assert named in said and SECRET not in said


def test_a_file_in_utf_16_is_not_passed_over(ls):
    assert "UTF-16" in ls("[default]\nendpoint_url = STORE\n", "utf-16", AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET)


@pytest.mark.parametrize(("year", "runs"), [("2099", 1), ("2020", 2)])
def test_a_credential_process_runs_again_when_its_keys_end(ls, store, tmp_path, year, runs):
    script = tmp_path / "my helper"
    script.write_text(f"cat <<END\n{json.dumps({'Version': 1, **credentials('session-$$', year)})}\nEND\n")
    assert REACHED in ls(f'[default]\nendpoint_url = STORE\ncredential_process = sh "{script}"\n') and len(set(tokens(store))) == runs


def test_a_web_identity(ls, store, tmp_path):
    """As a pod has it, and in a profile. The store finds the first credentials expired."""
    file = tmp_path / "token"
    file.write_text("the.identity+token\n")
    store.on("list-type", [error(400, "ExpiredToken")])
    assert REACHED in ls("", AWS_ENDPOINT_URL_S3=store.url, AWS_ENDPOINT_URL_STS=store.url, AWS_ROLE_ARN=ROLE, AWS_WEB_IDENTITY_TOKEN_FILE=str(file))
    assert tokens(store) == ["session-1", "session-1", "session-2"]
    profile = f"[default]\nendpoint_url = STORE\nrole_arn = {ROLE}\nweb_identity_token_file = {file}\n"
    assert REACHED in ls(profile)
    file.write_text("another.token")
    assert "400 InvalidIdentityToken" in ls(profile)


@pytest.mark.slow
def test_a_rejected_identity_token_is_retried(ls, store, tmp_path):
    """STS rejects a valid token when it cannot fetch the identity provider's keys in time."""
    (tmp_path / "token").write_text("the.identity+token\n")
    store.first_error = "InvalidIdentityToken"
    assert REACHED in ls(f"[default]\nendpoint_url = STORE\nrole_arn = {ROLE}\nweb_identity_token_file = {tmp_path}/token\n")


@pytest.mark.slow
def test_objects_in_deeper_folders_are_no_backups(ls, store):
    page = (b"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>a+b/backups/staging/backups/x.json</Key><Size>1</Size></Contents>"
            b"</ListBucketResult>")
    store.on("list-type", [lambda request: request.answer(200, page)])
    assert REACHED in ls(f"[default]\n{KEYS}endpoint_url = STORE\n")


@pytest.mark.slow
@pytest.mark.parametrize("code", ["ExpiredToken", "TokenRefreshRequired"])
def test_a_renewal_is_tried_again(ls, store, tmp_path, code):
    """The store finds the keys expired, and the second run of the process fails."""
    script = tmp_path / "helper"
    script.write_text(f"""echo >> "$0.runs"; [ $(wc -l < "$0.runs") != 2 ] && echo '{json.dumps({'Version': 1, **credentials('session', '2099')})}'""")
    store.on("list-type", [error(400, code)])
    assert REACHED in ls(f'[default]\nendpoint_url = STORE\ncredential_process = sh "{script}"\n')
    assert (tmp_path / "helper.runs").read_text() == "\n" * 3
