"""The URLs of a cluster, from a client's arguments or else from the CLI's environment variables."""
from __future__ import annotations

import os
import random
import re
from collections.abc import Sequence


def variable(name: str) -> str | None:
    return os.environ.get(f"RINGFORT_{name}") or None


def _split(urls: str | Sequence[str]) -> list[str]:
    """Splits lists at commas and white space, and removes fragments and trailing slashes. The result is shuffled, to spread clients over the nodes."""
    found = re.findall(r"[^,\s]+", urls if isinstance(urls, str) else ",".join(map(str, urls)))
    if not found or not all(re.match(r"(?i)https?://[^/]", url) for url in found):
        raise ValueError("the URLs of nodes look like https://host:7443")  # not quoted, since it may be a misplaced token
    return list(dict.fromkeys(url.partition("#")[0].rstrip("/") for url in random.sample(found, len(found))))


def url_list(urls: str | Sequence[str] | None) -> list[str]:
    """Returns the URLs to use. RINGFORT_URLS counts only if it contains RINGFORT_URL, which then comes
    first. Otherwise it may be left over from another cluster."""
    if urls is not None:
        return _split(urls)
    first = _split(variable("URL") or variable("URLS") or "https://127.0.0.1:7443")
    others = _split(variable("URLS") or first)
    return list(dict.fromkeys(first + others)) if set(first) <= set(others) else first
