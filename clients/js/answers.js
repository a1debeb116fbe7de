// Classifies responses. No header identifies a node's response, so it is distinguished from a gateway's by its shape.

/** @typedef {import("./errors.js").Problem} Problem */
/** @typedef {object} Answer
 * @property {number} status
 * @property {Record<string, string | undefined>} headers
 * @property {Problem & { results?: { status: number, body: Problem }[] }} body
 * @property {boolean} failed the body is a problem; one without a code stands for a gateway's error page
 * @property {Uint8Array} [content] the value that an update returns */

/** For each route, by the last part of its path: a node's successful response has one of these members.
 * @type {Record<string, string[]>} */
const MEMBERS = { item: ["version", "context", "siblings"], batch: ["results"], items: ["items"], changes: ["changes"], ring: ["nodes"],
  query: ["items"], probe: ["node"], admin: ["state"] };
const EXCUSES = ["RF-STARTING", "RF-DRAINING", "RF-NODE-LEFT"];

/** @param {string} text */
function objectOf(text) {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}

/** Parses a response. A gateway may have forwarded the request, whatever its response says.
 * @param {{ method: string, path: string, waitMs?: number }} request
 * @param {number} status
 * @param {Answer["headers"]} headers
 * @param {Uint8Array} content a Buffer
 * @returns {Answer} */
export function answerOf({ method, path, waitMs }, status, headers, content) {
  const isValue = status === 204 ? "ringfort-replicas" in headers : status === 200 && headers["content-type"] === "application/octet-stream";
  if (method === "PATCH" ? isValue : status === 304 && waitMs) return { status, headers, body: {}, failed: false, content };
  const text = content.toString(), body = objectOf(text);
  const members = method === "PATCH" ? [] : MEMBERS[path.startsWith("/admin/") ? "admin" : path.slice(path.lastIndexOf("/") + 1)];
  if (status >= 400 ? /^RF-/.test(body.code) : status <= 300 && members.some((name) => name in body)) return { status, headers, body, failed: status >= 400 };
  const page = { detail: text.slice(0, 200) || "an empty response", retryable: [429, 502, 503, 504].includes(status), write_outcome: "unknown" };
  return { status, headers, body: page, failed: true };
}

/** Ranks a failure by how informative it is: a gateway's page is lowest, followed by a node that is out of service.
 * @param {Answer} answer */
export const rankOf = ({ body, failed }) => (failed && !body.code ? 0 : EXCUSES.includes(body.code ?? "") ? 1 : 2);

/** True if every operation of a batch failed temporarily. A node that is partitioned from its peers still returns 200 for a batch.
 * @param {Answer} answer */
export const isFailedBatch = ({ body: { results = [] } }) => results.length !== 0 && results.every(({ status, body }) => status >= 503 && body.retryable);

/** @param {Answer} answer */
export const leavesDoubt = ({ body }) => [body, ...(body.results ?? []).map((one) => one.body)].some((one) => one.write_outcome === "unknown");

/** True if the rejection is final for all attempts of the write, including those with an unknown outcome.
 * @param {Answer} answer
 * @param {boolean} isRemembered it is an update or has a condition, and has an idempotency key */
export const settles = ({ body: { code = "", write_outcome: outcome } }, isRemembered) => code === "RF-STAMP-PASSED" || outcome === "applied" ||
  (isRemembered && ["RF-PRECONDITION-FAILED", "RF-UPDATE-REFUSED", "RF-ITEM-NOT-FOUND", "RF-VALUE-REFUSED"].includes(code));
