// The token and the certificates. Their files are read again while the client runs, so that they can be rotated.
import { X509Certificate, createPrivateKey } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { createSecureContext } from "node:tls";

const REREAD_MS = 1000;

/** @typedef {string | Buffer | undefined} Content */
/** @typedef {{ ca: Content, cert: Content, key: Content }} Pems */
/** @typedef {Pems & { context: import("node:tls").SecureContext }} Tls the TLS configuration for one state of the files */
/** @typedef {{ token: string, tls: Tls }} Credential what a call presents in all its attempts */
/** @typedef {object} Options
 * @property {string | (() => string | Promise<string>)} [token]
 * @property {string | URL} [tokenFile]
 * @property {Content | URL} [ca]
 * @property {Content | URL} [clientCert]
 * @property {Content | URL} [clientKey] */

/** Returns the value of one of the CLI's environment variables.
 * @param {string} name */
export const variable = (name) => process.env[`RINGFORT_${name}`] || undefined;

/** True if the nodes take both credentials for the same client. They may still trust different CAs.
 * @param {Credential} one
 * @param {Credential} other */
export const isSameClient = (one, other) => one.token === other.token && one.tls.cert === other.tls.cert;

/** Reads a file now, and returns a function that reads it again. That returns the last content if the file is missing
 * or empty. A pipe is read only once, since that could block.
 * @param {string | URL} given
 * @returns {() => string} */
function fileOf(given) {
  const path = typeof given === "string" ? resolve(given) : given; // the program may change its working directory
  let content = readFileSync(path, "utf8");
  return () => {
    try {
      if (statSync(path).isFile()) content = readFileSync(path, "utf8") || content;
    } catch {
      // the file is being replaced
    }
    return content;
  };
}

/** A certificate or key is given as its content, or as the path or URL of its file.
 * @param {Content | URL} given
 * @returns {() => Content} */
function pemOf(given) {
  if (given instanceof URL || (typeof given === "string" && given !== "" && !given.includes("-----BEGIN"))) return fileOf(given);
  return () => given;
}

/** A token from a file may have white space or a byte order mark around it.
 * @param {unknown} given */
function tokenOf(given) {
  const token = String(given ?? "").trim();
  if (/[^ -~]/.test(token)) throw new TypeError("the token has a line break or another character that no token has");
  return token;
}

/** Throws if a file may be half written, or the certificate does not match its key. createSecureContext misses some of these faults.
 * @param {Pems} pems */
function checkComplete({ ca, cert, key }) {
  if (typeof ca === "string") new X509Certificate(ca);
  if (cert && key && !new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) throw new Error("the certificate does not match its key");
}

export class Credentials {
  #current;
  #due = performance.now() + REREAD_MS;
  #tokenFunction;
  #readToken;
  #readPems;
  #onNewTls;

  /** Reads the credentials for the first time, and throws if that fails.
   * @param {Options} options
   * @param {(tls: Tls) => void} onNewTls receives the first TLS configuration, and each later one */
  constructor({ token, tokenFile, ca = variable("CA"), clientCert, clientKey }, onNewTls) {
    if (token !== undefined && tokenFile !== undefined) throw new TypeError("give a token or a tokenFile, not both");
    const isGiven = token !== undefined || tokenFile !== undefined || clientCert !== undefined;
    const fixed = typeof token === "function" ? "" : isGiven ? token : variable("TOKEN");
    const readCa = pemOf(ca), readCert = pemOf(isGiven ? clientCert : variable("CLIENT_CERT"));
    const readKey = pemOf(clientKey ?? (isGiven ? undefined : variable("CLIENT_KEY")));
    this.#tokenFunction = typeof token === "function" ? token : undefined;
    this.#readToken = tokenFile === undefined ? () => fixed : fileOf(tokenFile);
    this.#readPems = () => {
      const cert = readCert();
      return { ca: readCa(), cert, key: readKey() ?? cert };
    };
    this.#onNewTls = onNewTls;
    this.#current = { token: tokenOf(this.#readToken()), tls: this.#setUp(this.#readPems()) };
  }

  /** @param {Pems} pems
   * @returns {Tls} */
  #setUp(pems) {
    const tls = { ...pems, context: createSecureContext(pems) };
    this.#onNewTls(tls);
    return tls;
  }

  /** Takes over what has changed in the files. Invalid content leaves the previous credential in place. */
  #reread() {
    let { token, tls } = this.#current;
    try {
      token = tokenOf(this.#readToken()) || token;
    } catch {
      // the previous token stays
    }
    try {
      const pems = this.#readPems();
      if (pems.ca !== tls.ca || pems.cert !== tls.cert || pems.key !== tls.key) {
        checkComplete(pems);
        tls = this.#setUp(pems);
      }
    } catch {
      // the previous certificates stay
    }
    [this.#current, this.#due] = [{ token, tls }, performance.now() + REREAD_MS];
  }

  /** Returns the credential for a call. It is a promise only if the token is a function.
   * @param {boolean} hasFailed the previous credential was rejected, so the files are read at once
   * @returns {Credential | Promise<Credential>} */
  get(hasFailed) {
    if (hasFailed || performance.now() >= this.#due) this.#reread();
    if (!this.#tokenFunction) return this.#current;
    return Promise.resolve().then(() => this.#tokenFunction?.call(undefined)).then((token) => ({ token: tokenOf(token), tls: this.#current.tls }));
  }
}
