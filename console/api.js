// Requests to the node that served the page, and the token for them.

const TOKEN = "ringfort-token";
const TIMEOUT_MS = 10000;

export const hasToken = () => sessionStorage.getItem(TOKEN) !== null;
export const keepToken = token => sessionStorage.setItem(TOKEN, token);
export const forgetToken = () => sessionStorage.removeItem(TOKEN);

// As fetch, with the token if there is one.
export function send(path, {headers = {}, ...options} = {}) {
  if (hasToken()) headers.Authorization = `Bearer ${sessionStorage.getItem(TOKEN)}`;
  return fetch(path, {headers, cache: "no-store", ...options});
}

// Returns {status, headers, body}, whatever the status is. The body is parsed if it is JSON. Throws when no answer comes.
// `json` is an object, or JSON text that is sent as it is.
export async function ask(path, method = "GET", json = undefined, headers = {}) {
  const answer = await send(path, {
    method, body: typeof json === "string" ? json : JSON.stringify(json),
    headers: {...headers, ...json && {"Content-Type": "application/json"}}, signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  return {status: answer.status, headers: answer.headers, body: await (answer.headers.get("Content-Type")?.includes("json") ? answer.json() : answer.text())};
}

// Returns the body of a 200. Otherwise it throws an error with the `status` and the node's sentence.
export const get = async path => bodyOf(await ask(path));
export const post = async (path, json) => bodyOf(await ask(path, "POST", json));

function bodyOf({status, body}) {
  if (status !== 200) throw Object.assign(new Error(body.detail ?? `status ${status}`), {status});
  return body;
}

// The text of /metrics.
export class Metrics {
  constructor(text) {
    this.byName = new Map();
    for (const [, name, labels = "", value] of text.matchAll(/^ringfort_(\w+)(?:\{(.*)\})? (\S+)$/gm)) {
      if (!this.byName.has(name)) this.byName.set(name, []);
      const pairs = [...labels.matchAll(/(\w+)="([^"]*)"/g)].map(match => match.slice(1));
      this.byName.get(name).push({...Object.fromEntries(pairs), value: Number(value)});
    }
  }

  // The samples of a metric that have these labels. Each is an object with its labels and its `value`.
  samples(name, labels = {}) {
    return (this.byName.get(name) ?? []).filter(sample => Object.entries(labels).every(([label, value]) => sample[label] === value));
  }

  sum(name, labels) {
    return this.samples(name, labels).reduce((sum, sample) => sum + sample.value, 0);
  }
}
