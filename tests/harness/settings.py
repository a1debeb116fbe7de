"""Settings of test nodes, as {"section.name": value}. A value is YAML, as for `ringfort dev up --set`."""
import re

import yaml

# What every cluster has: a stall of some seconds neither ends a request nor makes a member count as dead.
PATIENT = {"cluster.dead_after": "20s", "limits.request_timeout": "20s"}
# For tests that wait until a member counts as dead, or until a request times out.
SHORT_DEATH = {"cluster.dead_after": "2s"}
SHORT_TIMEOUT = {"limits.request_timeout": "2s"}
# For tests that need a stopped member to count as alive.
NO_DEATH = {"cluster.dead_after": "10m"}
# Without a change log, nodes reuse the segments of their write-ahead logs.
NO_CHANGE_LOG = {"storage.change_log": 0}
# What `ringfort dev up` writes, for a node that has had no change log.
CHANGE_LOG = {"storage.change_log": "256MiB"}


def with_settings(text, settings):
    """The text of a configuration from `ringfort dev`, which has each section in one line, with these settings."""
    for name, value in settings.items():
        section, _, key = name.partition(".")
        line = re.search(rf"(?m)^{section}: *(.*)\n", text)
        if key:
            tree = yaml.compose(line[1] if line else "{}")
            entry = yaml.compose(key), yaml.compose(str(value))
            tree.value = [entry if old.value == key else (old, kept) for old, kept in tree.value]
            tree.value += [] if entry in tree.value else [entry]
            value = yaml.serialize(tree, width=1 << 30, allow_unicode=True).strip()
        text = f"{text[:line.start(1)]}{value}{text[line.end(1):]}" if line else f"{text}{section}: {value}\n"
    return text
