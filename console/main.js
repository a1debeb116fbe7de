// Signs in, switches between the pages, and asks the node for its state every two seconds.
import {showHealth, showUnreachable} from "./alarms.js";
import {Metrics, ask, forgetToken, get, hasToken, keepToken} from "./api.js";
import "./browse.js";
import {byId, show} from "./dom.js";
import {followEvents} from "./events.js";
import {showJobs} from "./jobs.js";
import {offerTables} from "./keys.js";
import {showNodes} from "./nodes.js";
import {showSlowRequests} from "./slow.js";
import {showTables} from "./tables.js";
import {showTraffic} from "./traffic.js";

const INTERVAL_MS = 2000;

let admin; // whether the client may administer the cluster; undefined until the node has accepted it
let status; // the last answer of /admin/v1/status

// ---- Signing in ----

function askForToken(why) {
  show("refusal", hasToken() && `Refused: ${why}.`);
  show("verdict");
  forgetToken();
  byId("sign-in").hidden = false;
  byId("token").focus();
}

byId("sign-in").addEventListener("submit", event => {
  event.preventDefault();
  keepToken(byId("token").value.trim());
  location.reload();
});

byId("sign-out").addEventListener("click", () => {
  forgetToken();
  location.reload();
});

async function enter() {
  admin = (await ask("/admin/v1/compactions")).status !== 403;
  for (const link of document.querySelectorAll("[data-admin]")) link.hidden = !admin;
  document.querySelector("nav").hidden = false;
  byId("sign-out").hidden = !hasToken();
  addEventListener("hashchange", showPage);
  showPage();
  if (admin) followEvents();
}

// ---- Pages ----

function showPage() {
  const links = [...document.querySelectorAll("nav a:not([hidden])")];
  const current = links.find(link => link.hash === location.hash) ?? links[0];
  for (const link of links) link.ariaCurrent = link === current ? "page" : null;
  for (const page of document.querySelectorAll("[data-page]")) page.hidden = `#${page.id}` !== current.hash;
  if (!byId("tables").hidden) showTables(status);
  if (!byId("slow").hidden) showSlowRequests();
}

async function refresh() {
  status = await get("/admin/v1/status");
  if (admin === undefined) await enter();
  show("who", `cluster ${status.cluster}, seen by ${status.node}`, !admin && " (read-only)");
  showHealth(status.health);
  offerTables(status.tables);
  const [metrics, plan, repairs, compactions] = await Promise.all([
    !admin && status.topology.state === "moving" ? get("/metrics") : "",
    ...(admin ? ["plan", "repairs", "compactions"] : []).map(path => get(`/admin/v1/${path}`)),
  ]);
  showJobs({status, metrics: new Metrics(metrics), plan, repairs, compactions});
  await Promise.all([showNodes(status), !byId("overview").hidden && showTraffic(status), !byId("tables").hidden && showTables(status)]);
}

async function poll() {
  try {
    await refresh();
    document.body.classList.remove("stale");
  } catch (error) {
    if (error.status === 401 || error.status === 403) {
      // After a reload the page has nothing left of what the token allowed, and it asks for another one.
      return admin === undefined ? askForToken(error.message) : location.reload();
    }
    document.body.classList.add("stale");
    showUnreachable(error);
  }
  setTimeout(poll, INTERVAL_MS);
}

poll();
