export type Key = string | Uint8Array;
export type Value = string | Uint8Array;

export interface Item {
  key: Key;
  /** Throws SiblingsError when the item has several values. */
  value: Buffer;
  version: string;
  /** Milliseconds since the epoch. */
  timestamp: number;
  expiresAt?: number;
  /** Of a table with siblings: a write with it replaces what this item has. */
  context?: string;
  /** All values, when there are several. */
  siblings: Buffer[];
}

export interface Options {
  /** Default: $RINGFORT_TOKEN, unless another credential is given; "" sends none. */
  token?: string;
  /** A file with the token, in place of `token`. */
  tokenFile?: string | URL;
  /** The cluster's authority: PEM, or the path of its file. Default: $RINGFORT_CA, or the authorities of Node. */
  ca?: string | Buffer | URL;
  /** A certificate that gives a role, in the same forms. Default: $RINGFORT_CLIENT_CERT, unless another credential is given. */
  clientCert?: string | Buffer | URL;
  /** Its key, unless that is in the same file. Default: $RINGFORT_CLIENT_KEY. */
  clientKey?: string | Buffer | URL;
  /** The table of calls that name none. Default: "default". */
  table?: string;
  /** How often a request is sent at most. Default: 5. */
  tries?: number;
  /** Milliseconds for each try. Default: 10,000. */
  timeout?: number;
  /** Send requests to the nodes that have the key, at the addresses that the cluster names. The URLs are then for the start, and for when they fail. */
  route?: boolean;
  /** Default: true. Without keys, a write that may have been applied is not repeated: it is rejected. */
  idempotencyKeys?: boolean;
  /** Default: true. Without stamps, the replicas agree on each write by its key alone. That costs twice as much, and a write to a busy
   * item then learns its outcome even if a replica fails during it. */
  stamps?: boolean;
}

export interface WriteOptions {
  /** Default: the client's. */
  table?: string;
  /** Seconds; a fraction is rounded up. */
  ttl?: number;
  context?: string;
  /** Write only while the item has this version; "": while there is none. Else Conflict is thrown. */
  ifVersion?: string;
  /** Replicas that must acknowledge. Default: the table's quorum. Such a write is not repeated when its outcome is unknown. */
  w?: number;
  /** All calls with this key are one write, also those of other processes, for `limits.idempotency_window`. */
  idempotencyKey?: string;
}

export interface ListOptions {
  /** Default: the client's. */
  table?: string;
  /** Only keys that begin with this. */
  prefix?: Key;
  /** Only this key and those above it, also with `reverse`. */
  start?: Key;
  /** Only keys below this one. */
  end?: Key;
  /** From the last key to the first. */
  reverse?: boolean;
  /** At most so many items. Default: all. */
  limit?: number;
  /** Without it the items have empty values. */
  values?: boolean;
}

export type Operation =
  | { op: "put"; key: Key; value: Value; ttl?: number; context?: string; w?: number; table?: string }
  | { op: "get"; key: Key; consistency?: "eventual" | "strong"; table?: string }
  | { op: "delete"; key: Key; context?: string; w?: number; table?: string };

/** An operation of a JSON Patch (RFC 6902). A path is a JSON Pointer, such as "/stock"; "" is the whole value. */
export type PatchOperation =
  | { op: "add" | "replace" | "test" | "init"; path: string; value: unknown }
  | { op: "remove" | "absent"; path: string }
  | { op: "move" | "copy"; path: string; from: string }
  | { op: "incr"; path: string; value?: number; min?: number; max?: number };

export interface UpdateOptions {
  /** Default: the client's. */
  table?: string;
  /** Seconds. Default: the item keeps its expiry. */
  ttl?: number;
  /** Seconds, only for an item that this call makes. Default: the table's. */
  newTtl?: number;
}

/** A request has failed. */
export class RingfortError extends Error {
  /** 0: no node has answered. */
  status: number;
  code: string;
  /** Of writes. */
  writeOutcome?: "not_applied" | "unknown";
  problem: Record<string, unknown>;
}

/** The item has another version than the request expects. */
export class Conflict extends RingfortError {}

/** An update does not fit the item's present value: a test has failed, or a number would pass its bound. */
export class Refused extends RingfortError {}

/** The item has several values, and so no `value`. */
export class SiblingsError extends RingfortError {}

export class Client {
  /** `urls` are nodes of the cluster, as a list or separated by commas. Default: $RINGFORT_URL, or https://127.0.0.1:7443. */
  constructor(urls?: string | URL | (string | URL)[], options?: Options);
  constructor(options: Options);
  /** Ends the connections. Requests that are under way fail, and so does each `watch`. */
  close(): void;
  /** Stores a value, and returns the item with its new version. Where a plugin merges writes, as for a counter, its value is empty: `get` reads it. */
  put(key: Key, value: Value, options?: WriteOptions): Promise<Item>;
  /** null: there is no item. */
  get(key: Key, options?: { table?: string; consistency?: "eventual" | "strong" }): Promise<Item | null>;
  /** Deletes the item, if there is one. */
  delete(key: Key, options?: Omit<WriteOptions, "ttl">): Promise<void>;
  /** Replaces the value by change(value), again until nobody else was faster. Without `ttl` the item gets that of the table, not what is left of the old one's. */
  update(key: Key, change: (value: Buffer | null) => Value | Promise<Value>, options?: { table?: string; ttl?: number }): Promise<Item>;
  /** Changes the item atomically, and returns its new value; null if it has none. Throws Refused if the patch does not fit the value.
   * Text and bytes are sent as they are. An update that may have taken effect is not repeated: its error has the writeOutcome "unknown". */
  patch(key: Key, patch: PatchOperation[] | Value, options?: UpdateOptions & { ifVersion?: string; returns?: "new" | "old" | "none" }): Promise<Buffer | null>;
  /** Adds to the number at `path` atomically; a missing one counts as 0. Throws Refused if the result would be below `min` or above `max`.
   * Nodes count with 64 bits, but what this returns is exact only up to Number.MAX_SAFE_INTEGER. */
  incr(key: Key, by?: number | bigint, options?: UpdateOptions & { path?: string; min?: number | bigint; max?: number | bigint }): Promise<number>;
  /** Gives the item a new time to live in seconds, and keeps its value. false: there is no item. */
  touch(key: Key, ttl: number, options?: { table?: string }): Promise<boolean>;
  /** The item, and then again whenever it has changed; null: there is none. Of quick changes the last one is seen. */
  watch(key: Key, options?: { table?: string }): AsyncGenerator<Item | null, void>;
  /** Up to 1,000 operations, without conditions. Each has a result: an item, or an error that is returned, not thrown. */
  batch(operations: Operation[], options?: { table?: string; consistency?: "eventual" | "strong"; idempotencyKey?: string }): Promise<(Item | RingfortError)[]>;
  /** Within one key group, items come in the order of their keys' bytes. Any other listing has no particular order, and fails with `start`, `end` or `reverse`. */
  items(options?: ListOptions): AsyncGenerator<Item, void>;
  /** What `items` finds, and then again whenever that has changed: at most 1,000 items and 1 MiB. With `limit`, which needs a key group, the group may have any size. */
  watchItems(options?: ListOptions): AsyncGenerator<Item[], void>;
}
