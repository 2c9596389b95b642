// The dashboard of a cluster. A node sends an overview every second, and this script shows it. The
// connection to the node and the controls are in `live.js`.
//
// Keys and names come from clients and other nodes. They are written only as text (`textContent`)
// and never as markup.
"use strict";

const find = (selector, root = document) => root.querySelector(selector);
const calm = matchMedia("(prefers-reduced-motion: reduce)");
const numbers = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const decimals = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
/** For latencies, which are measured with an error of up to an eighth. */
const rough = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

/** The latest overview, and the one before it. */
let current = null;
let previous = null;
let selectedShard = null;
/** Whether this page has the token of an admin. */
let isAdmin = false;

// --- elements

function setText(element, text) {
  // An unchanged text must not be announced again, nor lose the selection of the reader.
  if (element.textContent !== String(text)) element.textContent = text;
}

/** Writes texts into the elements with these `data-field` names. */
function fill(element, fields) {
  for (const [name, text] of Object.entries(fields)) {
    setText(find(`[data-field="${name}"]`, element), text);
  }
}

function clone(template) {
  return find(`#${template}-template`).content.firstElementChild.cloneNode(true);
}

function text(tag, content, className = "") {
  const element = document.createElement(tag);
  element.textContent = content;
  element.className = className;
  return element;
}

/**
 * Makes the children of `parent` match `items`. Elements of items with the same key stay in place,
 * so that open menus and the focus survive updates.
 */
function synchronize(parent, items, key, create, update) {
  const old = new Map([...parent.children].map((child) => [child.dataset.key, child]));
  items.forEach((item, nth) => {
    const id = String(key(item));
    let child = old.get(id);
    old.delete(id);
    if (!child) {
      child = create(item);
      child.dataset.key = id;
    }
    if (parent.children[nth] !== child) parent.insertBefore(child, parent.children[nth] ?? null);
    update(child, item);
  });
  old.forEach((child) => child.remove());
}

function showIcon(use, health) {
  use.setAttribute("href", `#${health}`);
  use.parentElement.setAttribute("class", `icon ${health}`);
}

// --- names and colours

const groupNumber = (role) => Number(role.match(/\d+/)?.[0] ?? 0);
const groupName = (number) => (number === null ? "No group" : `Group ${number}`);
const roleName = (role) => role[0].toUpperCase() + role.slice(1);
const colour = (number) => (number ? `c${(number - 1) % 7}` : "none");
const count = (number, noun) => `${numbers.format(number)} ${noun}${number === 1 ? "" : "s"}`;
const milliseconds = (value) => (value == null ? "–" : `${rough.format(value)} ms`);

// --- the overview

function show(overview) {
  [previous, current] = [current, overview];
  document.body.classList.remove("waiting");
  setText(find("#cluster"), `cluster ${overview.cluster}`);
  showHealth(overview.health, overview.summary);
  synchronize(
    find("#warnings"),
    overview.warnings,
    (warning) => warning.text,
    (warning) => {
      const item = text("li", "");
      const icon = find("#node-template").content.querySelector("svg").cloneNode(true);
      item.append(icon, text("span", warning.text));
      return item;
    },
    (item, warning) => showIcon(find("use", item), warning.health),
  );
  // The controller comes last, because it serves no keys.
  const groups = overview.groups.toSorted((a, b) => !groupNumber(a.role) - !groupNumber(b.role));
  synchronize(find("#groups"), groups, (group) => group.role, createGroup, showGroup);
  showShards(overview);
  showKeys(overview.keys);
  if (previous) changes(previous, overview).forEach(addEvent);
}

function showHealth(health, summary) {
  showIcon(find("#health"), health);
  setText(find("#summary"), summary);
  const mark = { good: "", warning: "▲ ", critical: "■ ", unknown: "? " }[health];
  document.title = `${mark}shardlab`;
}

function createGroup(group) {
  const card = clone("group");
  const number = groupNumber(group.role);
  card.classList.add(colour(number));
  fill(card, { name: roleName(group.role) });
  if (number) {
    createMenu(find(".action", card), roleName(group.role), ["join", "leave"], { group: number });
    card.querySelectorAll("figure").forEach((figure) => {
      figure.addEventListener("pointermove", (event) => {
        const { left, width } = figure.getBoundingClientRect();
        card.dataset.at = Math.min(Math.max((event.clientX - left) / width, 0), 1);
        showCharts(card, current.groups.find((it) => it.role === group.role));
      });
      figure.addEventListener("pointerleave", () => {
        delete card.dataset.at;
        showCharts(card, current.groups.find((it) => it.role === group.role));
      });
    });
  } else {
    find(".charts", card).remove();
    find(".action", card).remove();
  }
  return card;
}

function showGroup(card, group) {
  const commits = group.commits >= 0.5 ? `, ${count(Math.round(group.commits), "commit")}/s` : "";
  fill(card, { leader: group.leader ? `led by ${group.leader}${commits}` : "no leader" });
  synchronize(find("tbody", card), group.nodes, (node) => node.name, createNode, showNode);
  if (groupNumber(group.role)) showCharts(card, group);
}

/** Shows the values under the pointer or, without one, the latest. */
function showCharts(card, group) {
  const last = group.requests.length - 1;
  const at = card.dataset.at === undefined ? last : Math.round(card.dataset.at * last);
  const age = (last - at) * current.seconds_per_value;
  const when = age > 0 ? ` ${age} s ago` : "";
  fill(card, {
    "requests-label": `Requests/s${when}`,
    requests: numbers.format(group.requests[at]),
    "requests-peak": `peak ${numbers.format(Math.max(...group.requests))}`,
    "latency-label": `Latency${when}`,
    p50: milliseconds(group.p50[at]),
    p99: milliseconds(group.p99[at]),
    "latency-peak": `peak ${milliseconds(Math.max(...group.p99))}`,
  });
  draw(find(".requests path", card), group.requests, Math.max(...group.requests, 1));
  const slowest = Math.max(...group.p99, 1);
  draw(find(".latency path", card), group.p50, slowest);
  draw(find(".latency .p99", card), group.p99, slowest);
}

/** Draws a line with gaps where there is no value. */
function draw(path, values, highest) {
  let command = "M";
  const points = values.map((value, nth) => {
    if (value === null) {
      command = "M";
      return "";
    }
    const x = (100 * nth) / (values.length - 1);
    const point = `${command}${x.toFixed(2)} ${(38 - (36 * value) / highest).toFixed(2)}`;
    command = "L";
    return point;
  });
  path.setAttribute("d", points.join(""));
}

function createNode(node) {
  const row = clone("node");
  fill(row, { name: node.name });
  find("th", row).title = node.address;
  createMenu(find(".action", row), node.name, ["kill", "stop", "restart", "replace"], {
    node: node.name,
  });
  return row;
}

function showNode(row, { state, condition, log, room }) {
  const format = (value) => (value === undefined ? "–" : numbers.format(value));
  fill(row, {
    role: state === "-" ? "–" : state,
    term: format(log?.term),
    commit: format(log?.commit),
    applied: format(log?.applied),
    lag: format(log?.lag),
    room: room ?? "–",
    condition,
  });
  const health = { ok: "good", "no reply": "critical" }[condition] ?? "warning";
  showIcon(find(".condition use", row), health);
}

// --- shards

const load = (shard) => shard.reads + shard.writes;

function showShards({ shards, groups }) {
  const owners = new Set(groups.map((group) => groupNumber(group.role)).filter(Boolean));
  const lanes = [...owners].map((owner) => ({ owner, own: [] }));
  const unassigned = { owner: null, own: [] };
  for (const shard of shards) {
    (lanes.find((lane) => lane.owner === shard.group) ?? unassigned).own.push(shard);
  }
  if (unassigned.own.length > 0) lanes.push(unassigned);
  const highest = Math.max(...shards.map(load), 1);
  const tiles = new Map();
  document.querySelectorAll(".tiles > li").forEach((tile) => tiles.set(tile.dataset.key, tile));
  const changesLane = ({ shard, group }) => {
    const lane = tiles.get(String(shard))?.closest(".lane");
    return lane && lane.dataset.key !== String(group);
  };
  const moved = shards.filter(changesLane).map(({ shard }) => tiles.get(String(shard)));
  const places = moved.map((tile) => tile.getBoundingClientRect());
  const focused = document.activeElement;
  synchronize(
    find("#lanes"),
    lanes,
    (lane) => lane.owner,
    ({ owner }) => {
      const lane = clone("lane");
      lane.classList.add(colour(owner));
      fill(lane, { name: groupName(owner) });
      return lane;
    },
    (lane, { own }) => {
      fill(lane, { count: count(own.length, "shard") });
      const create = (shard) => tiles.get(String(shard.shard)) ?? createTile(shard);
      const update = (tile, shard) => showTile(tile.firstElementChild, shard, highest);
      synchronize(find(".tiles", lane), own, (shard) => shard.shard, create, update);
    },
  );
  moved.forEach((tile, nth) => slide(tile, places[nth]));
  // An element loses the focus when it moves in the document.
  if (focused.matches(".tile")) focused.focus({ preventScroll: true });
  showSelectedShard();
  if (find("#all-shards").open) showShardTable();
}

/** Lets a tile travel from its old place to the new one. */
function slide(tile, from) {
  if (calm.matches) return;
  const to = tile.getBoundingClientRect();
  const start = `translate(${from.left - to.left}px, ${from.top - to.top}px)`;
  const options = { duration: 900, easing: "ease-in-out" };
  tile.animate([{ transform: start }, { transform: "none" }], options);
}

function createTile({ shard }) {
  const tile = clone("tile");
  fill(tile, { number: shard });
  tile.firstElementChild.addEventListener("click", () => {
    selectedShard = selectedShard === shard ? null : shard;
    showShards(current);
  });
  return tile;
}

function showTile(button, shard, highest) {
  button.className = `tile ${shard.state}`;
  button.style.setProperty("--load", (load(shard) / highest).toFixed(2));
  button.setAttribute("aria-label", describe(shard));
  button.setAttribute("aria-pressed", shard.shard === selectedShard);
  // One tile takes part in the tab order. The arrow keys reach the others.
  button.tabIndex = shard.shard === (selectedShard ?? current.shards[0].shard) ? 0 : -1;
}

function describe({ shard, state, group, from, keys, reads, writes }) {
  const place = {
    served: `in group ${group}`,
    moving: `moves ${from === null ? "" : `from group ${from} `}to group ${group}`,
    unavailable: `is unavailable: group ${group} has no leader`,
    unassigned: "belongs to no group",
  }[state];
  const size = keys === null ? "" : `, ${count(keys, "key")}`;
  const load = `${decimals.format(reads)} reads/s, ${decimals.format(writes)} writes/s`;
  return `Shard ${shard} ${place}${size}, ${load}`;
}

function showSelectedShard() {
  const shard = current.shards.find((it) => it.shard === selectedShard);
  setText(find("#shard"), shard ? describe(shard) : "No shard selected");
  const menu = find("#move");
  const joined = current.groups.filter((group) => group.has_joined);
  const groups = joined.map((group) => groupNumber(group.role)).filter((it) => it !== shard?.group);
  menu.hidden = !(isAdmin && shard && groups.length > 0);
  const create = (group) => new Option(group ? groupName(group) : "Move to", group);
  synchronize(menu, ["", ...groups], (group) => group, create, () => {});
}

function moveFocus(event) {
  const step = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 }[event.key];
  const tiles = [...document.querySelectorAll(".tile")];
  const next = tiles[tiles.indexOf(event.target) + step];
  if (!next) return;
  event.preventDefault();
  next.focus();
}

function showShardTable() {
  synchronize(
    find("#shard-rows"),
    current.shards,
    (shard) => shard.shard,
    () => {
      const row = text("tr", "");
      for (let cell = 0; cell < 6; cell++) row.append(text("td", ""));
      return row;
    },
    (row, { shard, group, state, keys, reads, writes }) => {
      const rates = [reads, writes].map((rate) => decimals.format(rate));
      const cells = [shard, group ?? "–", state, keys ?? "–", ...rates];
      cells.forEach((value, nth) => setText(row.children[nth], value));
    },
  );
}

// --- keys and events

function showKeys(keys) {
  find("#no-keys").hidden = keys.length > 0;
  const highest = Math.max(...keys.map((key) => key.requests));
  synchronize(
    find("#keys"),
    keys,
    (key) => key.key,
    (key) => {
      const item = text("li", "");
      item.append(text("code", key.key), text("span", "", "muted"), text("span", ""));
      item.firstElementChild.title = key.key;
      return item;
    },
    (item, { shard, requests }) => {
      const [, place, rate] = item.children;
      setText(place, shard === null ? "" : `shard ${shard}`);
      setText(rate, `${decimals.format(requests)}/s`);
      item.style.setProperty("--load", (requests / highest).toFixed(2));
    },
  );
}

/** Lists what has changed between two overviews. */
function changes(before, after) {
  const events = [];
  const byName = (list, name) => new Map(list.map((item) => [item[name], item]));
  const groups = byName(before.groups, "role");
  for (const group of after.groups) {
    const old = groups.get(group.role);
    if (old && old.leader !== group.leader) {
      const name = roleName(group.role);
      events.push(group.leader ? `${group.leader} leads ${group.role}` : `${name} has no leader`);
    }
    const nodes = byName(old?.nodes ?? [], "name");
    for (const { name, condition } of group.nodes) {
      const last = nodes.get(name)?.condition;
      if (last === undefined) events.push(`${name} is new`);
      else if (last !== condition) events.push(`${name}: ${condition}`);
    }
  }
  const shards = byName(before.shards, "shard");
  for (const { shard, state, group, from } of after.shards) {
    const old = shards.get(shard);
    if (!old) continue;
    const name = `Shard ${shard}`;
    if (state === "moving" && (old.state !== "moving" || old.group !== group)) {
      events.push(`${name} moves ${from === null ? "" : `from group ${from} `}to group ${group}`);
    } else if (state === "served" && (old.state === "moving" || old.group !== group)) {
      events.push(`${name} has arrived in group ${group}`);
    }
  }
  return events;
}

function addEvent(event) {
  find("#no-events").hidden = true;
  const item = text("li", "");
  const time = new Date().toLocaleTimeString([], { hour12: false });
  item.append(text("span", time, "muted"), text("span", event));
  const events = find("#events");
  events.prepend(item);
  while (events.children.length > 12) events.lastElementChild.remove();
}
