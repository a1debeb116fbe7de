// The server's verdict about the cluster, and its advice.
import {count, html, show, toned, withCode} from "./dom.js";

const KINDS = {read: "Eventual reads", strong: "Strong reads", write: "Writes"};
const VERDICTS = {
  healthy: ["good", "Healthy"], degraded: ["warn", "Degraded: serving, but needs attention"], unavailable: ["bad", "Unavailable: requests fail"],
};

// These follow from other problems, and are shown below their causes.
const EFFECTS = ["reads_fail", "strong_reads_fail", "writes_fail", "requests_fail", "requests_rejected"];

// An alarm is [tone, what is wrong, what to do].
function showVerdict(tone, verdict, facts, alarms) {
  document.title = `${verdict} · Ringfort`;
  show("verdict", html("div", {}, html("strong", {class: tone}, verdict), facts));
  show("alarms", alarms.map(([tone, what, advice]) => html("li", {class: `card ${tone}`}, html("strong", {}, what), html("p", {}, withCode(advice)))));
}

export function showHealth({verdict, nodes_up, nodes_total, serves, problems}) {
  const facts = [
    toned("quiet", nodes_total ? `${nodes_up} of ${count(nodes_total, "node")} up` : "no cluster yet"),
    ...Object.entries(KINDS).map(([kind, words]) => serves[kind] ? toned("good", `✓ ${words}`) : toned("bad", `✗ ${words}`)),
  ];
  const ordered = [...problems].sort((a, b) => EFFECTS.includes(a.code) - EFFECTS.includes(b.code));
  showVerdict(...VERDICTS[verdict], facts, ordered.map(({severity, text, advice}) => [severity === "critical" ? "bad" : "warn", text, advice]));
}

export function showUnreachable(error) {
  showVerdict("bad", "No status from this node", [], [["bad", `${location.host}: ${error.message}`,
    "The data below is stale. The console keeps retrying. The console of another node shows whether the cluster is available."]]);
}
