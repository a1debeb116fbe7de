"""The site that `./dev docs` builds from the manual works when it is opened from a file, as in the package."""
import html
import pathlib
import re
import shutil
import subprocess
import urllib.parse

import pytest
from harness.browser import chromium
from selenium.webdriver.common.by import By
from selenium.webdriver.support.wait import WebDriverWait

pytestmark = pytest.mark.needs("chromium", "sphinx")
ROOT = pathlib.Path(__file__).parents[3]
PYTHON = ROOT / "build/sphinx/bin/python"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    subprocess.run([PYTHON, ROOT / "tools/docs/build.py", folder], check=True)
    return folder


def test_links_stay_in_the_site(site):
    """Every page, anchor, picture and script exists, and no page loads anything from the network."""
    pages = {page: page.read_text() for page in site.rglob("*.html")}
    assert len(pages) > 50
    for page, text in pages.items():
        assert not re.search(r'(?:src|<link [^>]*href)="(?:https?:)?//', text), page
        for link in re.findall(r'<\w+ [^>]*\b(?:href|src)="([^":]+)"', text):
            url = urllib.parse.urlsplit(html.unescape(link))
            target = (page.parent / urllib.parse.unquote(url.path)).resolve() if url.path else page
            assert target.is_file() and (not url.fragment or f'id="{url.fragment}"' in pages[target]), (page, link)


def test_search(site):
    with chromium() as browser:
        def search(question):
            browser.get((site / "docs/backup.html").as_uri())
            browser.find_element(By.NAME, "q").send_keys(question + "\n")
            summary = WebDriverWait(browser, 120).until(lambda _: "".join(one.text for one in browser.find_elements(By.ID, "summary")))
            return summary, browser.find_elements(By.CSS_SELECTOR, "#results a")

        search("What is the replication factor?")[1][0].click()
        assert browser.current_url.endswith("concepts.html#replication-factor-and-quorums")
        assert search("<xyzzy>:*^") == ('No section matches "<xyzzy>:*^".', [])
        assert not browser.get_log("browser")


@pytest.mark.parametrize(("link", "said"), [("other.md#missing", "missing"), ("missing.md", "missing.md is broken"),
                                            ("README.md", "no page links to docs/other.md")])
def test_a_broken_link_fails_the_build(tmp_path, link, said):
    shutil.copytree(ROOT / "tools/docs", tmp_path / "tools/docs")
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text(f"# Manual\n[A link]({link})\n")
    (tmp_path / "docs/other.md").write_text("# Other\n")
    done = subprocess.run([PYTHON, tmp_path / "tools/docs/build.py", tmp_path / "site"], text=True, capture_output=True, check=False)
    assert done.returncode != 0 and said in done.stderr, done.stderr
