// Spans that follow the OpenTelemetry conventions for database clients. They contain no keys, values or tokens.
import { isFailedBatch } from "./answers.js";
import { RingfortError } from "./errors.js";

const CLIENT = 2; // SpanKind.CLIENT
const ERROR = { code: 2 }; // SpanStatusCode.ERROR

/** @typedef {import("./answers.js").Answer} Answer */
/** @typedef {import("./attempt.js").Attempt} Attempt */
/** @typedef {Record<string, string | number | boolean>} Attributes */
/** @typedef {object} Span
 * @property {() => { traceId: string, spanId: string, traceFlags: number }} spanContext
 * @property {(attributes: Attributes) => unknown} setAttributes
 * @property {(status: { code: number }) => unknown} setStatus
 * @property {() => void} end */
/** @typedef {object} Tracer
 * @property {(name: string, options: { attributes: Attributes }) => Span} startSpan
 * @property {<T>(name: string, options: { kind: number, attributes: Attributes }, work: (span: Span) => T) => T} startActiveSpan */

/** @param {import("./names.js").Node} node
 * @returns {Attributes} */
const serverOf = ({ host, port, ip }) => ({ "server.address": host, "server.port": port, ...(ip !== host && { "network.peer.address": ip }) });

/** @param {Span} span
 * @param {Attributes} attributes */
function setError(span, attributes) {
  span.setAttributes(attributes);
  span.setStatus(ERROR);
}

/** A missing item is not an error.
 * @param {Span} span
 * @param {Answer} answer */
function setAnswer(span, answer) {
  const { code } = answer.body.results?.[0]?.body ?? answer.body, status = String(answer.status);
  if ((answer.failed || isFailedBatch(answer)) && code !== "RF-ITEM-NOT-FOUND") setError(span, { "db.response.status_code": status, "error.type": code ?? status });
}

/** The spans of one request. */
export class Trace {
  #tracer;
  #span;
  #nAttempts = 0;

  /** @param {Tracer} tracer
   * @param {Span} span of the request, which is active */
  constructor(tracer, span) {
    this.#tracer = tracer;
    this.#span = span;
  }

  /** The header of W3C Trace Context. A tracer without an SDK has no ids. */
  get traceparent() {
    const { traceId, spanId, traceFlags } = this.#span.spanContext();
    return /^0+$/.test(traceId) ? undefined : `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
  }

  /** @param {Attempt} one */
  startAttempt(one) {
    this.#span.setAttributes(serverOf(one.node)); // stays if no node responds
    one.span = this.#tracer.startSpan("attempt", { attributes: { "ringfort.attempt": ++this.#nAttempts, "ringfort.hedge": one.isHedge, ...serverOf(one.node) } });
  }

  /** @param {Attempt} one an attempt that has ended, or is about to be stopped */
  endAttempt({ span, answer, error, isOutrun, isTlsFailure }) {
    if (!span) return;
    if (answer) setAnswer(span, answer);
    else if (!error || isOutrun) span.setAttributes({ "ringfort.abandoned": true });
    else setError(span, { "error.type": error === "timeout" ? error : isTlsFailure ? "tls" : "no_response" });
    span.end();
  }
}

/** Runs a request in a span, which is a child of the application's active one.
 * @param {Tracer} tracer
 * @param {import("./call.js").Request} request
 * @param {(trace: Trace) => Promise<import("./call.js").Result>} send */
export function traced(tracer, { operation = "", tables = [], changedTable, batchSize = 0, signal }, send) {
  const table = tables.length > 1 ? undefined : tables[0] ?? changedTable; // a batch may concern several tables
  const attributes = { "db.system.name": "ringfort", "db.operation.name": operation, ...(table && { "db.collection.name": table }),
    ...(batchSize > 1 && { "db.operation.batch.size": batchSize }) };
  return tracer.startActiveSpan(table ? `${operation} ${table}` : operation, { kind: CLIENT, attributes }, async (span) => {
    try {
      const result = await send(new Trace(tracer, span));
      span.setAttributes(serverOf(result.node));
      setAnswer(span, result);
      return result;
    } catch (error) {
      const ofSignal = signal?.reason?.name === "TimeoutError" ? "timeout" : "canceled";
      setError(span, { "error.type": signal?.aborted ? ofSignal : error instanceof RingfortError ? "no_response" : "_OTHER" });
      throw error;
    } finally {
      span.end();
    }
  });
}
