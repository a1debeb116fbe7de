// Keys and values are bytes. These are their forms in requests and in the page.

/** @param {string} base64 */
export const fromBase64 = base64 => Uint8Array.from(atob(base64), char => char.charCodeAt(0));

/** @param {Uint8Array} data */
export const toBase64 = data => btoa(Array.from(data, byte => String.fromCharCode(byte)).join(""));

/** @param {string} text */
export const fromText = text => new TextEncoder().encode(text);

/**
 * Undefined unless the bytes are UTF-8. A byte order mark stays part of the text.
 * @param {Uint8Array} data
 */
export function toText(data) {
  try {
    return new TextDecoder("utf-8", {fatal: true, ignoreBOM: true}).decode(data);
  } catch {
    return undefined;
  }
}

/**
 * The text, if a text area gives it back unchanged and shows all of it: it turns a carriage return into a line feed.
 * @param {Uint8Array} data
 */
export function toEditableText(data) {
  return data.some(byte => byte < 0x20 && byte !== 0x09 && byte !== 0x0a) ? undefined : toText(data);
}

/** @param {Uint8Array} data */
export const toHex = data => Array.from(data, byte => byte.toString(16).padStart(2, "0")).join(" ");

/**
 * Undefined unless the text is pairs of hexadecimal digits, with or without white space between the pairs.
 * @param {string} text
 */
export function fromHex(text) {
  const pairs = text.match(/\S\S?/g) ?? [];
  return pairs.every(pair => /^[0-9a-f]{2}$/i.test(pair)) ? Uint8Array.from(pairs, pair => parseInt(pair, 16)) : undefined;
}
