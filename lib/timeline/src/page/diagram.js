// The space-time diagram, the overview and the legend. The work for a frame depends on the width
// of the picture, not on the length of the run.

/** The room for the names of the lanes, in pixels. */
const GUTTER = 70;
const AXIS = 18;
/** The height of the leaders of one group in the overview. */
const STRIP = 14;
/** With more events in sight, a lane only shows where it is busy. */
const MAX_DRAWN = 900;
const MAX_LABELLED = 300;
/** The colour, width and dashes of a message. */
const ARROWS = {
  delivered: ["muted", 1, []],
  late: ["late", 2, [2, 3]],
  duplicated: ["twice", 2.5, []],
  lost: ["bad", 1, [5, 3]],
  cut: ["bad", 1, []],
};
/** The colour and slant for a status. */
const HATCHES = new Map(Object.entries({ down: ["bad", 4], paused: ["muted", 0] }));
const termColour = (term) => `t${term % 6}`;
/** A name that fits into the gutter. */
const shortened = (name) => name.replace(/^(.{4}).{3,}(.{5})$/su, "$1…$2");
const clamp = (value, low, high) => Math.max(low, Math.min(high, value));

/** Whether a text comes close to one of the places `[left, y, right]`. */
function overlaps(places, x, y, width) {
  return places.some(([left, row, right]) => row === y && x < right + 10 && left < x + width + 10);
}

function drawArrow(pen, x1, y1, x2, y2, outcome, isKey) {
  const [colour, width, dashes] =
    isKey && outcome === "delivered" ? ["accent", 2] : ARROWS[outcome ?? "delivered"];
  // A dashed line of a million pixels would take long to draw.
  const visible = (x, y) => {
    const edge = clamp(x, 0, pen.width);
    return [edge, edge === x || x1 === x2 ? y : y + ((y2 - y1) * (edge - x)) / (x2 - x1)];
  };
  pen.line([...visible(x1, y1), ...visible(x2, y2)], colour, width, dashes);
  const angle = Math.atan2(y2 - y1, x2 - x1);
  const tip = (turn, size) => [
    x2 - size * Math.cos(angle + turn),
    y2 - size * Math.sin(angle + turn),
  ];
  const bars = { lost: [0.8, -0.8], cut: [Math.PI / 2] }[outcome];
  bars?.forEach((turn) => pen.line([...tip(turn, 5), ...tip(turn, -5)], colour, 2));
  if (outcome && !bars) pen.line([...tip(0.4, 7), x2, y2, ...tip(-0.4, 7)], colour, 1.3);
}

function hatch(pen, left, right, y, colour, slant) {
  pen.box(left, y - 8, right - left, 16, colour, 0.15);
  for (let x = left + 4; x < right - 3; x += 9)
    pen.line([x - slant, y + 8, x + slant, y - 8], colour);
}

function drawFlag(pen, x, y) {
  pen.line([x, y + 11, x, y, x + 6, y + 3, x, y + 6], "good", 1.5);
}

function drawPoint(pen, x, y) {
  pen.line([x - 5, y, x, y - 6, x + 5, y, x, y + 6, x - 5, y], "ink", 1.5);
}

function drawBadge(pen, x, y, number, colour) {
  pen.dot(x, y, 9, colour);
  pen.text(x - widthOf(`${number}`) / 2, y, `${number}`, "paper");
}

/** Calls `draw(event, left, right)` from each of `events` to the next, at most once in 2 pixels. */
function eachSpan(axis, events, draw) {
  let at = Math.max(0, lastAtMost(events, axis.eventAt(GUTTER)));
  while (at < events.length && axis.pixel(events[at]) < axis.width) {
    const left = Math.max(GUTTER, axis.pixel(events[at]));
    const next = Math.max(at + 1, lastAtMost(events, axis.eventAt(left + 2)));
    const end =
      next < events.length ? axis.pixel(events[next]) : axis.pixel(axis.run.count - 1) + 24;
    if (end > left) draw(events[at], left, Math.min(axis.width, end));
    at = next;
  }
}

/** Maps the part of a run from `left` to `left + span` to pixels. */
class Axis {
  constructor(run, { left, span }, width) {
    Object.assign(this, { run, left, width, scale: (width - GUTTER) / span });
  }

  pixel(e) {
    return GUTTER + (this.run.x[e] - this.left) * this.scale;
  }

  place(pixel) {
    return this.left + (pixel - GUTTER) / this.scale;
  }

  eventAt(pixel) {
    return Math.max(0, lastAtMost(this.run.x, this.place(pixel)));
  }
}

class Diagram {
  constructor(run) {
    this.run = run;
    const isActive = (e) => !["recover", "timer"].includes(run.shape(e).kind);
    const order = (lane) => `${+!!lane.client} ${lane.group ?? ""}`;
    this.lanes = run.lanes.filter((lane) => lane.events.some((e) => !lane.client || isActive(e)));
    if (!this.lanes.length) this.lanes = run.lanes.filter((lane) => lane.events.length);
    this.lanes.sort((a, b) => order(a).localeCompare(order(b), "en", { numeric: true }));
  }

  /** Spreads the lanes over about `room` pixels. */
  fit(room) {
    this.pitch = clamp(Math.floor(room / this.lanes.length), 32, 62);
    this.height = AXIS + this.pitch * this.lanes.length + 8;
  }

  /** Draws the lanes below `top`. `past` lights a causal past, and `rules` are labelled lines. */
  draw(pen, top, { view, cursor, past, rules }) {
    const { run, lanes, pitch, height } = this;
    const axis = new Axis(run, view, pen.width);
    const [first, last] = [axis.eventAt(GUTTER), axis.eventAt(pen.width)];
    const light = (e) => (pen.opacity = !past || e <= past[run.shape(e).lane] ? 1 : 0.4);
    Object.assign(this, { pen, axis, first, last, light });
    pen.box(0, top, pen.width, height, "paper");
    for (let pixel = GUTTER + 30, free = GUTTER; pixel < pen.width - 60; pixel += 130) {
      const e = axis.eventAt(pixel);
      if (axis.pixel(e) < free) continue;
      free = axis.pixel(e) + 80;
      pen.box(axis.pixel(e), top, 1, height, "line", 0.6);
      pen.text(axis.pixel(e) + 4, top + 8, run.seconds(e, 4), "muted");
    }
    lanes.forEach((lane, row) => (lane.y = top + AXIS + pitch * (row + 0.5) + 6));
    this.captions = [];
    lanes.forEach((lane) => this.drawLane(lane));
    pen.box(axis.pixel(cursor) - 1, top + AXIS, 2, height - AXIS, "accent");
    if (last - first > MAX_DRAWN) lanes.forEach((lane) => this.drawActivity(lane));
    else this.drawEvents();
    pen.opacity = 1;
    this.drawCaptions();
    for (const [e, name] of rules) {
      const x = axis.pixel(e);
      pen.line([x, top, x, top + height], "bad", 1.5, [6, 3]);
      this.tag(x - widthOf(name) - 6, top + AXIS + 2, name, "paper", "bad");
    }
    this.drawLabels(cursor);
    pen.box(0, top, GUTTER, height, "paper");
    lanes.forEach(({ name, alias, group, client, y }, row) => {
      const isNew = row && (group !== lanes[row - 1].group || client !== lanes[row - 1].client);
      if (isNew) pen.box(0, y - pitch / 2 - 6, pen.width, 1, "line");
      if (group && (isNew || !row)) pen.text(0, y - 14, group, "muted");
      const label = `${name || "faults"} ${alias ?? ""}`.trim();
      pen.text(0, y, shortened(label), "ink");
    });
  }

  /** Puts each caption at the first free place of its span. */
  drawCaptions() {
    const taken = this.run.story.map((e) => this.spot(e)).map(([x, y]) => [x - 6, y, x + 6]);
    for (const [left, right, y, text, ...style] of this.captions.reverse()) {
      const width = right - left > 40 ? widthOf(text) : Infinity;
      let x = left + 8;
      while (x + width < right && overlaps(taken, x, y, width)) x += 10;
      if (x + width >= right) continue;
      taken.push([x, y, x + width]);
      this.tag(x, y, text, ...style);
    }
  }

  tag(x, y, text, colour, ground = "paper") {
    this.pen.box(x - 2, y - 6, widthOf(text) + 4, 13, ground, 0.9);
    this.pen.text(x, y, text, colour);
  }

  drawLane(lane) {
    const { pen, run, axis, pitch } = this;
    const { y } = lane;
    const caption = (left, right, ...text) => this.captions.push([left, right, y, ...text]);
    const whileSet = (name, draw) =>
      eachSpan(axis, lane.fields.get(name)?.events ?? [], (e, left, right) => {
        const field = run.field(lane, name, e);
        if (field) draw(left, right, field.value);
      });
    whileSet("cut from", (left, right, peers) => {
      pen.box(left, y - pitch / 2 - 6, right - left, pitch, "bad", 0.09);
      caption(left, right, `cut from ${peers}`, "bad");
    });
    pen.box(GUTTER, y, pen.width, 1, "line");
    eachSpan(axis, lane.looks, (e, left, right) => {
      const [role, term] = [run.field(lane, "role", e)?.value, run.amount(lane, "term", e)];
      if (!role) return;
      const half = role === "leader" ? 8 : role === "follower" ? 2 : 5;
      pen.box(left, y - half, right - left, 2 * half, termColour(term));
      caption(
        left,
        right,
        lane.fields.has("term") ? `${role} T${term}` : role,
        "black",
        termColour(term),
      );
    });
    for (const name of ["disk", "disk stall", "status"]) {
      whileSet(name, (left, right, value) => {
        const [colour, slant] = HATCHES.get(value) ?? ["late", -4];
        if (name !== "status" || HATCHES.has(value)) hatch(pen, left, right, y, colour, slant);
        const text = name === "status" ? value : `${name}: ${value}`;
        caption(left, right, text, colour);
      });
    }
    eachSpan(axis, lane.calls, (e, left, right) => this.drawOperation(e, left, right, y));
    if (run.knowsDisks && this.last - this.first <= MAX_DRAWN) {
      eachSpan(axis, lane.events, (e, left, right) => {
        if (hasUnsynced(run, lane, e)) pen.box(left, y + 10, right - left, 2, "ink");
      });
    }
  }

  drawOperation(e, left, right, y) {
    const { pen, run, axis } = this;
    const end = run.effect[e];
    const width = (end < 0 ? right : Math.min(pen.width, axis.pixel(end))) - left;
    const contradicts = run.violation?.conflict.includes(e);
    if (width < 0) return;
    pen.box(
      left,
      y - 6,
      Math.max(1, width),
      12,
      contradicts ? "bad" : "accent",
      end < 0 ? 0.2 : 0.45,
    );
    if (width > 10 && run.points.has(end)) drawPoint(pen, axis.pixel(run.points.get(end)), y);
    if (contradicts) this.captions.push([left, left + width, y, "contradiction", "paper", "bad"]);
  }

  drawActivity({ events, y }) {
    const upTo = (x) => lastAtMost(events, this.axis.eventAt(x));
    for (let x = GUTTER, before = upTo(x); x < this.pen.width; x += 5) {
      const after = upTo(x + 5);
      const height = Math.min(12, 1.5 * Math.log2(1 + after - before));
      before = after;
      if (!height) continue;
      this.light(events[after]);
      this.pen.box(x, y - 9 - height, 4, height, "muted", 0.5);
    }
  }

  spot(e) {
    return [this.axis.pixel(e), this.run.lanes[this.run.shape(e).lane].y ?? -99];
  }

  drawEvents() {
    const { run, first, last } = this;
    for (let e = first; e <= last; e++) this.drawEvent(e);
    // Messages in transit. Those that pass through the whole picture would hide the others.
    let passing = 0;
    for (let e = last + 1; e < run.count && run.oldest[e] <= last; e++) {
      if (run.link[e] >= 0 && run.link[e] <= last && (run.link[e] >= first || passing++ < 6))
        this.drawMessage(e);
    }
  }

  drawMessage(arrival) {
    const { pen, run } = this;
    const { kind, outcome } = run.shape(arrival);
    if (kind === "return") return;
    const [[x1, y1], [x2, y2]] = [run.link[arrival], arrival].map((e) => this.spot(e));
    // The tip ends at the edge of a leader's band, where it is visible.
    const tip = y2 - 8 * Math.sign(y2 - y1);
    this.light(arrival);
    drawArrow(pen, x1, y1, x2, tip, outcome ?? "delivered", run.story.includes(arrival));
    pen.box(x2 - 0.5, Math.min(tip, y2), 1, 8, "muted");
  }

  drawEvent(e) {
    const { pen, run } = this;
    const { kind, outcome, peerLane, isMinor } = run.shape(e);
    const [x, y] = this.spot(e);
    this.light(e);
    if (run.link[e] >= 0) this.drawMessage(e);
    if (kind === "send" && run.effect[e] < 0) {
      const rise = (run.lanes[peerLane]?.y ?? Infinity) > y ? 20 : -20;
      drawArrow(pen, x, y, x + 9, y + rise, outcome);
    }
    if (kind === "fault") pen.box(x - 2, y - 10, 4, 20, "bad");
    else if (kind === "disk") pen.box(x - 3, y + 7, 6, 6, "ink");
    else if (kind === "step" || kind === "recover") pen.dot(x, y, 3, "ink");
    else pen.box(x - 1, y - 1, 2, isMinor ? 2 : 3, "muted");
    if (run.flags.includes(e)) drawFlag(pen, x, y - 14);
  }

  /** Labels events in the order of their importance, as long as there is room. */
  drawLabels(cursor) {
    const { pen, run, first, last } = this;
    const count = last - first < MAX_LABELLED ? last - first + 1 : 0;
    const all = Array.from({ length: count }, (_, at) => last - at);
    const kinds = ["fault", "return", "invoke", "step", "recover", "note", count < 36 && "receive"];
    const others = kinds.flatMap((kind) => all.filter((e) => run.shape(e).kind === kind));
    const taken = [];
    for (const e of new Set([cursor, ...run.story.toReversed(), ...others])) {
      const [x, y] = this.spot(e);
      if (x < GUTTER || x > pen.width) continue;
      const rank = run.story.indexOf(e) + 1;
      const text = (rank ? `${rank}. ` : "") + run.text(e).replace(/^(.{54}).{3,}/su, "$1…");
      const width = widthOf(text);
      const rows = this.pitch < 46 ? [y - 16] : [y - 17, y + 20];
      const places = rows.flatMap((row) => [
        [x - 3, row],
        [x + 3 - width, row],
      ]);
      const isFree = ([left, row]) =>
        left > GUTTER && left + width < pen.width && !overlaps(taken, left, row, width);
      const place = places.find(isFree);
      if (!place) continue;
      taken.push([...place, place[0] + width]);
      const { kind } = run.shape(e);
      const isKey = e === cursor || rank;
      pen.opacity = isKey ? 1 : Math.max(0.7, this.light(e));
      pen.line([x, y, x, place[1]], "muted");
      const colour = { fault: "bad", receive: "muted", note: "muted" }[kind] ?? "ink";
      this.tag(...place, text, isKey ? "ink" : colour, isKey ? "changed" : "paper");
    }
    pen.opacity = 1;
    pen.dot(...this.spot(cursor), 6, "accent");
    run.story.forEach((e, at) =>
      drawBadge(pen, ...this.spot(e), at + 1, e === run.violation?.event ? "bad" : "ink"),
    );
  }

  /** The event that is closest to a point of the canvas. */
  eventNear(x, y) {
    const { events } =
      this.lanes[clamp(Math.floor((y - AXIS) / this.pitch), 0, this.lanes.length - 1)];
    const at = Math.max(0, lastAtMost(events, this.axis.eventAt(x)));
    const distance = (e) => Math.abs(this.axis.pixel(e) - x);
    return distance(events[at + 1]) < distance(events[at]) ? events[at + 1] : events[at];
  }
}

/** Whether the term, the vote or the last entry of a running server is not durable. */
function hasUnsynced(run, lane, e) {
  const value = (name, initial) => run.field(lane, name, e)?.value ?? initial;
  const differs = (name, initial) => value(name, initial) !== value(`durable ${name}`, initial);
  const memory = lane.memory.at(e);
  if (!memory) return false;
  return (
    differs("term", "T0") || differs("vote", "none") || logEnd(memory) !== logEnd(lane.disk.at(e))
  );
}

/** The whole run: leaders, faults, flags, key events, and the share of failing futures. */
function drawOverview(canvas, run, view, curves) {
  const top = curves.length ? 84 : 0;
  const bottom = top + 12 + STRIP * Math.max(1, run.leaders.size);
  const pen = new CanvasPen(canvas, bottom + 22);
  const axis = new Axis(run, wholeOf(run), pen.width);
  pen.box(GUTTER, 0, pen.width, bottom + 19, "panel");
  pen.text(0, bottom + 9, "whole run", "muted");
  [...run.leaders].forEach(([group, leaders], row) => {
    const y = top + 12 + STRIP * (row + 0.5);
    pen.text(0, y, shortened(group || "leader"), "muted");
    eachSpan(axis, leaders.events, (e, left, right) => {
      if (!leaders.at(e)) return;
      const { lane, term } = leaders.at(e);
      // Two terms can have the same colour, so a gap and a name tell them apart.
      pen.box(left, y - 6, Math.max(1, right - left - 1), 12, termColour(term));
      const name = term ? `${lane.name} T${term}` : lane.name;
      const spare = right - left - widthOf(name);
      if (spare > 4) pen.text(left + spare / 2, y, name, "black");
    });
  });
  eachSpan(axis, run.faults, (_, x) => pen.box(x, top + 9, 1.5, bottom - top - 7, "bad"));
  eachSpan(axis, run.flags, (_, x) => drawFlag(pen, x, top + 1));
  const left = clamp(GUTTER + (view.left - axis.left) * axis.scale, GUTTER, pen.width - 4);
  const right = GUTTER + (view.left + view.span - axis.left) * axis.scale;
  pen.box(left, 0, Math.max(4, right - left), bottom + 19, "accent", 0.2);
  axis.badges = [];
  run.story.reduceRight((free, e, at) => {
    const x = Math.min(free, Math.max(axis.pixel(e), GUTTER + 19 * at));
    drawBadge(pen, x, bottom + 10, at + 1, "ink");
    axis.badges.push({ e, x, y: bottom + 10 });
    return x - 19;
  }, Infinity);
  curves.forEach(({ name, points }, at) => {
    const style = at ? ["twice", 2, [5, 3]] : ["accent", 2];
    const spot = (it) => [
      axis.pixel(Math.max(0, run.position(it.event))),
      78 - (56 * it.failing) / it.futures,
    ];
    pen.line(points.flatMap(spot), ...style);
    pen.line([170 + 92 * at, 9, 190 + 92 * at, 9], ...style);
    pen.text(195 + 92 * at, 9, name, "ink");
    pen.text(24, at ? 78 : 22, at ? "0 %" : "100 %", "muted");
  });
  if (top) pen.text(GUTTER + 4, 9, "Failing futures:", "ink");
  return axis;
}

function wholeOf(run) {
  const length = run.x[run.count - 1] + 4;
  return { left: -0.02 * length, span: 1.04 * length };
}

/** Returns the height of the legend. */
function drawLegend(pen, top, diagrams) {
  let [x, y] = [0, top + 10];
  const item = (name, draw) => {
    if (x + widthOf(name) + 26 > pen.width) [x, y] = [0, y + 19];
    draw();
    pen.text(x + 26, y, name, "muted");
    x += widthOf(name) + 38;
  };
  for (const name in ARROWS) item(name, () => drawArrow(pen, x, y, x + 18, y, name));
  item("partition", () => pen.box(x, y - 8, 22, 16, "bad", 0.15));
  if (diagrams.some(({ run }) => run.knowsDisks)) {
    item("not durable", () => pen.box(x, y, 22, 2, "ink"));
    item("sync", () => pen.box(x + 14, y - 3, 6, 6, "ink"));
  }
  item("linearization point", () => drawPoint(pen, x + 15, y));
  item("rare situation", () => drawFlag(pen, x + 14, y - 6));
  return y + 14 - top;
}
