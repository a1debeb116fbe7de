// The last hour of the whole cluster or of one node, from the history that the server keeps.
import {get} from "./api.js";
import {drawChart} from "./chart.js";
import {byId, duration, html, number, percent, show} from "./dom.js";

const WHOLE = ""; // no node has this name

function charts(history, whole) {
  const line = (name, color, series) => ({name, color, values: history[series]});
  return [
    {title: "Requests per second", format: number, least: 4, lines: [
      line("reads", "color0", "reads_per_second"), line("writes", "color1", "writes_per_second"), line("failed", "failed", "failures_per_second")]},
    {title: whole ? "Latency of the slowest node" : "Latency", format: us => duration(us / 1e6), least: 1000, lines: [
      line("p50", "color0", "p50_us"), line("p99", "color2", "p99_us")]},
    {title: whole ? "CPU of the busiest node" : "CPU", format: percent, least: 0.2, lines: [line("of one core", "color3", "cpu")]},
    {title: whole ? "Disk of the fullest node" : "Disk", format: percent, least: 1, lines: [line("used", "color7", "disk_used")]},
  ];
}

async function draw() {
  const name = byId("traffic-of").value;
  const history = await get(name === WHOLE ? "/admin/v1/history" : `/admin/v1/nodes/${encodeURIComponent(name)}/history`);
  if (name === byId("traffic-of").value) show("traffic", charts(history, name === WHOLE).map(chart => drawChart(chart, history)));
}

export function showTraffic({nodes}) {
  const chosen = byId("traffic-of").value;
  show("traffic-of", html("option", {value: WHOLE}, "the whole cluster"), nodes.map(({name}) => html("option", {}, name)));
  byId("traffic-of").value = nodes.some(({name}) => name === chosen) ? chosen : WHOLE;
  return draw();
}

byId("traffic-of").addEventListener("change", () => draw().catch(() => {})); // main.js reports a node that does not answer
