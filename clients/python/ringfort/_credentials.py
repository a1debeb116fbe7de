"""The token, client certificate and CA certificate of a client. Their files are read again when they change, so that they can be rotated."""
from __future__ import annotations

import contextlib
import os
import pathlib
import ssl
import time
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from ._access import variable

Path = str | os.PathLike[str]
TokenFunction = Callable[[], str | Awaitable[str]]

CHECK_S = 1.0  # the shortest interval between checks of the files, unless a node rejects the credential


class Credential(NamedTuple):
    """What a request uses for all its attempts. Nodes remember an idempotency key for one token id or role, so a write in doubt cannot change it."""

    token: str
    tls: ssl.SSLContext


def _existing(what: str, path: Path | None) -> str | None:
    """Returns the absolute path of a file. It must exist, and the errors of the ssl module would not name it."""
    if not path:
        return None
    expanded = os.path.expanduser(path)
    if not os.path.exists(expanded):
        raise FileNotFoundError(f"{what}: there is no file {expanded[:200]!r}" if "\n" not in expanded else f"{what} must be the path of a file")
    return str(pathlib.Path(expanded).absolute())


def _clean(token: str) -> str:
    """Removes white space and a byte order mark around a token."""
    token = token.strip("\ufeff \t\r\n")
    if not (token.isascii() and token.isprintable()):
        raise ValueError("the token has a line break or another character that no token has")
    return token


def _read_token(path: pathlib.Path) -> str:
    return _clean(path.read_text(encoding="utf-8", errors="replace"))


class Credentials:
    """Threads share this without a lock. At worst, two of them read the same change."""

    def __init__(self, token: str | TokenFunction | None, token_file: Path | None, ca: Path | None, cert: Path | None, key: Path | None) -> None:
        if token is not None and token_file is not None:
            raise ValueError("give a token or a token_file, not both")
        if token is None and token_file is None and cert is None:
            token, cert, key = variable("TOKEN"), variable("CLIENT_CERT"), key or variable("CLIENT_KEY")
        if key and not cert:
            raise ValueError("there is a client key, but no client certificate")
        self.function = token if callable(token) else None
        self._ca = _existing("ca", variable("CA") if ca is None else ca)
        self._cert, self._key = _existing("client_cert", cert), _existing("client_key", key)
        path = None if token_file is None else pathlib.Path(token_file).expanduser().absolute()
        # Only regular files are read again: a pipe would be empty, or block.
        self._token_file = path if path and path.is_file() else None
        tls_files = [pathlib.Path(one) for one in (self._ca, self._cert, self._key) if one]
        self._tls_files = tls_files if all(one.is_file() for one in tls_files) else []
        self._tls_contents = self._read_tls_files()
        self._current = Credential(_read_token(path) if path else "" if callable(token) else _clean(token or ""), self._load_tls(None))
        self._due = time.monotonic() + CHECK_S

    def current(self, token: object = None, was_rejected: bool = False) -> Credential:
        """Returns the credential for a request. `token` is the result of the token function, if there is one."""
        if was_rejected or time.monotonic() >= self._due:
            self._reload()
        if self.function is None:
            return self._current
        if not isinstance(token, str):
            raise TypeError(f"the token function must return a str, not {type(token).__name__}")
        return Credential(_clean(token), self._current.tls)

    def after_tls_failure(self, old: Credential) -> Credential:
        """Returns the same token with the certificates that the files have now."""
        self._reload()
        return Credential(old.token, self._current.tls)

    def _read_tls_files(self) -> list[bytes]:
        """Contents are compared, because a modification time can miss a quick second change."""
        return [path.read_bytes() for path in self._tls_files]

    def _load_tls(self, password: str | None) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self._ca)
        if self._cert:
            context.load_cert_chain(self._cert, self._key, password)
        return context

    def _reload(self) -> None:
        """A file that is missing, empty or invalid may be in the middle of its replacement, so the previous credential stays."""
        self._due = time.monotonic() + CHECK_S
        with contextlib.suppress(OSError, ValueError):
            if self._token_file and (token := _read_token(self._token_file)):
                self._current = self._current._replace(token=token)
        with contextlib.suppress(OSError):
            if (contents := self._read_tls_files()) != self._tls_contents:
                with contextlib.suppress(ssl.SSLError):
                    tls = self._load_tls("")  # without a password, OpenSSL would ask on the terminal for that of an encrypted key
                    self._current = self._current._replace(tls=tls)
                self._tls_contents = contents
