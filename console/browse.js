// Lists the keys of a table that begin with a prefix, lie in a range of a key group, or match an index query.
import {get, post} from "./api.js";
import {fromBase64, fromText, toBase64, toHex} from "./bytes.js";
import {count, date, html, note, show, table, toned} from "./dom.js";
import {openKey} from "./keys.js";

const PAGE = 100; // keys
const REQUESTS_MAX = 64; // page requests per click: with a rare prefix, each one scans for half a second and may find nothing

/**
 * @typedef {{key?: string, key_b64?: string, timestamp?: number, expires_at?: number, siblings?: number}} Item
 * @typedef {{items: Item[], cursor?: string, ordered?: boolean}} Page
 * @typedef {(limit: number, cursor?: string) => Promise<Page>} ReadPage
 * @typedef {Page & {table: string, readPage: ReadPage, reverse: boolean, index?: string, busy?: boolean, error?: string}} Listing
 */

/** @type {Listing | undefined} */
let shown;

/** @param {string} id */
const field = id => /** @type {HTMLInputElement} */ (document.getElementById(id));

/**
 * @param {string} tableName
 * @param {Item} item
 */
function row(tableName, {key, key_b64, timestamp, expires_at, siblings = 1}) {
  const data = key === undefined ? fromBase64(key_b64 ?? "") : fromText(key);
  const label = key === undefined ? toHex(data) : data.some(byte => byte < 0x20) ? JSON.stringify(key) : key;
  const button = html("button", {class: "link"}, label);
  button.addEventListener("click", () => openKey(tableName, label, toBase64(data)));
  return [[button, key === undefined && toned("quiet", " (binary)"), siblings > 1 && toned("warn", ` ${siblings} values`)],
    timestamp && date(timestamp), expires_at && date(expires_at)];
}

/** @param {Listing} listing */
function showListing({table: tableName, reverse, index, items, ordered, cursor, busy, error}) {
  const direction = reverse ? "descending" : "ascending";
  const order = index ? `${direction} order of the index ${index}` : `${ordered ? direction : "no particular"} order`;
  // `show` is not used, because it keeps elements that look unchanged, whose click listeners may refer to another table.
  field("key-list").replaceChildren(items.length ? table(["Key", "Written", "Expires"], items.map(item => row(tableName, item))) : "");
  show("list-state", error ? html("p", {class: "bad"}, error)
    : note(busy ? "Listing…" : `${count(items.length, "key")}${cursor ? " so far" : ""}, in ${order}.`));
  field("more").hidden = busy || !cursor;
}

/** @param {Listing} listing */
async function extend(listing) {
  const wanted = listing.items.length + PAGE;
  showListing(Object.assign(listing, {busy: true, error: undefined}));
  try {
    for (let i = 0; i < REQUESTS_MAX && listing === shown && listing.items.length < wanted && (i === 0 || listing.cursor); i++) {
      const page = await listing.readPage(wanted - listing.items.length, listing.cursor);
      listing.items.push(...page.items);
      listing.cursor = page.cursor;
      listing.ordered = page.ordered;
      if (listing === shown && page.items.length) showListing(listing);
    }
  } catch (error) {
    const {status, message} = /** @type {Error & {status?: number}} */ (error);
    listing.error = `${status === 400 || status === 404 ? "Refused" : "The list is not complete"}: ${message}.`;
  }
  listing.busy = false;
  if (listing === shown) showListing(listing);
}

/**
 * Replaces the list by the first items of the chosen table.
 * @param {Pick<Listing, "readPage" | "reverse" | "index">} source
 */
function begin(source) {
  shown = {...source, table: field("table").value, items: []};
  extend(shown);
}

const tablePath = () => `/api/v1/tables/${encodeURIComponent(field("table").value)}`;

/** @param {string} text */
function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

field("browse").addEventListener("submit", event => {
  event.preventDefault();
  const range = Object.fromEntries(["prefix", "start", "end"].map(name => [name, field(name).value]).filter(([, value]) => value));
  const path = `${tablePath()}/items`, reverse = field("reverse").checked;
  if (reverse) range.reverse = "true";
  begin({reverse, readPage: (limit, cursor) => get(`${path}?${new URLSearchParams({...range, limit: String(limit), ...cursor && {cursor}})}`)});
});

// Suggests the indexes of the chosen table. If that fails, the name can still be typed.
field("index").addEventListener("focus", async () => {
  const chosen = field("table").value;
  show("index-names");
  /** @type {{indexes: {name: string}[]}} */
  const {indexes} = await get(`/admin/v1/tables/${encodeURIComponent(chosen)}/indexes?this_node=true`).catch(() => ({indexes: []}));
  if (chosen === field("table").value) show("index-names", indexes.map(({name}) => html("option", {value: name})));
});

field("where").addEventListener("input", () => field("where").setCustomValidity(""));
field("query").addEventListener("submit", event => {
  event.preventDefault();
  const index = field("index").value.trim(), where = field("where").value.trim() || "{}";
  field("where").setCustomValidity(isJson(where) ? "" : 'Write the conditions as JSON, such as {"/status": "open"}.');
  if (!field("query").reportValidity()) return;
  const path = `${tablePath()}/indexes/${encodeURIComponent(index)}/query`, reverse = field("descending").checked, group = field("group").value || undefined;
  // The conditions are sent as they were typed, because parsing them would round large numbers.
  begin({index, reverse, readPage: (limit, cursor) => post(path, `{"where":${where},${JSON.stringify({limit, cursor, reverse, group}).slice(1)}`)});
});

field("more").addEventListener("click", () => shown && extend(shown));
