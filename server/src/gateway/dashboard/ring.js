// Draws the status of a ring, as the node that serves this page knows it. It asks once a second.
"use strict";

const COLORS = 7;
const UNITS = { requests: "requests/s", keys: "copies of keys", bytes: "in all copies" };
const byId = (id) => document.getElementById(id);
const count = (number) => number.toLocaleString("en");

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

function shape(tag, attributes, text = "") {
  const element = document.createElementNS(byId("circle").namespaceURI, tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, value));
  element.textContent = text;
  return element;
}

// `turn` goes clockwise from 0 at the top to 1.
const point = (turn, radius) =>
  [radius * Math.sin(2 * Math.PI * turn), -radius * Math.cos(2 * Math.PI * turn)];

// Two arcs for each edge, because one cannot draw a full circle.
function sector(from, to, inner, outer, className, title) {
  const arc = (radius, sweep, turn) => `A${radius} ${radius} 0 0 ${sweep} ${point(turn, radius)}`;
  const middle = (from + to) / 2;
  const d = `M${point(from, outer)}${arc(outer, 1, middle)}${arc(outer, 1, to)}` +
    `L${point(to, inner)}${arc(inner, 0, middle)}${arc(inner, 0, from)}Z`;
  const path = shape("path", { d, class: className });
  path.append(shape("title", {}, title));
  return path;
}

function drawCircle({ circle, ranges, hot_ranges }, classes) {
  // A virtual node is the first home of the keys before it.
  byId("arcs").replaceChildren(...circle.map(([turn, name], nth) =>
    sector(nth ? circle[nth - 1][0] : circle.at(-1)[0] - 1, turn, 92, 108, classes[name], name)));
  const measure = byId("measure").value;
  const format = measure === "bytes" ? size : count;
  const values = ranges.map((range) => range[measure]);
  const most = Math.max(1, ...values);
  byId("ranges").replaceChildren(...values.flatMap((value, nth) => {
    const turn = (part) => (nth + part) / values.length;
    const [x, y] = point(turn(0.5), 86);
    const className = measure === "requests" && hot_ranges.includes(nth) ? "hot" : "";
    const title = `Range ${nth}: ${format(value)} ${UNITS[measure]}`;
    const bar = sector(turn(0.1), turn(0.9), 34, 34.5 + 45 * value / most, className, title);
    return [bar, shape("text", { x, y }, nth)];
  }));
  byId("total").textContent = format(values.reduce((sum, value) => sum + value, 0));
  byId("unit").textContent = UNITS[measure];
}

function row({ name, state, zone, virtual_nodes, target, load, room }, className) {
  const weight = target === virtual_nodes ? target : `${virtual_nodes} → ${target}`;
  const figures = load && state !== "dead"
    ? [count(load.keys), size(load.bytes), ...[load.requests, load.hints, load.tombstones].map(count)]
    : Array(5).fill("–");
  const line = document.createElement("tr");
  [` ${name}`, state, zone, weight, ...figures, room == null ? "–" : size(room)]
    .forEach((text) => line.insertCell().append(text));
  line.cells[0].prepend(Object.assign(document.createElement("span"), { className: `swatch ${className}` }));
  line.cells[1].className = { up: "good", dead: "critical" }[state] ?? "warning";
  return line;
}

function draw(status) {
  const { node, n, quorums: { r, w, sloppy }, hot_ranges: hot } = status;
  const members = status.members.filter(({ state }) => state !== "left");
  const classes = Object.fromEntries(status.members.map(({ name, state }, nth) =>
    [name, state === "dead" ? "none dead" : `c${nth % COLORS}`]));
  const others = members.filter(({ state }) => state !== "up");
  byId("cluster").textContent =
    `ring as ${node} sees it: N = ${n}, R = ${r}, W = ${w}, ${sloppy ? "sloppy" : "strict"}`;
  byId("summary").textContent = others.length
    ? others.map(({ name, state }) => `${name} is ${state}`).join(", ")
    : `All ${members.length} nodes are up`;
  byId("rows").replaceChildren(...members.map((member) => row(member, classes[member.name])));
  byId("hot").textContent = hot.length ? `Hot ranges: ${hot.join(", ")}` : "";
  drawCircle(status, classes);
}

async function refresh() {
  try {
    const token = byId("token").value;
    const headers = token ? { Authorization: `Bearer ${token}` } : {};
    const reply = await fetch("/v1/ring", { headers, signal: AbortSignal.timeout(3000) });
    if (reply.status === 401) {
      byId("token").hidden = false;
      byId("connection").textContent = "Enter the token of the ring";
    } else {
      draw(await reply.json());
      document.body.className = "live";
      byId("connection").textContent = "Live";
    }
  } catch {
    document.body.className = "lost";
    byId("connection").textContent = "This node does not reply";
  }
  setTimeout(refresh, 1000);
}

refresh();
