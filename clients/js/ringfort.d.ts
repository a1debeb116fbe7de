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
  token?: string;
  /** Certificate authority (PEM); without it, those of Node count. */
  ca?: string | Buffer;
  table?: string;
  /** How often a request is sent at most. Default: 5. */
  tries?: number;
  /** Milliseconds for each try. Default: 10,000. */
  timeout?: number;
  /** Send requests to the nodes that have the key, at the addresses that the cluster names. The URLs are then for the start, and for when they fail. */
  route?: boolean;
}

export interface WriteOptions {
  /** Seconds. */
  ttl?: number;
  context?: string;
  /** Write only while the item has this version; "": while there is none. Else Conflict is thrown. */
  ifVersion?: string;
  /** Replicas that must acknowledge. Default: the table's quorum. Such a write is not repeated when its outcome is unknown. */
  w?: number;
}

export type Operation =
  | { op: "put"; key: Key; value: Value; ttl?: number; context?: string; w?: number }
  | { op: "get"; key: Key }
  | { op: "delete"; key: Key; context?: string; w?: number };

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

/** The item has several values, and so no `value`. */
export class SiblingsError extends RingfortError {}

export class Client {
  constructor(urls: string | string[], options?: Options);
  /** Ends the connections. Requests that are under way fail, and so does each `watch`. */
  close(): void;
  put(key: Key, value: Value, options?: WriteOptions): Promise<Item>;
  /** null: there is no item. */
  get(key: Key, options?: { consistency?: "eventual" | "strong" }): Promise<Item | null>;
  delete(key: Key, options?: Omit<WriteOptions, "ttl">): Promise<void>;
  /** Replaces the value by change(value), again until nobody else was faster. Without `ttl` the item gets that of the table, not what is left of the old one's. */
  update(key: Key, change: (value: Buffer | null) => Value | Promise<Value>, options?: { ttl?: number }): Promise<Item>;
  /** The item, and then again whenever it has changed; null: there is none. Of quick changes the last one is seen. */
  watch(key: Key): AsyncGenerator<Item | null, void>;
  /** Up to 1,000 operations. Each has a result: an item, or an error that is returned, not thrown. */
  batch(operations: Operation[], options?: { consistency?: "eventual" | "strong" }): Promise<(Item | RingfortError)[]>;
  items(options?: { prefix?: string; values?: boolean }): AsyncGenerator<Item, void>;
}
