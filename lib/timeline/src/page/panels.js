// The parts of the page that are text: the story, the current event, the state, the event list.

const COLUMNS = ["role", "term", "vote", "commit", "applied"];
/** A server of a ring can have thousands of keys. */
const MAX_FIELDS = 24;
const find = (id) => document.getElementById(id);
const present = (children) => children.flat(9).filter(Boolean);

/** Replaces the content of an element. The focus moves to the counterpart of what had it. */
function fill(id, ...children) {
  const [panel, old] = [find(id), document.activeElement];
  const peers = () => [...panel.getElementsByTagName(old.tagName)];
  const at = peers().indexOf(old);
  panel.replaceChildren(...present(children));
  if (at < 0) return;
  const fresh = peers();
  const isSame = (it) => it.href === old.href && it.textContent === old.textContent;
  const same = [...fresh.slice(at), ...fresh.slice(0, at).reverse()].find(isSame);
  (same ?? fresh[at] ?? fresh.at(-1))?.focus({ preventScroll: true });
}

/** Makes an element from `tag.class.class`. Text never becomes markup. */
function make(kind, ...children) {
  const [tag, ...classes] = kind.split(".");
  const element = document.createElement(tag);
  element.className = classes.join(" ");
  element.append(...present(children));
  return element;
}

const hashOf = (run, e) => `#e=${run.number(e)}${run.isSecond ? "&run=2" : ""}`;
const link = (run, e, classes, ...children) =>
  Object.assign(make(`a${classes}`, children), { href: hashOf(run, e) });

/** A link to the event that wrote a value. */
function why(run, by, classes, ...children) {
  return Object.assign(link(run, by, classes, children), {
    title: `Why? e${run.number(by)} ${run.sentence(by)}`,
  });
}

function eventRow(run, e, text = run.sentence(e)) {
  return link(run, e, `.row.${run.shape(e).kind}`, make("small", `e${run.number(e)}`), text);
}

const commandRows = (name, text) => [make("small", name), make("code", text)];

/** The command that inspects an event. It repeats the first run, so it has none for the second. */
function showInspect(commands, run, e) {
  const [name, text] = commands.find(([name]) => name === "Inspect") ?? [];
  if (name) fill("inspect", !run.isSecond && commandRows(name, `${text} --at e${run.number(e)}`));
}

/** A link to each inspected event, and below the selected one its state, stacks and files. */
function showInside(events, run, e) {
  const part = ([at, views]) => [
    make("h2", link(run, run.position(at), "", `Inside the nodes at e${at}`)),
    at === run.number(e) &&
      views.map(([name, text]) => make("details", make("summary", name), make("pre", text))),
  ];
  fill("inside", !run.isSecond && events.map(part));
}

function showStory({ runs, difference, explanation, commands, excerpt }) {
  const [run] = runs;
  const { violation, story } = run;
  const verdict = run.checked ? "All checks passed" : "No verdict";
  const failure = ["hung", "died"].includes(violation?.check) ? "The run" : "Violated:";
  fill("verdict", violation ? `${failure} ${violation.check}` : verdict);
  find("verdict").className = violation ? "bad" : run.checked ? "good" : "";
  fill(
    "title",
    `${violation ? `${run.title} · ` : ""}${run.skipped ? "the last " : ""}${run.count} events`,
  );
  fill("detail", violation?.detail.split("\n")[0] ?? run.title);
  const section = (title, ...rows) => present(rows).length > 0 && [make("h2", title), rows];
  const found = ({ inspection, title }) =>
    inspection.map((it) => section(it[0], runs[1] && make("small", title), make("pre", it[1])));
  fill("found", runs.map(found));
  const codeLine = (line) => make(line.startsWith(">") ? "mark" : "span", line);
  const command = ([name, text]) =>
    name === "Inspect"
      ? Object.assign(make("p"), { id: "inspect" })
      : make("p", commandRows(name, text));
  const keyEvent = (e, at) =>
    link(
      run,
      e,
      ".row",
      make("b.badge", `${at + 1}`),
      make("span", run.sentence(e)),
      make("small", run.seconds(e, 3)),
    );
  const operation = (e) => {
    const end = run.effect[e];
    return eventRow(
      run,
      e,
      end < 0
        ? `${run.sentence(e)} (never returns)`
        : `${run.sentence(end)} (at e${run.number(end)})`,
    );
  };
  const differing = (it) => [
    make("small", it.title),
    difference < it.count ? eventRow(it, difference) : make("p", "The run has ended."),
  ];
  fill(
    "story",
    section(
      "The property",
      violation?.property && make("p", violation.property, make("small", ` (${violation.source})`)),
    ),
    excerpt &&
      section(
        "The line",
        make("small", excerpt.place),
        make("pre", excerpt.code.match(/[^\n]*\n/g)?.map(codeLine)),
      ),
    runs[1] &&
      section(
        "First difference",
        difference === null ? "The runs are equal." : runs.map(differing),
      ),
    section(violation ? "How it happened" : "First faults and elections", story.map(keyEvent)),
    section(
      violation?.conflict.length > 1
        ? "Operations that contradict each other"
        : "The impossible operation",
      violation?.conflict.map(operation),
    ),
    section("The lesson", violation?.lesson),
    explanation && section("Point of no return", explanationRows(run, explanation)),
    section("Commands", commands.map(command)),
  );
  document.body.classList.toggle("bare", !find("story").firstChild);
}

function explanationRows(run, { curves, counterfactuals, horizon }) {
  const needed = counterfactuals.filter((it) => it.prevents);
  const rows = needed.map((it) => eventRow(run, run.position(it.event), it.text));
  return [
    make(
      "small",
      `A future repeats the run up to an event, and continues with other random numbers, at most until ${(horizon / 1e9).toFixed(1)} s. A redrawn plan has other faults, and its script ends.`,
    ),
    curves.map(({ name, summary, jump }) => [
      make("p", make("i", `With the ${name}: `), summary),
      jump && eventRow(run, run.position(jump.after.event), jump.text),
      jump?.source && make("small", `handled at ${jump.source}`),
    ]),
    make("h2", `${needed.length} of ${counterfactuals.length} single changes prevent it`),
    rows.splice(0, 5),
    rows.length > 0 && make("details", make("summary", "Earlier ones"), rows),
  ];
}

/** What an event has changed, as texts. */
function differences(run, e) {
  const lanes = new Set(run.shape(e).changes.map((change) => change.lane));
  return [...lanes].flatMap((lane) => {
    const compare = (name, read) => {
      const [before, after] = [read(e - 1) ?? "–", read(e) ?? "–"];
      return before === after ? [] : `${lane.name} ${name}: ${before} → ${after}`;
    };
    const fields = [...lane.fields.keys()].map((name) =>
      compare(name, (at) => run.field(lane, name, at)?.value),
    );
    const logs = (run.knowsDisks ? ["memory", "disk"] : ["memory"]).map((copy) => [
      compare(`last entry (${copy})`, (at) => logEnd(lane[copy].at(at))),
      compare(`snapshot (${copy})`, (at) => `#${lane[copy].at(at)?.base ?? 0}`),
    ]);
    return present([fields, logs]);
  });
}

function showEvent(run, e, past, isShown) {
  const { source, outcome, marks, kind } = run.shape(e);
  const related = (name, at) =>
    at >= 0 && make("p", `${name}: `, link(run, at, "", run.sentence(at)));
  const facts = present([`e${run.number(e)}`, run.seconds(e), outcome, source]).join(" · ");
  const changes = differences(run, e).slice(0, MAX_FIELDS).join("; ");
  fill(
    "current",
    make("p", make("b", run.sentence(e)), " ", make("small", facts)),
    related(run.shape(e).begins && run.link[e] < 0 ? "After" : "Cause", run.cause(e)),
    related(kind === "send" ? "Arrival" : "Effect", run.effect[e]),
    changes && make("p", `Changes: ${changes}`),
    marks.map((mark) => make("p", make("small", `⚑ ${mark}`))),
  );
  const near = [e];
  for (let at = e - 1; at >= 0 && near.length < 15; at--) if (isShown(at)) near.unshift(at);
  for (let at = e + 1; at < run.count && near.length < 22; at++) if (isShown(at)) near.push(at);
  const rows = near.map((at) =>
    eventRow(run, at, [make("small", run.seconds(at)), run.sentence(at)]),
  );
  near.forEach(
    (at, nth) => past && at > past[run.shape(at).lane] && rows[nth].classList.add("dim"),
  );
  fill("events", make("h2", "Events around the cursor"), rows);
  for (const row of document.querySelectorAll(".row"))
    row.ariaCurrent = row.hash === hashOf(run, e);
}

/** The state of all servers. The logs show the entry that the event names, moved by `shift`. */
function stateTable(run, e, title, shift, scrollLogs) {
  const servers = run.lanes.filter((lane) => lane.name && !lane.client);
  if (!servers.some((lane) => lane.fields.size || lane.memory.events.length)) return null;
  const columns = COLUMNS.filter((name) => servers.some((lane) => lane.fields.has(name)));
  const { hasLogs } = run;
  const own = run.lanes[run.shape(e).lane];
  const text = (e === run.violation?.event ? run.violation.detail : "") + run.text(e);
  const cells = clamp(Math.floor((find("state").clientWidth - 490) / 36), 8, 40);
  const button = (label, ariaLabel, by) =>
    Object.assign(make("button", label), { ariaLabel, onclick: () => scrollLogs(by) });
  // The group that failed comes first.
  const failed = servers.filter(
    (lane) => run.violation && lane === run.lanes[run.shape(run.violation.event).lane],
  );
  const groups = [...new Set([...failed, ...servers].map((lane) => lane.group))].map((group) => {
    const members = servers.filter((lane) => lane.group === group);
    const logs = members.map((lane) => lane.memory.at(e) ?? lane.disk.at(e) ?? EMPTY_LOG);
    const focus = group === own.group && Number(text.match(/#(\d+)/)?.[1]);
    const end = Math.max(...logs.map((log) => lastEntry(log).index));
    const ownLog = logs[members.indexOf(own)];
    const middle = focus || (ownLog ? lastEntry(ownLog).index : end);
    const last = Math.max(cells, Math.max(cells, Math.min(end, middle + (cells >> 1))) + shift);
    const indexes = Array.from({ length: cells }, (_, at) => last - cells + 1 + at);
    const reference = leadingLog(run, e, members, logs);
    const number = (index) =>
      make(
        `span.cell${index === focus ? ".focus" : ""}`,
        (last < 10000 || index % 2 === 0) && `${index}`,
      );
    const heads = hasLogs
      ? [
          run.hasSnapshots ? "snapshot" : "",
          ["last ", button("‹", "Earlier entries", -cells), button("›", "Later entries", cells)],
          make("div.log", indexes.map(number)),
        ]
      : [""];
    const rows = members.map((lane, at) => {
      const log = hasLogs && logCells(run, lane, e, logs[at], reference, indexes);
      return serverRows(run, lane, e, columns, log);
    });
    return [
      make(
        "tr",
        [group, ...columns, ...heads].map((head) => make("th", head)),
      ),
      rows,
    ];
  });
  const samples = {
    entry: "durable entry of term 2",
    "entry.volatile": "not durable",
    "entry.committed": "committed",
    "entry.applied": "applied",
    "entry.conflict": "conflicts with the leader's log",
  };
  if (!run.knowsDisks) {
    samples.entry = "entry of term 2";
    delete samples["entry.volatile"];
  }
  const legend = Object.entries(samples).map(([kind, name]) => [
    make(`span.cell.${kind}`, "T2"),
    ` ${name}\u2003`,
  ]);
  return [
    make(
      "h2",
      `State after e${run.number(e)}${title}`,
      make("small", "Why? Click a value to see the event that wrote it."),
    ),
    make("table", groups),
    hasLogs && make("p", make("small", legend)),
  ];
}

/** A selector for the log entries in the column of a cell. */
const columnOf = (cell) => `a.cell:nth-child(${[...cell.parentNode.children].indexOf(cell) + 1})`;

/** Focuses the log entry that the selected event names, or else what comes closest to it. */
function focusState() {
  const first = (selector) => find("state").querySelector(selector);
  const named = first(".focus") && `.own ${columnOf(first(".focus"))}`;
  present([named, ".own a.cell", "a.cell", ".own a", "a"]).map(first).find(Boolean)?.focus();
}

/** Moves the focus from a log entry to the one above or below it. */
function focusNeighbour(cell, direction) {
  const cells = [...find("state").querySelectorAll(columnOf(cell))];
  cells[cells.indexOf(cell) + direction]?.focus();
}

/** The log of the latest leader or, without a leader, the most up-to-date log (§5.4.1). */
function leadingLog(run, e, members, logs) {
  const ranks = members.map((lane, at) => {
    const leads = run.field(lane, "role", e)?.value === "leader" ? run.amount(lane, "term", e) : 0;
    return { ...lastEntry(logs[at]), leads, log: logs[at] };
  });
  return ranks.sort((a, b) => b.leads - a.leads || b.term - a.term || b.index - a.index)[0].log;
}

function serverRows(run, lane, e, columns, log) {
  const mark = ({ by }) => (by === e ? ".changed" : "");
  const cell = (name) => {
    const field = run.field(lane, name, e) ?? (name === "role" && run.field(lane, "status", e));
    const style = ["leader", "down"].includes(field?.value) ? `.${field.value}` : "";
    return make("td", field && why(run, field.by, mark(field) + style, field.value));
  };
  const isNews = ({ name, value }) =>
    !columns.includes(name) && !(name === "boot" && value === "1");
  const fields = run.fields(lane, e).filter(isNews);
  const recent = fields.toSorted((a, b) => b.by - a.by).slice(0, MAX_FIELDS);
  const item = (it) => why(run, it.by, mark(it), make("small", `${it.name} `), it.value);
  const older = fields.filter((it) => !recent.includes(it));
  const rest =
    older.length > 0 && make("details", make("summary", `${older.length} older`), older.map(item));
  const more = make("td.more", fields.filter((it) => recent.includes(it)).map(item), rest);
  more.colSpan = log ? columns.length + 3 : 1;
  const row = make(
    lane === run.lanes[run.shape(e).lane] ? "tr.server.own" : "tr.server",
    make("th", `${lane.name} ${lane.alias ?? ""}`),
    columns.map(cell),
    log || more,
  );
  return [row, log && make("tr", make("td"), more)];
}

function logCells(run, lane, e, log, leading, indexes) {
  const [commit, applied] = ["commit", "applied"].map((name) => run.amount(lane, name, e));
  const [own, disk, reference] = [log, lane.disk.at(e) ?? EMPTY_LOG, leading].map((it) => {
    const near = { base: it.base, top: entryUpTo(it, indexes.at(-1)) };
    return (index) => [entryUpTo(near, index)].find((entry) => entry?.index === index);
  });
  const cell = (index) => {
    if (index <= log.base) return why(run, log.baseBy, ".cell.snapshot", "s");
    const entry = own(index);
    if (!entry) return make("span.cell");
    const classes = present([
      ".cell.entry",
      run.knowsDisks &&
        disk(index)?.term !== entry.term &&
        index > (lane.disk.at(e)?.base ?? 0) &&
        ".volatile",
      index <= commit && ".committed",
      index <= applied && ".applied",
      (reference(index) ?? entry).term !== entry.term && ".conflict",
    ]);
    const element = why(run, entry.by, classes.join(""), `T${entry.term}`);
    element.style.setProperty("--term", `var(--${termColour(entry.term)})`);
    return element;
  };
  const snapshot = log.base > 0 && why(run, log.baseBy, "", `#${log.base}`);
  const end = lastEntry(log).index > 0 && logEnd(log);
  return [snapshot, end, make("div.log", indexes.map(cell))].map((it) => make("td", it));
}
