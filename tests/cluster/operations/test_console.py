"""The web console, in a real browser. Every test with the browser also fails when a script throws, the Content-Security-Policy is
violated, or a request goes to another origin."""
import base64
import contextlib
import json
import re
import threading

import pytest
from harness.browser import chromium
from harness.cluster import until
from harness.edge import reconfigure
from harness.index_scenarios import BIG, KEYS, OPEN, make_orders
from harness.tables import apply
from selenium.common.exceptions import TimeoutException, WebDriverException
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.expected_conditions import alert_is_present
from selenium.webdriver.support.select import Select
from selenium.webdriver.support.wait import WebDriverWait

pytestmark = pytest.mark.needs("chromium")
HOSTILE = """<img src=x onerror="alert(1)"><script>alert(2)</script> &amp; '+%41?#ü"""
LATENCY_LINES = "return [...document.querySelectorAll('#traffic figure:nth-child(2) path')].map(line => line.getAttribute('d'))"
LATENCY_LABELS = "return [...document.querySelectorAll('#traffic figure:nth-child(2) text')].map(label => label.textContent).join(' ')"
WARNINGS_FIT = """document.body.style.width = "600px";
    const all = [...document.querySelectorAll("#nodes p.warn")].filter(one => one.textContent.includes("voters"));
    return all.length > 0 && all.every(one => one.scrollWidth <= one.clientWidth)"""
PATIENCE = 120  # seconds; it only ends a test that would never end


@pytest.fixture(scope="module")
def browser():
    with chromium() as driver:
        yield driver


class Page:
    def __init__(self, browser):
        self.browser = browser

    def read_log(self):
        """Fails when the browser has logged an error. Failed requests to the API do not count: the console expects 401 and dead nodes.

        When an address of the machine changes, Chromium closes all its connections, and requests fail with ERR_NETWORK_CHANGED or
        ERR_SOCKET_NOT_CONNECTED. So no test may change one: see harness/netlib.py."""
        for entry in self.browser.get_log("browser"):
            assert entry["source"] == "network" and "/console" not in entry["message"], entry["message"]

    def text(self, selector):
        """The visible text of all such elements, with single spaces. Empty while the page loads."""
        try:
            return " ".join(self.browser.execute_script(
                "return [...document.querySelectorAll(arguments[0])].filter(e => e.checkVisibility()).map(e => e.innerText).join(' ')",
                selector).split())
        except WebDriverException:
            return ""

    def shows(self, selector, pattern):
        try:
            WebDriverWait(self.browser, PATIENCE, 0.1).until(lambda _: re.search(pattern, self.text(selector)) or self.read_log())
        except TimeoutException:
            pytest.fail(f"{selector} does not show {pattern!r}: {self.text('body')}")

    def find(self, name):
        return self.browser.find_element(By.ID, name)

    def type(self, name, *keys):
        self.find(name).clear()
        self.find(name).send_keys(*keys)

    def sign_in(self, token):
        self.shows("#sign-in", "Token")
        self.type("token", token, Keys.ENTER)

    def go(self, name):
        self.shows("nav", name)
        self.browser.find_element(By.LINK_TEXT, name).send_keys(Keys.ENTER)
        self.shows("nav [aria-current]", name)

    def choose_key(self, table, key):
        self.go("Keys")
        self.shows("#table", table)
        self.find("table").send_keys(table)
        self.type("key", key)

    def press(self, button, headline):
        """Presses a button of the page Keys, and checks the headline of the answer."""
        self.find(button).send_keys(Keys.ENTER)
        if button == "delete":
            WebDriverWait(self.browser, PATIENCE).until(alert_is_present()).accept()
        self.shows("#answer", f"^({headline}|Refused|Outcome unknown|No response)")
        assert re.match(headline, self.text("#answer")), self.text("#answer")


@contextlib.contextmanager
def console(browser, node, token=None):
    """The console of a node, in a tab of its own: the tab has the token."""
    home = browser.current_window_handle
    for log in ("browser", "performance"):
        browser.get_log(log)
    browser.switch_to.new_window("tab")
    try:
        browser.get(f"{node.url}/console")
        page = Page(browser)
        if token:
            page.sign_in(token)
        yield page
        page.read_log()
        events = [json.loads(entry["message"])["message"] for entry in browser.get_log("performance")]
        urls = {event["params"]["request"]["url"] for event in events
                if event["method"] == "Network.requestWillBeSent" and event["params"]["documentURL"].startswith(node.url)}
        assert f"{node.url}/admin/v1/status" in urls and all(url.startswith(f"{node.url}/") for url in urls), urls
    finally:
        browser.close()
        browser.switch_to.window(home)


def test_signing_in_and_out(browser, shared):
    """A wrong token is refused, and the right one shows the cluster with its jobs, tables and events."""
    node = shared.nodes[0]
    with console(browser, node, "rft_wrong") as page:
        page.shows("#refusal", "the token is not known")
        assert page.text("nav, #nodes") == ""
        page.sign_in(shared.token)
        page.shows("#verdict", "^Healthy 3 of 3 nodes up")
        page.shows("#nodes", "n1 up normal ok r1 .* n2 up normal ok r2 .* n3 up normal ok r3 ")
        release = shared.cli("--version").stdout.split()[-1]
        page.shows("#nodes", "Release " + " ".join(f"{one.name} up .*:{one.port} {re.escape(release)}" for one in shared.nodes))
        assert sum(map(float, re.findall(r"(\S+)%", page.text("#nodes .share")))) == pytest.approx(100, abs=0.2)
        assert node.put("counted", "v").status_code == 201
        assert node.request("POST", "/admin/v1/compactions?wait=true").status_code == 200
        page.shows("#jobs", r"Compaction 1 .* done (\d+) of \1 partitions")
        page.go("Tables")
        page.shows("#table-list", "default ok 3 write 2, read 2 group conflict-lww [0-9.]+ placement-rack [0-9.]+ compaction-stl [0-9.]+ none")
        page.go("Events")
        page.shows("#event-list", "compaction_ended id=1 state=done")
        assert browser.execute_script("return [sessionStorage.length, localStorage.length, document.cookie]") == [1, 0, ""]
        page.find("sign-out").click()
        page.shows("#sign-in", "Token")
        assert browser.execute_script("return sessionStorage.length") == 0


def test_slow_requests(browser, shared):
    """The page shows another node's request after a refresh, with the replica for which it waited."""
    n1, n2, n3 = shared.nodes
    with console(browser, n1, shared.token) as page:
        page.go("Slow requests")
        page.shows("#slow-list", ".")
        n3.freeze()
        thaw = threading.Timer(2, n3.thaw)
        thaw.start()
        assert n2.put("late", "v", w=3).ok
        thaw.join()
        page.find("slow-refresh").click()
        page.shows("#slow-list", r"n2 postItem default 201 .* n3 \w")


def test_a_monitor_only_looks(browser, shared):
    """It gets no pages for keys and events. When its token is revoked, the console asks for another one."""
    node = shared.nodes[0]
    token = node.request("POST", "/admin/v1/tokens", json={"id": "looks", "role": "monitor"}).json()["token"]
    with console(browser, node, token) as page:
        page.shows("#verdict", "^Healthy")
        assert page.text("nav") == "Overview Tables Slow requests" and "read-only" in page.text("#who")
        assert node.request("DELETE", "/admin/v1/tokens/looks").ok
        page.shows("#refusal", "the token is not known")
        assert page.text("nav, #nodes") == ""


def test_load_of_another_node(browser, shared):
    """A monitor sees on n1 what n2 serves. The history has what happened before the page was opened, on labelled axes."""
    first, second, _ = shared.nodes
    token = first.request("POST", "/admin/v1/tokens", json={"id": "watches", "role": "monitor"}).json()["token"]
    until(lambda: second.put("load", "v") and any(first.request("GET", "/admin/v1/nodes/n2/history").json()["p99_us"]), "n1 has a history of n2")
    with console(browser, first, token) as page:
        page.shows("#traffic", "Latency of the slowest node")
        Select(page.find("traffic-of")).select_by_visible_text("n2")
        page.shows("#traffic", "Latency p50")
        assert [line[:1] for line in browser.execute_script(LATENCY_LINES)] == ["M", "M"]
        assert re.fullmatch(r"0( [\d.]+ [µm]?s)+( \d\d:\d\d){5,}", " ".join(browser.execute_script(LATENCY_LABELS).split()))
        row = r"n2 up normal ok r2 \S+% 0 (?!0 )[\d.,]+ 0 [\d.]+ [µm]?s \S+% [\d.,]+ .iB free"
        until(lambda: second.put("load", "v") and re.search(row, page.text("#nodes")), lambda: page.text("#nodes"), PATIENCE)


def test_browsing(browser, shared):
    """The list has all keys with the prefix, over several pages. It opens keys that no text field can hold."""
    node = shared.nodes[0]
    plain = [f"list/{i}" for i in range(120)]
    odd = {"6c 69 73 74 2f ff": b"list/\xff", '"list/a\\nb"': b"list/a\nb", f"list/{HOSTILE}": f"list/{HOSTILE}".encode()}
    keys = [key.encode() for key in (*plain, "other")] + list(odd.values())
    operations = [{"op": "put", "key_b64": base64.b64encode(key).decode(), "value": base64.b64encode(key.hex().encode()).decode()} for key in keys]
    assert {one["status"] for one in node.request("POST", "/api/v1/batch", json={"operations": operations}).json()["results"]} == {201}
    with console(browser, node, shared.token) as page:
        page.choose_key("default", "")
        page.type("prefix", "list/", Keys.ENTER)
        page.shows("#list-state", " so far")
        while "so far" in page.text("#list-state"):
            page.find("more").click()
            page.shows("#list-state", "no particular order")
        assert page.text("#list-state").startswith("123 keys, ")
        buttons = dict(browser.execute_script("return [...document.querySelectorAll('#key-list button')].map(one => [one.textContent, one])"))
        assert buttons.keys() == {*plain, *odd} and browser.find_elements(By.CSS_SELECTOR, "main img, main script") == []
        for label, key in odd.items():
            buttons[label].send_keys(Keys.ENTER)
            page.shows("#answer pre", f"^{key.hex()}$")


def test_querying_an_index(browser, shared):
    """Results come in the order of the index over several pages, large numbers keep their digits, and keys and errors stay text."""
    node = shared.nodes[0]
    make_orders(shared)
    assert node.put(HOSTILE, json.dumps({"status": HOSTILE}), table="orders").ok
    with console(browser, node, shared.token) as page:
        def query(index, where, selector, pattern):
            page.type("index", index)
            page.type("where", where, Keys.ENTER)
            page.shows(selector, pattern)

        page.choose_key("orders", "")
        page.find("index").click()
        suggested = "return [...document.getElementById('index').list.options].map(one => one.value).sort()"
        until(lambda: browser.execute_script(suggested) == ["by_id", "by_status", "per_customer"], "the indexes are suggested")
        query("by_status", '{"/status": "open", "/n": {"lt": 240}}', "#list-state", "^100 keys so far, in ascending order of the index by_status")
        page.find("more").click()
        page.shows("#list-state", "^120 keys, ")
        assert page.text("#key-list button").split() == OPEN[:120]
        query("by_id", json.dumps({"/id": BIG + 1}), "#key-list button", f"^{KEYS[1]}$")
        query("by_status", json.dumps({"/status": HOSTILE}), "#key-list button", f"^{re.escape(HOSTILE)}$")
        page.browser.find_element(By.CSS_SELECTOR, "#key-list button").send_keys(Keys.ENTER)
        page.shows("#answer pre", "status")
        query("by_status", json.dumps({HOSTILE: 1}), "#list-state", "^Refused: .*/status")
        query("by_state", "", "#list-state", "^Refused: .*by_status")
        assert browser.find_elements(By.CSS_SELECTOR, "main img, main script") == []
        page.type("where", '{},"limit":1', Keys.ENTER)
        assert "as JSON" in page.find("where").get_property("validationMessage")
        page.type("group", "ann/")
        page.find("descending").click()
        query("per_customer", "{}", "#key-list button", f"^{KEYS[-1]} {KEYS[-2]} ")


def test_browsing_a_key_group(browser, shared):
    """A range comes in order over several pages, and one that has no order is refused with the reason."""
    node = shared.nodes[0]
    assert apply(node, 'version: 1\ntable: ranges\nkey_groups: {delimiter: "/"}\n', "ranges").ok
    keys = [f"a+b/{i:03}" for i in range(120)]
    batch = {"table": "ranges", "operations": [{"op": "put", "key": key, "value": "MQ=="} for key in keys]}
    until(lambda: {one["status"] for one in node.request("POST", "/api/v1/batch", json=batch).json()["results"]} == {201}, "the items")
    with console(browser, node, shared.token) as page:
        page.choose_key("ranges", "")
        page.type("start", keys[5], Keys.ENTER)
        page.shows("#list-state", "^Refused: .*only within one key group")
        page.type("end", keys[115], Keys.ENTER)
        page.shows("#list-state", "^100 keys so far, in ascending order")
        assert page.text("#key-list button").split() == keys[5:105]
        page.find("reverse").click()
        page.find("list").click()
        page.shows("#list-state", "^100 keys so far, in descending order")
        page.find("more").click()
        page.shows("#list-state", "^110 keys, in descending order")
        assert page.text("#key-list button").split() == keys[114:4:-1]


@pytest.mark.parametrize(("value", "typed", "added"), [(b"\xef\xbb\xbftext\n", "more", b"more"), (b"a\r\nb", " 21", b"!"), (b"\xff\x00", "0a", b"\n")])
def test_editing(browser, shared, value, typed, added):
    """An edit keeps the expiry and every byte that it does not touch, and does not replace what somebody else has written meanwhile."""
    node = shared.nodes[0]
    expires_at = node.put("edited", value, ttl=5000).json()["expires_at"]
    with console(browser, node, shared.token) as page:
        page.choose_key("default", "edited")
        page.press("get", "Found")
        page.find("edit").click()
        page.find("value").send_keys(typed)
        page.press("put", "Written")
        assert node.value("edited", consistency="strong") == value + added
        assert node.get("edited", consistency="strong").json()["expires_at"] == pytest.approx(expires_at, abs=PATIENCE * 1000)
        page.find("keep-expiry").click()
        page.press("put", "Written")
        until(lambda: "expires_at" not in node.get("edited", consistency="strong").json(), "the item lasts")
        assert node.put("edited", "theirs").status_code == 201
        page.press("put", "Not changed")
        page.press("delete", "Not changed")
        assert node.value("edited", consistency="strong") == b"theirs"


def test_a_time_to_live_alone_keeps_the_value(browser, shared):
    """Also when the field had the value of another key. A value that was not looked up is erased only after a question."""
    node = shared.nodes[0]
    assert node.put("lives", b"\xffkept").ok and node.put("unseen", "kept").ok
    with console(browser, node, shared.token) as page:
        page.choose_key("default", "earlier")
        page.type("value", "of another key")
        page.press("put", "Written")
        page.type("key", "lives")
        page.press("get", "Found")
        page.type("ttl", "5000")
        page.press("put", "Written")
        assert node.value("lives", consistency="strong") == b"\xffkept" and "expires_at" in node.get("lives", consistency="strong").json()
        page.type("key", "unseen")
        page.find("put").send_keys(Keys.ENTER)
        WebDriverWait(browser, PATIENCE).until(alert_is_present()).dismiss()
        page.press("get", "Found")
        assert page.text("#answer pre") == "kept"


def test_one_key(browser, shared):
    """Write, look up and delete work, with the replicas. Markup in a key or a value stays text."""
    node = shared.nodes[1]
    with console(browser, node, shared.token) as page:
        page.choose_key("default", HOSTILE)
        page.type("value", HOSTILE)
        page.press("put", "Written")
        assert node.value(HOSTILE, consistency="strong") == HOSTILE.encode()
        page.press("get", "Found")
        assert page.text("#answer pre") == HOSTILE and page.text("#answer h2") == f"Found: {HOSTILE} Replicas"
        assert sorted(page.text("#answer td:first-child").split()) == ["n1", "n2", "n3"] and "found" in page.text("#answer tbody")
        assert browser.find_elements(By.CSS_SELECTOR, "main img, main script") == []
        page.press("delete", "Deleted")
        assert node.value(HOSTILE, consistency="strong") is None
        page.press("get", r"Not found \(deleted\)")


def test_siblings(browser, shared):
    """The console shows all concurrent values, also binary ones, and a write replaces those that it has shown."""
    node = shared.nodes[0]
    assert apply(node, "version: 1\ntable: carts\nconflict: {plugin: conflict-siblings}\n").ok
    for value in (b"milk", b"\xff\x00"):
        until(lambda: node.put("cart", value, table="carts").status_code == 201, "the value is written")
    with console(browser, node, shared.token) as page:
        page.choose_key("carts", "cart")
        page.press("get", "2 concurrent values")
        assert page.text("#answer pre") in ("milk ff 00", "ff 00 milk")
        page.type("value", "both")
        page.press("put", "Written")
        assert node.value("cart", table="carts", consistency="strong") == b"both"


def test_table_that_is_being_restored(browser, shared):
    node = shared.nodes[0]
    assert apply(node, "version: 1\ntable: closed\nrestoring: {backup: b, source: s, id: a1, units: 2, done: [0]}\n", "closed").ok
    try:
        with console(browser, node, shared.token) as page:
            page.shows("#alarms", "The table closed is being restored")
            page.go("Tables")
            page.shows("#table-list", "closed being restored 3 ")
    finally:
        assert node.request("DELETE", "/admin/v1/tables/closed").ok


def test_a_storage_engine(browser, shared):
    """The table's size counts the rows in the engine."""
    node = shared.nodes[0]
    assert node.request("PUT", "/admin/v1/tables/kept", data="version: 1\ntable: kept\nstorage: {plugin: storage-lmdb}\n").ok
    try:
        assert node.put("k", "v", table="kept", w=3).ok and node.request("POST", "/admin/v1/flush").ok
        with console(browser, node, shared.token) as page:
            page.go("Tables")
            page.shows("#table-list", r"default .* storage-lsm .* kept .* storage-lmdb open \d+ B 1 row, 0 files")
    finally:
        assert node.request("DELETE", "/admin/v1/tables/kept").ok


def test_hot_and_large(browser, shared):
    """A group's name stays text."""
    node = shared.nodes[0]
    assert node.request("PUT", "/admin/v1/tables/orders", data="version: 1\ntable: orders\nkey_groups: {delimiter: /}\n").ok
    try:
        with console(browser, node, shared.token) as page:
            for i in range(100):
                assert node.put(f"<b>ann/{i}", "v", table="orders", w=3).ok
            page.go("Tables")
            page.shows("#hottest", r"orders <b>ann \d+")
            page.shows("#largest", r"orders <b>ann 100 ")
    finally:
        assert node.request("DELETE", "/admin/v1/tables/orders").ok


def test_nodes_die(browser, cluster):
    """With `auth: none` the console asks for no token. It shows the loss of a node, of the quorum, and of its own node."""
    first, second, third = cluster.nodes
    reconfigure(first, {"auth": "none"})
    with console(browser, first) as page:
        page.shows("#verdict", "^Healthy")
        third.kill()
        page.shows("#verdict", "^Degraded: serving, but needs attention 2 of 3 nodes up")
        page.shows("#alarms", "n3 is down .* ringfort cluster replace n3")
        page.shows("#nodes", "n3 down")
        page.go("Tables")
        page.shows("#table-list", "default degraded A replica is missing for all keys 3 ")
        second.kill()
        page.shows("#verdict", "^Unavailable: requests fail 1 of 3 nodes up ✓ Eventual reads ✗ Strong reads ✗ Writes")
        page.shows("#table-list", "default unavailable Writes fail for all keys Strong reads fail for all keys A replica")
        page.go("Overview")
        page.shows("#alarms", "^n2 and n3 are down .* Strong reads fail")
        first.kill()
        page.shows("#verdict", "^No status from this node")


def test_nodes_are_grouped_by_region(browser, configured):
    cluster = configured(nodes=2, regions=2)
    with console(browser, cluster.nodes[0], cluster.token) as page:
        page.shows("#nodes", r"^Region eu \S+ s behind us \(n[12]\) Node .* n1 up .* n2 up .* Region us \S+ s behind eu .* n3 up .* n4 up .* eu has 2 of the 4 voters")
        assert browser.execute_script(WARNINGS_FIT)
        page.go("Tables")
        page.shows("#tables", "2 in eu, 2 in us quorum: local")
