"""Strict readers of /metrics."""
import re

NAME = re.compile(r"[a-zA-Z_:][a-zA-Z0-9_:]*")
LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\["\\n])*)"')
VALUE = re.compile(r"[+-]?(\d+(\.\d*)?([eE][+-]?\d+)?|Inf)|NaN")
TYPES = ("counter", "gauge", "histogram", "summary", "untyped")


def parse_labels(text):
    """Parses '{a="b",c="d"}' into a sorted tuple. Fails on an invalid list."""
    labels, at = [], 1
    assert text[0] == "{" and text[-1] == "}", text
    while at < len(text) - 1:
        found = LABEL.match(text, at)
        assert found, f"no label: {text[at:]!r}"
        labels.append(found.groups())
        at = found.end()
        assert text[at] in ",}", text
        at += text[at] == ","
    assert len({name for name, _ in labels}) == len(labels), f"a label twice: {text}"
    return tuple(sorted(labels))


def parse(text):
    """Parses the text format 0.0.4 into {family: {"help", "type", "samples": {labels: value}}}. Asserts its rules: HELP
    and TYPE occur once and before the samples, families are contiguous, and no sample occurs twice."""
    assert text.endswith("\n") and "\r" not in text
    families, now = {}, None
    for line in text[:-1].split("\n"):
        if line.startswith("# "):
            _, kind, name, rest = line.split(" ", 3)
            assert kind in ("HELP", "TYPE") and NAME.fullmatch(name), line
            if kind == "HELP":
                assert name not in families, f"{name} in two pieces"
                assert rest.strip() == rest != "" and "\\" not in rest, line
                now = families[name] = {"name": name, "help": rest, "type": None, "samples": {}}
            else:
                assert now and now["name"] == name and now["type"] is None and not now["samples"], line
                assert rest in TYPES, line
                now["type"] = rest
            continue
        found = re.fullmatch(r"([^ {]+)(\{.*\})? ([^ ]+)", line)
        assert found and NAME.fullmatch(found[1]) and VALUE.fullmatch(found[3]), f"no sample: {line!r}"
        part = found[1].removeprefix(now["name"]) if now and now["type"] else None
        assert part in (("_bucket", "_sum", "_count") if part and now["type"] == "histogram" else ("",)), f"outside of its family: {line}"
        labels = (parse_labels(found[2]) if found[2] else ()) + ((("part", part),) if part else ())
        assert labels not in now["samples"], f"twice: {line}"
        now["samples"][labels] = float(found[3])
    return families


def total(text, name):
    """The sum of a metric over its labels. A family that is declared but has no label yet gives 0. An unknown name raises LookupError,
    since a 0 would let an assertion pass without the metric."""
    values = re.findall(rf"(?m)^{re.escape(name)}(?:\{{.*\}})? (\S+)$", text)
    if not values and not re.search(rf"(?m)^# TYPE {re.escape(name)} (counter|gauge)$", text):
        raise LookupError(f"there is no metric {name} in the answer that begins with {text[:200]!r}")
    return sum(map(float, values))


def scrape(node):
    answer = node.request("GET", "/metrics")
    assert answer.status_code == 200 and answer.headers["Content-Type"] == "text/plain; version=0.0.4; charset=utf-8"
    return parse(answer.text)
