// A run: its events, the state of each node after any event, and causality. This file knows
// nothing about the document. columns.rs describes the encoding.
//
// One pass notes which events write each field. A binary search in that list then gives the value
// at any event, and the event that wrote it.

const MINOR = new Set(["timer", "detail"]);
const SURVIVES_CRASH = /^(durable|disk|clock|cut)/;
/** Words that readers search for, and how the events that they mean begin. */
const TOPICS = [
  [/^partition/i, /^e\d+ (cut|heal) /],
  [/^elect/i, /: (becomes (leader|(pre-)?candidate)|votes for|refuses vote)/],
  [/^re(start|boot)/i, /: BOOT no\. (?!1\b)/],
];
/** Logs never change. Each entry points to the entry `below`, so versions share their entries. */
const EMPTY_LOG = { base: 0, baseTerm: 0, baseBy: -1, top: null };

/** The position of the last item that is at most `value`, or -1. */
function lastAtMost(sorted, value) {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >> 1;
    if (sorted[middle] <= value) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** The successive values of something, and the events that wrote them. */
class Versions {
  events = [];
  values = [];

  add(event, value) {
    this.events.push(event);
    this.values.push(value);
  }

  at(event) {
    return this.values[lastAtMost(this.events, event)];
  }
}

/** The last entry of a log at or before an index. */
function entryUpTo(log, index) {
  let entry = log.top;
  while (entry && entry.index > index) entry = entry.below;
  return entry && entry.index > log.base ? entry : null;
}

function lastEntry(log) {
  return entryUpTo(log, Infinity) ?? { index: log.base, term: log.baseTerm };
}

function logEnd(log) {
  const { index, term } = lastEntry(log ?? EMPTY_LOG);
  return `#${index}@T${term}`;
}

function changeLog(log, op, index, term, by) {
  const { base, baseTerm, baseBy } = log;
  if (op === "snapshot") {
    // A recording that began late does not know the first entries.
    const entry = entryUpTo(log, index);
    const isSame = entry ? entry.index === index && entry.term === term : index > base;
    const keeps = index === base ? term === baseTerm : isSame;
    return { base: index, baseTerm: term, baseBy: by, top: keeps ? log.top : null };
  }
  const below = entryUpTo(log, index - 1);
  return { base, baseTerm, baseBy, top: op === "append" ? { index, term, by, below } : below };
}

class Run {
  /** `next` returns the next varint of the columns. */
  constructor(head, next) {
    Object.assign(this, head);
    for (const lane of this.lanes) {
      const [memory, disk] = [new Versions(), new Versions()];
      // `looks`: the events that change the role or the term. `calls`: the invocations.
      Object.assign(lane, { memory, disk, fields: new Map(), events: [], looks: [], calls: [] });
    }
    this.shapes.forEach((shape) => this.prepare(shape));
    this.decode(next);
    this.index();
    const voters = this.lanes.filter((lane) => lane.fields.has("role"));
    const groups = [...new Set(voters.map((lane) => lane.group))];
    this.leaders = new Map(
      groups.map((group) => [group, this.leadersOf(voters.filter((it) => it.group === group))]),
    );
    // A checked run without disk operations has readers who need not know of disks.
    this.knowsDisks = this.checked
      ? this.shapes.some((shape) => shape.kind === "disk") ||
        this.lanes.some((lane) => lane.fields.has("durable term"))
      : this.lanes.some((lane) => lane.disk.events.length);
    const logs = this.lanes.flatMap((lane) => [lane.memory, lane.disk]);
    const anyLog = (test) => logs.some((log) => log.values.some((it) => it && test(it)));
    this.hasSnapshots = anyLog((log) => log.base > 0);
    this.hasLogs = anyLog((log) => lastEntry(log).index > 0);
  }

  prepare(shape) {
    const laneNamed = (name) => this.lanes.findIndex((lane) => lane.name === name);
    const parse = (text) => {
      const template = { parts: text.split("\u0001"), slot: shape.slots };
      shape.slots += template.parts.length - 1;
      return template;
    };
    Object.assign(shape, { count: 0, slots: 0, peerLane: laneNamed(shape.peer) });
    shape.template = shape.text === null ? null : parse(shape.text);
    shape.changes = shape.changes.map(([op, name, value, node]) => {
      const lane = this.lanes[node === null ? shape.lane : laneNamed(node)];
      if (op === "set" && !lane.fields.has(name)) lane.fields.set(name, new Versions());
      return { op, name, lane, versions: lane.fields.get(name), value: value && parse(value) };
    });
    shape.isMinor = MINOR.has(shape.kind);
  }

  decode(next) {
    const { count } = this;
    for (const name of ["ids", "nth", "link", "effect", "oldest", "previous", "input"]) {
      this[name] = new Int32Array(count).fill(-1);
    }
    const { ids, nth, link, effect, shapes } = this;
    const time = (this.time = new Float64Array(count));
    this.points = new Map();
    for (let e = 0; e < count; e++) nth[e] = shapes[(ids[e] = next())].count++;
    for (let e = 0, now = 0; e < count; e++) time[e] = now += next();
    for (let e = 0; e < count; e++) {
      const distance = next();
      if (distance) link[e] = e - distance;
      const point = shapes[ids[e]].kind === "return" && next();
      if (point) this.points.set(e, e - point);
    }
    // `effect`: the first arrival. `oldest`: the earliest cause of this or any later event.
    for (let e = count - 1, oldest = count; e >= 0; e--) {
      if (link[e] >= 0) effect[link[e]] = e;
      this.oldest[e] = oldest = link[e] >= 0 ? Math.min(oldest, link[e]) : oldest;
    }
    for (const shape of shapes) {
      const numbers = (shape.numbers = new Float64Array(shape.count * shape.slots));
      for (let at = 0; at < numbers.length; at++) {
        const zigzag = next();
        const last = at % shape.count ? numbers[at - 1] : 0;
        numbers[at] = last + (zigzag % 2 ? -(zigzag + 1) / 2 : zigzag / 2);
      }
    }
  }

  /** Finds the causal steps, the versions of the state, and the place `x` of each event. */
  index() {
    const { time, input, previous } = this;
    const x = (this.x = new Float64Array(this.count));
    const last = this.lanes.map(() => -1);
    const [marks, story] = [new Map(), new Set(this.story)];
    [this.faults, this.flags] = [[], []];
    for (let e = 0; e < this.count; e++) {
      const shape = this.shape(e);
      const before = (previous[e] = last[shape.lane]);
      input[e] = shape.begins ? e : input[before];
      if (shape.kind !== "drop") last[shape.lane] = e;
      const pause = e && Math.log10(1 + (time[e] - time[e - 1]) / 1000);
      x[e] = e && x[e - 1] + pause + (story.has(e) ? 1.6 : shape.isMinor ? 0.3 : 1);
      this.lanes[shape.lane].events.push(e);
      if (shape.kind === "invoke") this.lanes[shape.lane].calls.push(e);
      if (shape.kind === "fault") this.faults.push(e);
      for (const mark of shape.marks) {
        // Frequent marks would hide the rare ones.
        marks.set(mark, (marks.get(mark) ?? 0) + 1);
        if (marks.get(mark) <= 3) this.flags.push(e);
      }
      for (const change of shape.changes) this.apply(e, change);
    }
  }

  apply(e, { op, name, lane, versions, value }) {
    if (op === "set") {
      versions.add(e, value);
      if (name === "role" || name === "term") lane.looks.push(e);
    } else if (op === "clear" || op === "forget") {
      for (const [field, list] of lane.fields) {
        const isLost = op === "clear" ? field.startsWith(name) : !SURVIVES_CRASH.test(field);
        if (isLost && list.values.at(-1)) list.add(e, "");
      }
      if (op === "forget") lane.memory.add(e, null);
      lane.looks.push(e);
    } else if (op === "load") {
      lane.memory.add(e, lane.disk.values.at(-1) ?? EMPTY_LOG);
    } else {
      const log = lane[name].values.at(-1) ?? EMPTY_LOG;
      const term = op === "truncate" ? 0 : this.slot(e, value.slot + 1);
      lane[name].add(e, changeLog(log, op, this.slot(e, value.slot), term, e));
    }
  }

  /** The successive leaders of a group. One that is deposed may not know it for a long time. */
  leadersOf(members) {
    const turns = members.flatMap((lane) => {
      const { events, values } = lane.fields.get("role");
      const leads = (at) => Boolean(values[at]) && this.fill(events[at], values[at]) === "leader";
      return events.flatMap((e, at) => (leads(at) === leads(at - 1) ? [] : [[e, lane, leads(at)]]));
    });
    const leaders = new Versions();
    for (const [e, lane, leads] of turns.sort(([a], [b]) => a - b)) {
      const [current, term] = [leaders.values.at(-1), this.amount(lane, "term", e)];
      if (leads && term >= (current?.term ?? 0)) leaders.add(e, { lane, term });
      else if (lane === current?.lane) leaders.add(e, null);
    }
    return leaders;
  }

  shape(e) {
    return this.shapes[this.ids[e]];
  }

  slot(e, slot) {
    const { numbers, count } = this.shape(e);
    return numbers[slot * count + this.nth[e]];
  }

  fill(e, { parts, slot }) {
    return parts.reduce((text, part, at) => text + this.slot(e, slot + at - 1) + part);
  }

  number(e) {
    return this.skipped + e + 1;
  }

  position(number) {
    return number - this.skipped - 1;
  }

  seconds(e, digits = 6) {
    return `${(this.time[e] / 1e6).toFixed(digits)} s`;
  }

  text(e) {
    const { template } = this.shape(e);
    return template ? this.fill(e, template) : this.text(this.link[e]);
  }

  sentence(e) {
    const { lane, kind, peer } = this.shape(e);
    const verb = { send: "sends to", receive: "receives from", drop: "does not receive from" }[
      kind
    ];
    const action = verb ? ` ${verb} ${peer ?? "another node"}` : "";
    return (lane ? `${this.lanes[lane].name}${action}: ` : "") + this.text(e);
  }

  /** A field after an event: its value, and the event `by` which it got this value. */
  field(lane, name, e) {
    const { events, values } = lane.fields.get(name) ?? new Versions();
    const valueAt = (at) => values[at] && this.fill(events[at], values[at]);
    let at = lastAtMost(events, e);
    const value = valueAt(at);
    while (value && valueAt(at - 1) === value) at--;
    return value ? { name, value, by: events[at] } : null;
  }

  /** The number in a field such as `T3` or `#54`, or 0. */
  amount(lane, name, e) {
    return Number(this.field(lane, name, e)?.value.match(/\d+/)?.[0] ?? 0);
  }

  fields(lane, e) {
    return [...lane.fields.keys()].sort().flatMap((name) => this.field(lane, name, e) ?? []);
  }

  /** The direct cause of an event, or -1. */
  cause(e) {
    if (this.link[e] >= 0 && this.shape(e).kind !== "return") return this.link[e];
    return this.input[e] === e ? this.previous[e] : this.input[e];
  }

  /** For each lane, the last event that happened before `event`. */
  past(event) {
    const own = this.shape(event).lane;
    const frontier = this.lanes.map((_, lane) => (!own || !lane || lane === own ? event : -1));
    for (let e = event; e >= 0; e--) {
      const cause = this.link[e];
      if (cause < 0) continue;
      const { lane, kind } = this.shape(e);
      if (e > frontier[lane] || (kind === "drop" && e !== event)) continue;
      const from = this.shape(cause).lane;
      frontier[from] = Math.max(frontier[from], cause);
    }
    return frontier;
  }

  /** The events that contain all words of a query. A number must match as a whole. */
  search(query) {
    const short = query.replace(/\bterm (?=\d)/gi, "T").replace(/\b(index|entry) #?(?=\d)/gi, "#");
    const patterns = (short.match(/(shard|configuration|group) \d+|\S+/gi) ?? []).map((word) => {
      const [start, end] = [/^\w/.test(word) ? "\\b" : "", /\d$/.test(word) ? "(?!\\d)" : ""];
      const topics = TOPICS.filter(([name]) => name.test(word)).map(([, it]) => it.source);
      return new RegExp([start + word.replace(/\W/g, "\\$&") + end, ...topics].join("|"), "i");
    });
    const found = [];
    for (let e = 0; patterns.length && e < this.count; e++) {
      const { kind, outcome, marks, lane } = this.shape(e);
      const text = [
        `e${this.number(e)}`,
        this.sentence(e),
        kind,
        outcome,
        marks,
        this.lanes[lane].alias,
      ].join(" ");
      if (patterns.every((pattern) => pattern.test(text))) found.push(e);
    }
    return found;
  }
}

/** Returns the head of the data, with its runs decoded. */
async function decodePage(base64) {
  const text = atob(base64);
  const packed = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) packed[at] = text.charCodeAt(at);
  const stream = new Response(packed).body.pipeThrough(new DecompressionStream("deflate"));
  const bytes = new Uint8Array(await new Response(stream).arrayBuffer());
  let at = bytes.indexOf(10) + 1;
  const head = JSON.parse(new TextDecoder().decode(bytes.subarray(0, at)));
  const next = () => {
    let value = 0;
    let scale = 1;
    for (; bytes[at] >= 128; scale *= 128) value += (bytes[at++] - 128) * scale;
    return value + bytes[at++] * scale;
  };
  return { ...head, runs: head.runs.map((run, at) => new Run({ ...run, isSecond: at > 0 }, next)) };
}
