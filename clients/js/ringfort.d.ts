/// <reference lib="es2020" />

// These types need neither @types/node nor the DOM's, and use them where a program has them.
/** A Buffer of Node. */
export type Bytes = typeof globalThis extends { Buffer: { alloc(size: number): infer B } } ? B : Uint8Array & { toString(encoding?: string): string };
/** An AbortSignal, such as AbortSignal.timeout(2000). It ends a call with all its tries. A read or a wait then throws the signal's reason.
 * A write throws a RingfortError, which has the `writeOutcome`, and the reason as its `cause`. */
export type Signal = typeof globalThis extends { AbortSignal: { prototype: infer S } } ? S : { readonly aborted: boolean; readonly reason: unknown };
/** A URL. */
export type Url = { readonly href: string };

export type Key = string | Uint8Array;
export type Value = string | Uint8Array;

export interface Item {
  key: Key;
  /** Throws SiblingsError when the item has several values. */
  value: Bytes;
  version: string;
  /** Milliseconds since the epoch. */
  timestamp: number;
  expiresAt?: number;
  /** Of a table with siblings: a write with it replaces what this item has. */
  context?: string;
  /** All values, when there are several. */
  siblings: Bytes[];
}

export interface Options {
  /** Default: $RINGFORT_TOKEN, unless another credential is given; "" sends none.
   * A function is called before each request and again after a 401, so it should cache the token. */
  token?: string | (() => string | Promise<string>);
  /** A file with the token, in place of `token`. Like the files of `ca`, `clientCert` and `clientKey`, it may be replaced while the client runs. */
  tokenFile?: string | Url;
  /** The cluster's authority: PEM, or the path of its file. Default: $RINGFORT_CA, or the authorities of Node. */
  ca?: string | Bytes | Url;
  /** A certificate that gives a role, in the same forms. Default: $RINGFORT_CLIENT_CERT, unless another credential is given. */
  clientCert?: string | Bytes | Url;
  /** Its key, unless that is in the same file. Default: $RINGFORT_CLIENT_KEY. */
  clientKey?: string | Bytes | Url;
  /** The table of calls that name none. Default: "default". */
  table?: string;
  /** How often a request is sent at most. Default: 5. */
  tries?: number;
  /** Milliseconds for each try. Default: 10,000. */
  timeout?: number;
  /** The most requests in flight, over all nodes. Further requests wait in order, until their `signal` is aborted.
   * Watches, change feeds and the renewal and release of locks do not count. Default: 64. */
  maxConnections?: number;
  /** Also use the addresses that the cluster advertises, so that requests always go directly to the key's replicas, and the client
   * outlives the nodes of its URLs. By default, the client prefers a replica among its URLs. */
  route?: boolean;
  /** Default: true. Without keys, a write that may have been applied is not repeated: it is rejected. */
  idempotencyKeys?: boolean;
  /** Default: true. Without stamps, the replicas agree on each write by its key alone. That costs twice as much, and a write to a busy
   * item then learns its outcome even if a replica fails during it. */
  stamps?: boolean;
  /** Default: true. Without hedging, a call waits for its node until `timeout`, and only then tries another one. */
  hedging?: boolean;
  /** The header of W3C Trace Context, or a function that returns it for the present call. Nodes put its trace id into their errors and logs. */
  traceparent?: string | (() => string | undefined);
  /** Receives a span for each request, with a child for each attempt. Nodes get that span's trace id, unless `traceparent` gives a header. */
  tracer?: Tracer;
}

/** A Tracer of OpenTelemetry, such as trace.getTracer("ringfort"). */
export interface Tracer {
  startSpan(name: string, options?: any): unknown;
  startActiveSpan(name: string, options: any, work: (span: any) => unknown): unknown;
}

export interface WriteOptions {
  /** Default: the client's. */
  table?: string;
  /** Seconds; a fraction is rounded up. */
  ttl?: number;
  context?: string;
  /** Write only while the item has this version; "": while there is none. Else Conflict is thrown. */
  ifVersion?: string;
  /** Write only while there is an item. Else Conflict is thrown. */
  ifExists?: boolean;
  /** Replicas that must acknowledge. Default: the table's quorum. Such a write is not repeated when its outcome is unknown. */
  w?: number;
  /** All calls with this key are one write, also those of other processes, for `limits.idempotency_window`. */
  idempotencyKey?: string;
  signal?: Signal;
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
  /** "eventual" needs one replica of each key, which may have missed writes. Default, and always for `watchItems`: "strong". */
  consistency?: "eventual" | "strong";
  /** Ends the call, which then throws the signal's reason. */
  signal?: Signal;
}

export interface QueryOptions extends Pick<ListOptions, "table" | "values" | "signal"> {
  /** The key group to query, for an index with `scope: group`. */
  group?: Key;
  /** In descending order. */
  reverse?: boolean;
  /** The maximum number of items. Default: all. Set it if you need only the first few, because each item of a page costs a read. */
  limit?: number;
  /** "eventual" needs one replica of each key, which may have missed writes. Default: "strong". */
  consistency?: "eventual" | "strong";
}

/** A line of a feed. Between "begin" and "end" come all items that there are, so drop the other keys. Save a cursor together with what came
 * before it; the changes up to its `time`, in milliseconds since the epoch, have come. */
export type Change =
  | { kind: "item"; key: Key; item: Item }
  | { kind: "deleted"; key: Key }
  | { kind: "begin" | "end" }
  | { kind: "cursor"; cursor: string; time: number };

/** A process can stall at any moment, also right behind a look at `held`. So pass `fence` to what the lock protects, and let that refuse
 * numbers below the highest that it has seen. */
export interface Lock {
  /** Higher than that of every holder before. */
  readonly fence: bigint;
  /** Is it certain that nobody else has had the lock since it was taken? */
  readonly held: boolean;
  /** Aborted, with LockLost, when that ends. */
  readonly signal: Signal;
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
  | { op: "incr"; path: string; value?: number | bigint; min?: number | bigint; max?: number | bigint };

export interface UpdateOptions {
  /** Default: the client's. */
  table?: string;
  /** Seconds. Default: the item keeps its expiry. */
  ttl?: number;
  /** Seconds, only for an item that this call makes. Default: the table's. */
  newTtl?: number;
  /** As for `put`. All calls with it get the result of the first. */
  idempotencyKey?: string;
  signal?: Signal;
}

/** A request has failed. */
export class RingfortError extends Error {
  /** 0: no node has answered. */
  status: number;
  code: string;
  /** Of writes. "applied": an update has taken effect, but its result cannot be returned. */
  writeOutcome?: "not_applied" | "unknown" | "applied";
  /** The reason of the signal that has ended a write. */
  cause?: unknown;
  problem: Record<string, unknown>;
}

/** The item has another version than the request expects. */
export class Conflict extends RingfortError {}

/** An update does not fit the item's present value: a test has failed, or a number would pass its bound. */
export class Refused extends RingfortError {
  /** Custom plugins may give none. */
  readonly reason?: "bound" | "test" | "missing" | "data";
}

/** Somebody else has the lock. */
export class Locked extends RingfortError {}

/** The lock could not be renewed in time or was taken away, so somebody else may have had it meanwhile. */
export class LockLost extends RingfortError {}

/** The item has several values, and so no `value`. */
export class SiblingsError extends RingfortError {}

export class Client {
  /** `urls` are nodes of the cluster or a load balancer, as a list or separated by commas. Each address of a DNS name counts as a node.
   * Default: $RINGFORT_URL and $RINGFORT_URLS, or https://127.0.0.1:7443. */
  constructor(urls?: string | Url | (string | Url)[], options?: Options);
  constructor(options: Options);
  /** Ends the connections. Requests that are under way fail, and so does each `watch`. */
  close(): void;
  /** Stores a value, and returns the item with its new version. Where a plugin merges writes, as for a counter, its value is empty: `get` reads it. */
  put(key: Key, value: Value, options?: WriteOptions): Promise<Item>;
  /** null: there is no item. */
  get(key: Key, options?: { table?: string; consistency?: "eventual" | "strong"; signal?: Signal }): Promise<Item | null>;
  /** Stores a value as JSON. A BigInt is written exactly. NaN, and a whole Number that may have been rounded, throw a TypeError. */
  putJson(key: Key, value: unknown, options?: WriteOptions): Promise<Item>;
  /** The item's value, parsed as JSON; null if there is no item. A whole number beyond Number.MAX_SAFE_INTEGER throws RF-NUMBER-INEXACT,
   * or with `bigint` comes as a BigInt. */
  getJson<T = unknown>(key: Key, options?: { table?: string; consistency?: "eventual" | "strong"; bigint?: boolean; signal?: Signal }): Promise<T | null>;
  /** Deletes the item, if there is one. */
  delete(key: Key, options?: Omit<WriteOptions, "ttl">): Promise<void>;
  /** Replaces the value by change(value), again until nobody else was faster. Without `ttl` the item gets that of the table, not what is left of the old one's.
   * After `tries` (default: 100), with random pauses between them, it throws Conflict. */
  update(key: Key, change: (value: Bytes | null) => Value | Promise<Value>, options?: { table?: string; ttl?: number; tries?: number; signal?: Signal }): Promise<Item>;
  /** Changes the item atomically, and returns its new value; null if it has none. Throws Refused if the patch does not fit the value.
   * Text and bytes are sent as they are. All tries of a call take effect once. */
  patch(key: Key, patch: PatchOperation[] | Value, options?: UpdateOptions & { ifVersion?: string; ifExists?: boolean; returns?: "new" | "old" | "none" | "number" }): Promise<Bytes | null>;
  /** Changes the item atomically with a JSON Merge Patch (RFC 7386): objects are merged, null removes a member, and any other value
   * replaces the old one. Text and bytes are sent as they are. The options and the result are those of `patch`. */
  mergePatch(key: Key, document: object | Value, options?: UpdateOptions & { ifVersion?: string; ifExists?: boolean; returns?: "new" | "old" | "none" }): Promise<Bytes | null>;
  /** Adds to the number at `path` atomically; a missing one counts as 0. Throws Refused if the result would be below `min` or above `max`.
   * Nodes count with 64 bits. A result beyond Number.MAX_SAFE_INTEGER throws RF-NUMBER-INEXACT, with the writeOutcome "applied". */
  incr(key: Key, by?: number | bigint, options?: UpdateOptions & { path?: string; min?: number | bigint; max?: number | bigint; bigint?: false }): Promise<number>;
  /** With `bigint`, the result is a BigInt, and always exact. */
  incr(key: Key, by: number | bigint, options: UpdateOptions & { path?: string; min?: number | bigint; max?: number | bigint; bigint: true }): Promise<bigint>;
  /** Gives the item a new time to live in seconds, and keeps its value. false: there is no item. */
  touch(key: Key, ttl: number, options?: { table?: string; signal?: Signal }): Promise<boolean>;
  /** The item, and then again whenever it has changed; null: there is none. Of quick changes the last one is seen.
   * A `signal`, such as AbortSignal.timeout(5000), ends it: it throws the signal's reason. */
  watch(key: Key, options?: { table?: string; signal?: Signal }): AsyncGenerator<Item | null, void>;
  /** Up to 1,000 operations, without conditions. Each has a result: an item, or an error that is returned, not thrown.
   * A batch that exceeds a rate limit is retried as a whole. */
  batch(operations: Operation[], options?: { table?: string; consistency?: "eventual" | "strong"; idempotencyKey?: string; signal?: Signal }): Promise<(Item | RingfortError)[]>;
  /** Within one key group, items come in the order of their keys' bytes. Any other listing has no particular order, and fails with `start`, `end` or `reverse`. */
  items(options?: ListOptions): AsyncGenerator<Item, void>;
  /** What `items` finds, and then again whenever that has changed: at most 1,000 items and 1 MiB. With `limit`, which needs a key group, the group may have any size. */
  watchItems(options?: ListOptions): AsyncGenerator<Item[], void>;
  /** One page of what `items` finds: `limit` is 100 by default, and at most 1,000. It may be short or empty, but only the last one has no cursor.
   * A cursor holds for ever, also in other processes. */
  page(options?: ListOptions & { cursor?: string }): Promise<{ items: Item[]; cursor?: string }>;
  /** The items that match `where` in a secondary index, sorted by the indexed fields. `where` is JSON for the index's plugin, such as
   * { "/status": "open", "/placed": { gte: "2027-01" } }; without it, all items in the index match. A BigInt is sent exactly.
   * An undefined member, NaN, and a whole Number that may have been rounded throw a TypeError. */
  query(index: string, where?: unknown, options?: QueryOptions): AsyncGenerator<Item, void>;
  /** One page of what `query` finds, with the same limits as `page`. A cursor needs the same `where`, `group` and `reverse`. */
  queryPage(index: string, where?: unknown, options?: QueryOptions & { cursor?: string }): Promise<{ items: Item[]; cursor?: string }>;
  /** Deletes the items whose keys begin with `prefix`, and returns their number. It is not atomic: a new item may stay. */
  deletePrefix(prefix: Key, options?: { table?: string; signal?: Signal }): Promise<number>;
  /** The last state of every key that changes, at least once. Without a `cursor`, or when the nodes' logs no longer reach back to it, the table is
   * listed first. Once it has begun, it waits out any outage, and says why in a `RingfortWarning`. With `follow: false` it ends with a cursor when
   * all changes so far have come, or with the error of an outage. */
  changes(options?: { table?: string; prefix?: Key; cursor?: string; follow?: boolean; signal?: Signal }): AsyncGenerator<Change, void>;
  /** Holds a lock while `work` runs, and renews it. Throws LockLost afterwards if that has failed. When this process dies, the lock is free again
   * after `ttl` seconds (default: 30), or the table's `max_ttl` if that is less.
   * After `wait` milliseconds without the lock (default: no limit), it throws Locked. `signal` ends the wait.
   * If the key has an ordinary item, it throws RF-NOT-A-LOCK. If `work` succeeds but the release is rejected, as for a role that may not delete, it throws that error. */
  lock<T>(key: Key, work: (lock: Lock) => T | Promise<T>, options?: { table?: string; ttl?: number; wait?: number; signal?: Signal }): Promise<T>;
  /** Makes a table with the settings of a table file, such as { ttl: "30m" }. It needs the role admin. false: there is one already, and it stays as it is. */
  createTable(name: string, settings?: Record<string, unknown>, options?: { signal?: Signal }): Promise<boolean>;
  /** Drops a table with all its items, which needs the role admin. false: there is none. */
  dropTable(name: string, options?: { signal?: Signal }): Promise<boolean>;
}
