// Makes elements and formats numbers. Strings always become text nodes: no module of the console parses HTML.

export const byId = id => document.getElementById(id);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat().filter(child => child !== undefined && child !== false));
  return element;
}

// An element. Children are elements, strings, numbers or lists of them; `undefined` and `false` are left out.
export const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) => fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

// Text in a tone: "good", "warn", "bad" or "quiet".
export const toned = (tone, ...text) => html("span", {class: tone}, ...text);
export const note = (...text) => html("p", {class: "quiet"}, ...text);

// A sentence in which `commands` stand between backticks.
export const withCode = text => text.split("`").map((part, i) => i % 2 ? html("code", {}, part) : part);

export const table = (heads, rows) => html("table", {},
  html("thead", {}, html("tr", {}, heads.map(head => html("th", {scope: "col"}, head)))),
  html("tbody", {}, rows.map(cells => html("tr", {}, cells.map(cell => html("td", {}, cell))))));

// Sets the content of an element. Children that have not changed stay, with the focus and the selection in them.
export function show(id, ...children) {
  const target = byId(id), wanted = [...html("div", {}, ...children).childNodes];
  wanted.forEach((child, i) => {
    const old = target.childNodes[i];
    if (!old) target.append(child);
    else if (!old.isEqualNode(child)) old.replaceWith(child);
  });
  while (target.childNodes.length > wanted.length) target.lastChild.remove();
}

// ---- Numbers ----

export const number = n => n.toLocaleString("en", {maximumFractionDigits: n < 10 ? 1 : 0});
export const percent = share => `${number(100 * share)}%`;
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;
export const date = ms => new Date(ms).toLocaleString("sv"); // 2026-01-31 23:59:59, in local time

function scaled(value, units) {
  const [size, unit] = units.findLast(([size]) => value >= size) ?? units[0];
  return `${number(value / size)}\u00a0${unit}`;
}

export const bytes = n => scaled(n, ["B", "KiB", "MiB", "GiB", "TiB"].map((unit, i) => [1024 ** i, unit]));
export const duration = s => scaled(s, [[1e-6, "µs"], [1e-3, "ms"], [1, "s"], [60, "min"], [3600, "h"], [86400, "d"]]);
