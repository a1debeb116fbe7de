"""What a node serves of the web console. test_console.py uses it in a browser."""
import gzip
import pathlib


SOURCES = pathlib.Path(__file__).parents[3] / "console"
MEDIA = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}


def test_files(shared):
    """Each file is served as it is in console/, without a credential. Together they have at most 120 kB when gzipped."""
    def get(path, **headers):
        return shared.nodes[0].request("GET", path, headers={"Authorization": None, **headers})
    files = {f"/console/{path.name}": path for path in SOURCES.iterdir() if path.name != "README.md"}
    tags = set()
    for url, path in {"/console": SOURCES / "index.html", **files}.items():
        answer = get(url, **{"If-None-Match": '"older"'})
        assert answer.status_code == 200 and answer.content == path.read_bytes()
        assert answer.headers["Content-Type"].split(";")[0] == MEDIA[path.suffix] and answer.headers["X-Content-Type-Options"] == "nosniff"
        policy = answer.headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy
        assert "require-trusted-types-for 'script'" in policy
        again = get(url, **{"If-None-Match": answer.headers["ETag"]})
        assert again.status_code == 304 and again.content == b""
        tags.add(answer.headers["ETag"])
    assert len(tags) == len(files)
    assert sum(len(gzip.compress(path.read_bytes())) for path in files.values()) <= 120_000
    for missing in ("README.md", "..%2Fmain.js", "main.js%00"):
        assert get(f"/console/{missing}").status_code == 404


def test_dev_up_prints_the_url(shared):
    assert f"{shared.nodes[0].url}/console" in shared.up.stderr and f"{shared.dir}/token" in shared.up.stderr
