"""Client for the Ringfort key-value store."""
from ._async import AsyncClient
from ._feed import Change
from ._lock import Lock
from ._messages import Conflict, DeadlineExceeded, Error, Item, Locked, LockLost, Page, Refused, SiblingsError
from ._messages import Key as Key
from ._messages import Value as Value
from ._methods import Duration as Duration
from ._methods import MergePatch as MergePatch
from ._methods import Modify as Modify
from ._methods import Patch as Patch
from ._sync import Client

__all__ = ["Client", "AsyncClient", "Item", "Page", "Change", "Lock", "Error", "Conflict", "Refused", "Locked", "LockLost", "SiblingsError",
           "DeadlineExceeded"]
for _public in (Client, AsyncClient, Item, Error, Conflict, Refused, Locked, LockLost, SiblingsError, DeadlineExceeded):
    _public.__module__ = __name__  # for tracebacks and pickles
