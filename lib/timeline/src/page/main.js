// Joins the parts: the cursor, the visible range, keys, mouse and links.

/** The keys that act like a click on a control. */
const KEYS = {
  " ": "play",
  c: "cause",
  "-": "out",
  "+": "in",
  "=": "in",
  0: "whole",
  p: "cone",
  a: "all",
  l: "skip",
  s: "svg",
  t: "theme",
  "?": "help",
};

class Viewer {
  view = { left: -Infinity, span: 50 };
  /** The events from which the reader went to a cause. */
  trail = [];

  constructor(data) {
    Object.assign(this, data);
    const [run, second] = this.runs;
    if (second) {
      // Equal events get equal places, even if their times differ.
      const last = Math.min(this.difference ?? Infinity, run.count - 1, second.count - 1);
      const offset = run.x[last] - second.x[last];
      second.x = second.x.map((x, e) => (e <= last ? run.x[e] : x + offset));
      second.story = [];
    }
    this.diagrams = this.runs.map((it) => new Diagram(it));
    for (const diagram of this.diagrams) {
      diagram.canvas = Object.assign(make("canvas"), {
        role: "img",
        ariaLabel: "Space-time diagram",
      });
      const { title, violation } = diagram.run;
      if (second)
        find("diagrams").append(make("h2", title, violation && `: violates ${violation.check}`));
      find("diagrams").append(diagram.canvas);
      this.watchMouse(diagram);
    }
    find("cone").checked = Boolean(run.violation);
    this.view.span = Math.min(50, wholeOf(run).span + 3);
    this.watchControls();
    this.followLink();
    this.setTheme(matchMedia("(prefers-color-scheme: dark)").matches);
  }

  followLink() {
    const options = new URLSearchParams(location.hash.slice(1));
    const run = this.runs[options.get("run") - 1] ?? this.runs[0];
    const wanted = options.get("e");
    const event = run.position(Number(wanted?.match(/^e?(\d+)$/)?.[1]));
    const exists = event >= 0 && event < run.count;
    // A check of the final phase fails long after the events that matter.
    const key = run.violation ? run.story.findLast((e) => run.shape(e).lane) : run.story[0];
    const usual =
      this.difference ?? (this.noReturn && run.position(this.noReturn)) ?? key ?? run.count - 1;
    this.select(exists ? event : usual, run);
    // Without a link to an event, the reader starts at the verdict.
    this.mustReveal = exists;
    if (exists || wanted === null) return;
    const [first, last, shown] = [0, run.count - 1, this.cursor].map((e) => `e${run.number(e)}`);
    fill("notice", `There is no event ${wanted}, only ${first} to ${last}. This is ${shown}.`);
    find("notice").scrollIntoView({ block: "nearest" });
  }

  /** Moves the cursor, and scrolls to it. */
  select(event, run = this.run) {
    if (event === undefined) return;
    const [cursor, { view }] = [clamp(event, 0, run.count - 1), this];
    Object.assign(this, { run, cursor, shift: 0, past: find("cone").checked && run.past(cursor) });
    const place = (run.x[cursor] - view.left) / view.span;
    const isNearEnd = !this.runs[1] && run.count - cursor < 9;
    if (place < 0.03 || place > 0.95)
      view.left = Math.max(-3, run.x[cursor] - view.span * (isNearEnd ? 0.88 : 0.6));
    // Browsers limit how often a page may change its address.
    clearTimeout(this.linking);
    this.linking = setTimeout(() => history.replaceState(null, "", hashOf(run, cursor)), 200);
    fill("notice");
    showEvent(run, cursor, this.past, (e) => this.isShown(e));
    showInspect(this.commands, run, cursor);
    showInside(this.inspected, run, cursor);
    this.showState();
    this.mustReveal ||= !this.playing;
    this.redraw();
  }

  /** Scrolls down if the cursor is below the window. Never up, as the reader may watch a panel. */
  reveal() {
    const diagram = this.diagrams[this.runs.indexOf(this.run)];
    const y = diagram.canvas.getBoundingClientRect().top + diagram.spot(this.cursor)[1];
    if (y < innerHeight - 10) return;
    const hidden = find("current").getBoundingClientRect().bottom - innerHeight;
    // The width of the window decides which of the two can scroll.
    for (const it of [window, document.querySelector("main")])
      it.scrollBy(0, Math.min(Math.ceil(hidden), y - innerHeight / 4));
  }

  /** In the other run: the same event up to the first difference, and then the same time. */
  cursorIn(run) {
    const isShared = run === this.run || this.cursor <= (this.difference ?? Infinity);
    return clamp(
      isShared ? this.cursor : lastAtMost(run.time, this.run.time[this.cursor]),
      0,
      run.count - 1,
    );
  }

  isShown(e) {
    return find("all").checked || !this.run.shape(e).isMinor;
  }

  showState() {
    const scrollLogs = (cells) => {
      this.shift += cells;
      this.showState();
    };
    const table = (run) =>
      stateTable(
        run,
        this.cursorIn(run),
        this.runs[1] ? ` of ${run.title}` : "",
        this.shift,
        scrollLogs,
      );
    fill("state", this.runs.map(table));
  }

  scene({ run }) {
    const rules = [];
    if (this.difference !== null)
      rules.push([Math.min(this.difference, run.count - 1), "first difference"]);
    if (this.noReturn) rules.push([run.position(this.noReturn), "point of no return"]);
    return {
      view: this.view,
      cursor: this.cursorIn(run),
      past: run === this.run && this.past,
      rules,
    };
  }

  redraw() {
    this.frame ||= requestAnimationFrame(() => this.draw());
  }

  draw() {
    this.frame = 0;
    const end = Math.max(...this.runs.map((run) => run.x[run.count - 1]));
    this.view.left = clamp(this.view.left, -0.9 * this.view.span, end - 0.1 * this.view.span);
    this.overview = drawOverview(
      find("overview"),
      this.run,
      this.view,
      this.explanation?.curves ?? [],
    );
    for (const it of this.diagrams) it.draw(new CanvasPen(it.canvas, it.height), 0, this.scene(it));
    if (this.mustReveal) this.reveal();
    this.mustReveal = false;
  }

  drawAll() {
    // In a low window, the lanes leave room for the logs of five servers.
    for (const it of this.diagrams) it.fit(Math.min(innerHeight - 580, this.runs[1] ? 230 : 330));
    const height = drawLegend(new CanvasPen(find("legend"), 1), 0, this.diagrams);
    drawLegend(new CanvasPen(find("legend"), height), 0, this.diagrams);
    this.showState();
    this.draw();
  }

  setTheme(isDark) {
    this.isDark = document.documentElement.classList.toggle("dark", isDark);
    const style = getComputedStyle(document.documentElement);
    const names = "paper panel ink muted line accent bad good late twice changed t0 t1 t2 t3 t4 t5";
    for (const name of names.split(" ")) colours[name] = style.getPropertyValue(`--${name}`);
    colours.black = "#000";
    this.drawAll();
  }

  /** The visible part, as the text of an SVG file. */
  toSvg() {
    const pen = new SvgPen(find("overview").clientWidth);
    pen.box(0, 0, "100%", "100%", "paper");
    let top = 0;
    for (const diagram of this.diagrams) {
      pen.text(0, top + 10, diagram.run.title, "ink");
      diagram.draw(pen, top + 22, this.scene(diagram));
      top += diagram.height + 22;
    }
    return pen.finish(top + drawLegend(pen, top, this.diagrams));
  }

  zoom(factor, around = this.run.x[this.cursor]) {
    const { left, span } = this.view;
    const centre = around < left || around > left + span ? left + span / 2 : around;
    const wanted = clamp(
      span * factor,
      8,
      Math.max(60, ...this.runs.map((run) => wholeOf(run).span)),
    );
    this.look({ left: centre - ((centre - left) * wanted) / span, span: wanted });
  }

  look(view) {
    this.view = { ...this.view, ...view };
    this.redraw();
  }

  /** Goes to the next event in a direction. Returns false if there is none. */
  step(direction, staysOnLane) {
    const { run, cursor } = this;
    for (let e = cursor + direction; e >= 0 && e < run.count; e += direction) {
      if (this.isShown(e) && (!staysOnLane || run.shape(e).lane === run.shape(cursor).lane)) {
        this.select(e);
        return true;
      }
    }
    return false;
  }

  /** Goes to the next of these events, and starts over at the end. Returns its position. */
  cycle(events, direction, run = this.run) {
    const next =
      direction > 0 ? lastAtMost(events, this.cursor) + 1 : lastAtMost(events, this.cursor - 1);
    const at = (next + events.length) % events.length;
    this.select(events[at], run);
    return at;
  }

  search(direction) {
    const [{ run }, query] = [this, find("search").value];
    if (run.query !== query) [run.query, run.found] = [query, run.search(query)];
    const { length } = run.found;
    fill(
      "matches",
      length ? `${this.cycle(run.found, direction) + 1} of ${length}` : query && "no match",
    );
  }

  play() {
    if (!this.playing && !this.step(1)) this.select(0);
    const tick = () => this.step(1) || this.play();
    this.playing = this.playing ? clearInterval(this.playing) : setInterval(tick, 350);
    fill("play", this.playing ? "Pause" : "Play");
  }

  goToCause() {
    const cause = this.run.cause(this.cursor);
    if (cause < 0) return;
    this.trail.push([this.cursor, this.run]);
    this.select(cause);
  }

  saveSvg() {
    const href = URL.createObjectURL(new Blob([this.toSvg()], { type: "image/svg+xml" }));
    Object.assign(make("a"), { href, download: `e${this.run.number(this.cursor)}.svg` }).click();
    URL.revokeObjectURL(href);
  }

  watchControls() {
    const clicks = {
      back: () => this.step(-1),
      forward: () => this.step(1),
      play: () => this.play(),
      cause: () => this.goToCause(),
      out: () => this.zoom(2),
      in: () => this.zoom(0.5),
      whole: () => this.look(wholeOf(this.run)),
      cone: () => this.select(this.cursor),
      all: () => this.select(this.cursor),
      skip: focusState,
      svg: () => this.saveSvg(),
      theme: () => this.setTheme(!this.isDark),
      help: () => find("keys").showModal(),
    };
    for (const id in clicks) find(id).addEventListener("click", clicks[id]);
    find("overview").onpointerdown = find("overview").onpointermove = ({
      buttons,
      offsetX,
      offsetY,
    }) => {
      const badge = this.overview.badges.find(
        ({ x, y }) => Math.hypot(x - offsetX, y - offsetY) < 10,
      );
      if (buttons) this.select(badge?.e ?? this.overview.eventAt(offsetX));
    };
    addEventListener("keydown", (event) => this.onKey(event));
    addEventListener("hashchange", () => this.followLink());
    // A link to the current address causes no `hashchange`.
    addEventListener(
      "click",
      ({ target }) => target.closest("a")?.hash === location.hash && this.followLink(),
    );
    find("story").addEventListener(
      "click",
      ({ target }) => target.closest("a") && find("diagrams").scrollIntoView({ block: "nearest" }),
    );
    addEventListener("resize", () => this.drawAll());
    addEventListener("beforeprint", () => {
      const { isDark } = this;
      this.setTheme(false);
      addEventListener("afterprint", () => this.setTheme(isDark), { once: true });
    });
  }

  onKey(event) {
    const { key, shiftKey, target } = event;
    const [{ run }, [first]] = [this, this.runs];
    const isShortcut = (event.ctrlKey || event.metaKey || event.altKey) && !"[]".includes(key);
    if (
      isShortcut ||
      find("keys").open ||
      (key === " " && target.matches("button, input, summary"))
    )
      return;
    const inSearch = { Enter: () => this.search(shiftKey ? -1 : 1), Escape: () => target.blur() };
    const inLog = {
      ArrowUp: () => focusNeighbour(target, -1),
      ArrowDown: () => focusNeighbour(target, 1),
    };
    const actions = {
      ...(target.matches("a.cell") && inLog),
      ArrowLeft: () => this.step(-1, shiftKey),
      ArrowRight: () => this.step(1, shiftKey),
      Home: () => this.select(0),
      End: () => this.select(run.count - 1),
      Backspace: () => this.select(...(this.trail.pop() ?? [])),
      v: () => this.select(first.violation?.event, first),
      "[": () => this.cycle(first.story, -1, first),
      "]": () => this.cycle(first.story, 1, first),
      m: () => this.cycle(run.flags, 1),
      M: () => this.cycle(run.flags, -1),
      n: () => this.search(1),
      N: () => this.search(-1),
      "/": () => find("search").select(),
    };
    const click = KEYS[key] && (() => find(KEYS[key]).click());
    const action = target.id === "search" ? inSearch[key] : (actions[key] ?? click);
    if (action) event.preventDefault();
    action?.();
  }

  watchMouse(diagram) {
    const { canvas, run } = diagram;
    let drag = null;
    canvas.onpointerdown = ({ offsetX, shiftKey, pointerId, button }) => {
      if (button) return;
      drag = { x: offsetX, selects: shiftKey, left: this.view.left };
      canvas.setPointerCapture(pointerId);
    };
    canvas.onpointermove = ({ offsetX, offsetY }) => {
      if (!drag) canvas.title = run.sentence(diagram.eventNear(offsetX, offsetY));
      else if (!drag.selects)
        this.look({ left: drag.left + (drag.x - offsetX) / diagram.axis.scale });
      else {
        this.draw();
        diagram.pen.box(drag.x, 0, offsetX - drag.x, diagram.height, "accent", 0.2);
      }
    };
    canvas.onpointerup = ({ offsetX, offsetY }) => {
      const [{ axis }, width] = [diagram, Math.abs(offsetX - drag?.x)];
      if (width < 4) this.select(diagram.eventNear(offsetX, offsetY), run);
      else if (drag?.selects)
        this.look({
          left: axis.place(Math.min(offsetX, drag.x)),
          span: Math.max(8, width / axis.scale),
        });
    };
    canvas.onlostpointercapture = () => (drag = null);
    canvas.onwheel = (event) => {
      const { deltaX, deltaY, ctrlKey, shiftKey, offsetX } = event;
      if (!ctrlKey && !shiftKey && Math.abs(deltaY) > Math.abs(deltaX)) return;
      event.preventDefault();
      if (ctrlKey) this.zoom(Math.exp(clamp(deltaY, -40, 40) / 100), diagram.axis.place(offsetX));
      else this.look({ left: this.view.left + (deltaX || deltaY) / diagram.axis.scale });
    };
  }
}

decodePage(find("data").textContent)
  .then((data) => {
    showStory(data);
    if (data.runs.every((run) => run.count)) window.viewer = new Viewer(data);
    performance.mark("interactive");
  })
  .catch((error) => {
    fill("detail", `This file is corrupt, or the browser is too old: ${error}`);
    throw error;
  });
