// Drives the JavaScript client. See README.md.
import { createInterface } from "node:readline";
import { Client, RingfortError } from "../../clients/js/ringfort.js";

const { urls, timeout = 10, idempotency_keys: idempotencyKeys, ...options } = JSON.parse(process.argv[2]);
const store = new Client(urls, { ...options, idempotencyKeys, timeout: timeout * 1000 });
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const show = (result) => console.log(JSON.stringify(result));
const textOf = (item) => item && item.value.toString();
const named = (key) => (typeof key === "string" ? { key } : { key_b64: key.toString("base64") });

function lineOf({ kind, key, item, cursor, time }) {
  if (kind === "deleted") return { ...named(key), deleted: true };
  if (kind !== "item") return kind === "cursor" ? { cursor, time } : { listing: kind };
  if (item.siblings.length !== 0) return { ...named(key), siblings: item.siblings.map((value) => ({ value: value.toString("base64") })) };
  return { ...named(key), value: item.value.toString("base64"), version: item.version };
}

async function collect(iterator, map) {
  const all = [];
  try {
    for await (const one of iterator) all.push(map(one));
  } catch (error) {
    if (error.name !== "TimeoutError") throw error;
  }
  return all;
}

const calls = {
  put: async ({ key, value, if_version: ifVersion, w }) => textOf(await store.put(key, value, { ifVersion, w })),
  get: async ({ key }) => textOf(await store.get(key, { consistency: "strong" })),
  delete: ({ key }) => store.delete(key),
  incr: ({ key, by, ...others }) => store.incr(key, by, others),
  touch: ({ key, ttl }) => store.touch(key, ttl),
  append: async ({ key, value, tries }) => textOf(await store.update(key, (old) => `${old ?? ""}${value}`, { tries })),
  batch: async ({ key, value }) => (await store.batch([{ op: "put", key, value }, { op: "get", key: "none" }])).map((one) => one.code ?? ""),
  items: (given) => collect(store.items(given), ({ key }) => key),
  watch: ({ key, timeout }) => collect(store.watch(key, { signal: AbortSignal.timeout(timeout * 1000) }), textOf),
  watch_items: ({ prefix, timeout }) => collect(store.watchItems({ prefix, signal: AbortSignal.timeout(timeout * 1000) }), (items) => items.length),
  delete_prefix: ({ prefix }) => store.deletePrefix(prefix),
  create_table: ({ name, settings }) => store.createTable(name, settings),
  drop_table: ({ name }) => store.dropTable(name),
  async page(given) {
    const { items, cursor = "" } = await store.page(given);
    return { keys: items.map(({ key }) => key), cursor };
  },
  async changes({ cursor, prefix, once }) {
    for await (const change of store.changes({ cursor, prefix, follow: !once })) show(lineOf(change));
  },
  lock: ({ key, ttl, wait }) => store.lock(key, async ({ fence }) => {
    show({ fence: String(fence) });
    await input.next();
  }, { ttl, wait: wait && wait * 1000 }),
};

for (let line; !(line = await input.next()).done; ) {
  const { call, ...given } = JSON.parse(line.value);
  try {
    show({ result: await calls[call](given) ?? null });
  } catch (error) {
    if (!(error instanceof RingfortError || error instanceof TypeError)) throw error;
    show({ error: error.code ?? "usage", outcome: error.writeOutcome ?? "", text: error.message });
  }
}
store.close();
