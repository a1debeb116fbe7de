"""Reading a node's audit log."""
import base64
import collections
import re
import uuid

from harness.cluster import until

FIELD = r'(\w+)=("(?:[^"\\]|\\["\\n])*"|[^\s"]+)'
SETTINGS = {"audit.file": "audit.log", "audit.read": '[cards, "r_*"]', "audit.write": '[cards, "w_*"]'}


def parse(line):
    assert re.fullmatch(rf"{FIELD}(?: {FIELD})*", line), line
    pairs = re.findall(FIELD, line)
    fields = {name: re.sub(r"\\(.)", lambda one: one[1].replace("n", "\n"), text[1:-1]) if text[0] == '"' else text for name, text in pairs}
    assert len(fields) == len(pairs), line
    return fields


def key_of(line):
    return base64.b64decode(line["key_b64"]) if "key_b64" in line else line["key"].encode()


def read(*files):
    """The whole lines. `splitlines` also ends one at the characters that only some readers take for an end."""
    texts = [file.read_bytes() for file in files if file.exists()]
    return [parse(line) for text in texts for line in text[:text.rfind(b"\n") + 1].decode().splitlines()]


def assert_no_gaps(lines):
    """Each thread's numbers follow each other from its start on."""
    last = collections.Counter()
    for line in lines:
        thread, number = line["line"].split("-")
        assert int(number) == last[thread] + 1 or (number, line["op"]) == ("1", "start"), line
        last[thread] = int(number)


def traced():
    """An id, and the headers that give it to a request."""
    name = uuid.uuid4().hex
    return name, {"traceparent": f"00-{name}-{'1' * 16}-01"}


def lines_of(node, request, count=1):
    """Waits for so many lines of a request, and leaves out what differs from run to run."""
    def found():
        lines = [line for line in read(node.dir / "audit.log") if line.get("request") == request]
        return len(lines) >= count and lines
    return [{name: text for name, text in line.items() if name not in ("time", "node", "line", "request")}
            for line in until(found, f"{node.name} has {count} lines of {request}", 20)]
