// Drives the JavaScript client. See README.md.
import { AsyncLocalStorage } from "node:async_hooks";
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createInterface } from "node:readline";
import { parseJson } from "../../clients/js/json.js";
import { Client, RingfortError } from "../../clients/js/ringfort.js";

const finishedSpans = [], activeSpan = new AsyncLocalStorage();

/** Records spans, with the methods of an OpenTelemetry tracer that the client uses. */
const tracer = {
  startSpan(name, { attributes }) {
    const parent = activeSpan.getStore(), id = randomBytes(8).toString("hex");
    const record = { name, id, parent: parent?.id ?? "", trace: parent?.trace ?? randomBytes(16).toString("hex"), attributes, error: false };
    return {
      record,
      spanContext: () => ({ traceId: record.trace, spanId: id, traceFlags: 1 }),
      setAttributes: (more) => Object.assign(attributes, more),
      setStatus: ({ code }) => (record.error = code === 2),
      end: () => finishedSpans.push(record),
    };
  },
  startActiveSpan(name, options, work) {
    const span = this.startSpan(name, options);
    return activeSpan.run(span.record, work, span);
  },
};

const { urls, timeout = 10, idempotency_keys: idempotencyKeys, token_file: tokenFile, token_from: tokenFrom, client_cert: clientCert, client_key: clientKey,
  max_connections: maxConnections, trace, ...options } = JSON.parse(process.argv[2]);
const store = new Client(urls, { ...options, idempotencyKeys, tokenFile, clientCert, clientKey, maxConnections, timeout: timeout * 1000,
  ...(tokenFrom && { token: () => readFile(tokenFrom, "utf8") }), ...(trace && { tracer }) });
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const show = (result) => console.log(JSON.stringify(result));
const textOf = (item) => item && item.value.toString();
const keysOf = ({ items, cursor = "" }) => ({ keys: items.map(({ key }) => key), cursor });
const codesOf = (results) => results.map((one) => one.code ?? "");
const isLate = (error, signal) => signal?.aborted && [error, error.cause].includes(signal.reason);
const named = (key) => (typeof key === "string" ? { key } : { key_b64: key.toString("base64") });

function lineOf({ kind, key, item, cursor, time }) {
  if (kind === "deleted") return { ...named(key), deleted: true };
  if (kind !== "item") return kind === "cursor" ? { cursor, time } : { listing: kind };
  if (item.siblings.length !== 0) return { ...named(key), siblings: item.siblings.map((value) => ({ value: value.toString("base64") })) };
  return { ...named(key), value: item.value.toString("base64"), version: item.version };
}

/** The end of `timeout` is no error. */
async function collect(iterate, { timeout, ...given }, map) {
  const all = [], signal = given.signal ?? (timeout && AbortSignal.timeout(timeout * 1000));
  try {
    for await (const one of iterate({ ...given, signal })) all.push(map(one));
  } catch (error) {
    if (given.signal || error.name !== "TimeoutError") throw error;
  }
  return all;
}

const calls = {
  put: async ({ key, value, if_version: ifVersion, if_exists: ifExists, w, ttl, signal }) => textOf(await store.put(key, value, { ifVersion, ifExists, w, ttl, signal })),
  get: async ({ key, signal }) => textOf(await store.get(key, { consistency: "strong", signal })),
  get_eventual: async ({ key, signal }) => textOf(await store.get(key, { consistency: "eventual", signal })),
  merge_patch: async ({ key, value, signal }) => String(await store.mergePatch(key, value, { signal })),
  put_json: async ({ key, value, signal }) => void await store.putJson(key, value, { signal }),
  get_json: ({ key, signal }) => store.getJson(key, { consistency: "strong", signal }),
  delete: ({ key, if_version: ifVersion, if_exists: ifExists, signal }) => store.delete(key, { ifVersion, ifExists, signal }),
  incr: ({ key, by, ...others }) => store.incr(key, by, others),
  touch: ({ key, ttl, signal }) => store.touch(key, ttl, { signal }),
  append: async ({ key, value, tries, signal }) => textOf(await store.update(key, (old) => `${old ?? ""}${value}`, { tries, signal })),
  batch: async ({ key, value, signal }) => codesOf(await store.batch([{ op: "put", key, value }, { op: "get", key: "none" }], { signal })),
  puts: async ({ n, prefix, value, signal }) => codesOf(await store.batch(Array.from({ length: n }, (_, i) => ({ op: "put", key: prefix + i, value })), { signal })),
  spans: () => finishedSpans.splice(0),
  start_watches({ n, prefix }) {
    for (let i = 0; i < n; i++) collect((options) => store.watch(prefix + i, options), {}, textOf).catch(() => undefined);
  },
  items: (given) => collect((options) => store.items(options), given, ({ key }) => key),
  watch: ({ key, ...given }) => collect((options) => store.watch(key, options), given, textOf),
  watch_items: (given) => collect((options) => store.watchItems(options), given, (items) => items.length),
  delete_prefix: ({ prefix, signal }) => store.deletePrefix(prefix, { signal }),
  create_table: ({ name, settings, signal }) => store.createTable(name, settings, { signal }),
  drop_table: ({ name, signal }) => store.dropTable(name, { signal }),
  async together({ each, n, ...given }) {
    const results = await Promise.allSettled(Array.from({ length: n }, () => calls[each](given)));
    return results.map(({ value, reason }) => (reason && isLate(reason, given.signal) ? "deadline" : reason?.code ?? value));
  },
  page: async (given) => keysOf(await store.page(given)),
  query: ({ index, where, ...given }) => collect((options) => store.query(index, where, options), given, given.values ? textOf : ({ key }) => key),
  query_page: async ({ index, where, ...given }) => keysOf(await store.queryPage(index, where, given)),
  async changes({ cursor, prefix, once, signal }) {
    for await (const change of store.changes({ cursor, prefix, follow: !once, signal })) show(lineOf(change));
  },
  lock: ({ key, ttl, wait, signal }) => store.lock(key, async ({ fence }) => {
    show({ fence: String(fence) });
    await input.next();
  }, { ttl, wait: wait && wait * 1000, signal }),
};

for (let line; !(line = await input.next()).done; ) {
  const { call, deadline, ...given } = parseJson(line.value, BigInt);
  const signal = typeof deadline === "number" ? AbortSignal.timeout(Math.ceil(deadline * 1000)) : undefined;
  try {
    show({ result: await calls[call]({ ...given, signal }) ?? null });
  } catch (error) {
    if (!(isLate(error, signal) || error instanceof RingfortError || error instanceof TypeError || error instanceof SyntaxError)) throw error;
    show({ error: isLate(error, signal) ? "deadline" : error.code ?? "usage", outcome: error.writeOutcome ?? "", text: error.message });
  }
}
store.close();
