//! The page of a run in a browser, opened from a file.

use crate::browser::Browser;
use crate::sandbox::{Sandbox, args, wait_until};
use history::escaped;
use labrpc::{Members, NodeId};
use serde_json::{Value, json};
use sim::oracle::LogView;
use sim::runner::{Record, StateSample, run_plan};
use sim::scenario::Origin;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use timeline::page::RunPage;
use timeline::protocol::vote_text;
use timeline::{Causality, EventKind, Timeline};

fn open(browser: &Browser, sandbox: &Sandbox, file: &str) {
    browser.open("about:blank");
    browser.open(&format!("file://{}/{file}", sandbox.root.display()));
    browser.wait_for("window.viewer");
}

fn value(browser: &Browser, expression: &str) -> Value {
    browser.run(&format!("return {expression};"), &[])
}

/// For each pair of an event number and a lane: the fields and both logs.
const STATES: &str = "
    const { run } = viewer;
    const terms = (log) => {
      const list = [];
      for (let it = log.top; it?.index > log.base; it = it.below) list.unshift([it.index, it.term]);
      return `${log.base} ${list.join(' ')}`;
    };
    return JSON.parse(arguments[0]).map(([number, id]) => {
      const [e, lane] = [run.position(number), run.lanes[id]];
      const fields = Object.fromEntries(run.fields(lane, e).map((it) => [it.name, it.value]));
      const logs = { memory: lane.memory.at(e) && terms(lane.memory.at(e)), durable: terms(lane.disk.at(e) ?? EMPTY_LOG) };
      return { applied: '#0', 'durable term': 'T0', 'durable vote': 'none', ...fields, ...logs };
    });";

/// The fields that the page must show for a sample. `None`: it must not have the field.
fn expected(node: NodeId, sample: &StateSample) -> BTreeMap<String, Option<String>> {
    let (server, configuration) = match sample {
        StateSample::Raft(server, configuration) => (server, configuration),
        StateSample::Ring(state) => {
            let keys = state.keys.iter().map(|(key, it)| {
                let hint = if it.homes.contains(&node) { "" } else { " (hint)" };
                (
                    format!("key {}", escaped(key)),
                    Some(sim::oracle::ring::describe(&it.values) + hint),
                )
            });
            return keys.collect();
        }
    };
    let terms = |log: &LogView| {
        let entries = log.iter().map(|(index, it)| format!("{},{}", index.0, it.term.0));
        format!("{} {}", log.base.0, Vec::from_iter(entries).join(" "))
    };
    let learners = configuration.members.minus(configuration.voters).iter().collect();
    let members = Members::new(configuration.voters.iter().collect(), learners).to_string();
    let (memory, disk) = (server.memory.as_ref(), &server.durable);
    let fields = [
        ("role", memory.map(|it| format!("{:?}", it.role).to_lowercase().replace("pre", "pre-"))),
        ("term", memory.map(|it| it.term.to_string())),
        ("vote", memory.map(|it| vote_text(it.vote))),
        ("commit", memory.map(|it| it.commit.to_string())),
        ("memory", memory.map(|it| terms(&it.log))),
        ("members", memory.and(Some(members)).filter(|it| !it.is_empty())),
        ("applied", Some(if server.up { server.applied.to_string() } else { "#0".into() })),
        ("durable", Some(terms(&disk.log))),
        ("durable term", Some(disk.term.to_string())),
        ("durable vote", Some(vote_text(disk.vote))),
    ];
    let peers =
        memory.filter(|it| it.role == labrpc::Role::Leader).into_iter().flat_map(|it| &it.progress);
    let peers = peers.map(|(peer, (matched, next))| {
        (format!("peer {peer}"), Some(format!("match {matched}, next {next}")))
    });
    fields.into_iter().map(|(name, value)| (name.into(), value)).chain(peers).collect()
}

/// The script has its own code for sentences, causes and causal pasts.
fn compare_causality(browser: &Browser, run: &Timeline, events: &[usize]) {
    let script = "const { run } = viewer; const events = JSON.parse(arguments[0]);
        find('cone').checked = true;
        return events.map((e) => {
          viewer.select(e);
          const earlier = Array.from({ length: Math.min(e, 40) }, (_, n) => e - n - 1);
          return [run.sentence(e), run.cause(e), earlier.filter((it) => it <= viewer.past[run.shape(it).lane])];
        });";
    let (shown, causality) =
        (browser.run(script, &[&json!(events).to_string()]), Causality::of(run));
    for (nth, &event) in events.iter().enumerate() {
        let (past, cause) =
            (causality.past(event), causality.cause(event).map_or(-1, |it| it as i64));
        let earlier = Vec::from_iter((0..event).rev().take(40).filter(|it| past.contains(*it)));
        assert_eq!(shown[nth], json!([run.sentence(event), cause, earlier]), "{}", run.title);
    }
}

#[test]
fn at_1000_random_events_of_20_runs_the_page_has_the_state_that_the_oracle_saw() {
    let sandbox = Sandbox::new("page-states");
    let Some(browser) = Browser::start() else { return };
    let mut compared = 0;
    for (suite, seed) in
        shardlab::suites::all().iter().flat_map(|it| (1..=4).map(move |seed| (it, seed)))
    {
        let swarm = suite.scenarios.iter().find(|it| it.origin == Origin::Swarm).unwrap();
        let plan = suite.plan(swarm, seed, None);
        // The runs differ in length, and each needs enough samples.
        let length = run_plan(&suite.system, &plan, Record::Nothing).events;
        let record = Record::WithSamples(1 + length / if suite.name == "ring" { 300 } else { 80 });
        let report = run_plan(&suite.system, &plan, record);
        let (run, samples) = (report.timeline(), &report.recording.as_ref().unwrap().samples);
        fs::write(sandbox.root.join("run.html"), RunPage::of(&run).to_html()).unwrap();
        open(&browser, &sandbox, "run.html");
        let counts = "[viewer.run.count, viewer.run.shapes.reduce((n, it) => n + (it.kind === 'receive' && it.count), 0)]";
        assert_eq!(value(&browser, counts), json!([report.events, report.messages]));

        let places = Vec::from_iter(samples.iter().map(|(event, node, _)| (event, node)));
        let states = browser.run(STATES, &[&json!(places).to_string()]);
        for (nth, (event, node, sample)) in samples.iter().enumerate() {
            let (shown, expected) = (states[nth].as_object().unwrap(), expected(*node, sample));
            for name in expected.keys().chain(shown.keys().filter(|name| name.starts_with("key ")))
            {
                let wanted = expected.get(name).and_then(Option::as_deref);
                assert_eq!(
                    states[nth][name].as_str(),
                    wanted,
                    "{}: {name} of {node} at e{event}",
                    run.title
                );
            }
        }
        let events = BTreeSet::from_iter(samples.iter().filter_map(|it| run.position(it.0)));
        assert!(events.len() >= 20, "{}", run.title);
        compared += events.len();
        compare_causality(&browser, &run, &Vec::from_iter(events.into_iter().step_by(4)));
    }
    println!("compared {compared} events");
    assert!(compared >= 1_000, "{compared}");
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
#[cfg(feature = "zoo")]
fn a_reader_follows_causes_searches_and_uses_links() {
    const ENTER: char = '\u{e007}';
    const ESCAPE: char = '\u{e00c}';
    const BACKSPACE: &str = "\u{e003}";
    const LEFT: &str = "\u{e012}";
    let sandbox = Sandbox::new("page-controls");
    let Some(browser) = Browser::start() else { return };
    browser.resize(1_500, 950);
    sandbox.run_ok(&args("view backup --bug commit-unclamped"));
    open(&browser, &sandbox, "run.html");
    let shows =
        |text: &str| browser.wait_for(&format!("find('current').textContent.startsWith('{text}')"));
    shows("S4: commits up to #103");
    let code = value(&browser, "document.querySelector('#story pre').textContent");
    let line = code.as_str().unwrap().lines().find(|line| line.starts_with('>'));
    assert!(line.is_some_and(|line| line.contains("self.commit(")), "{code}");
    assert_eq!(value(&browser, "document.querySelector('.changed').textContent"), "#103");
    for (keys, text) in [
        ("cc", "S3 sends to S4"),
        (BACKSPACE, "S4 receives"),
        ("v", "S4: commits"),
        (LEFT, "S4: becomes follower"),
        (" ", "S4: commits"),
    ] {
        browser.press(keys);
        shows(text);
    }
    browser.wait_for("!viewer.playing && location.hash === `#e=${viewer.run.count}`");
    browser.run("document.querySelector('a.conflict.committed').click()", &[]);
    shows("S4: appends #54@T3");
    browser.press(&format!("/leader of term 15{ENTER}{ESCAPE}"));
    shows("S3: becomes LEADER of T15");
    assert_eq!(value(&browser, "viewer.run.search('S3 appends #5').length"), 1, "#54 is no match");
    let svg = value(&browser, "viewer.toSvg()");
    assert!(svg.as_str().unwrap().contains("becomes LEADER of T15</text>"));
    let state =
        "[viewer.cursor, viewer.view.span, viewer.isDark, !viewer.past, find('all').checked]";
    for key in "0+-tpam][".chars() {
        let before = value(&browser, state);
        browser.press(&key.to_string());
        assert_ne!(value(&browser, state), before, "the key {key} has no effect");
    }

    sandbox.run_ok(&args("view persist-1"));
    open(&browser, &sandbox, "run.html#e=71");
    assert_eq!(value(&browser, "viewer.cursor"), 70);
    browser.press(&format!("/S3 crash{ENTER}"));
    shows("S3: CRASH");
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
#[cfg(feature = "zoo")]
fn a_page_shows_a_second_run_an_explanation_or_a_history() {
    let sandbox = Sandbox::new("page-panels");
    let Some(browser) = Browser::start() else { return };
    let stale = "kv-read-at-a-deposed-leader --bug local-read";
    let history = concat!(env!("CARGO_MANIFEST_DIR"), "/../sim/tests/histories/stale-read.jsonl");
    fs::copy(history, sandbox.root.join("history")).unwrap();
    for (command, texts) in [
        (format!("view {stale} --against"), ["First difference", "contradict each other"]),
        (
            format!("explain {stale} --forks 500 --out run.html"),
            ["Point of no return", "With the plan redrawn"],
        ),
        (
            "check-history history --html run.html".into(),
            ["cut S1 from S2, S3", "contradict each other"],
        ),
    ] {
        sandbox.run(&args(&command));
        open(&browser, &sandbox, "run.html");
        let story = value(&browser, "find('story').textContent").to_string();
        assert!(texts.iter().all(|text| story.contains(text)), "{story}");
        assert_eq!(
            value(
                &browser,
                "document.querySelectorAll('#story a[href$=\"run=2\"]').length === viewer.runs.length - 1"
            ),
            true
        );
    }
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

/// In this run, S5 is cut off as the leader of T1, and does not learn that S2 has replaced it.
#[test]
#[cfg(feature = "zoo")]
fn a_laptop_shows_the_real_leader_the_faulty_line_and_the_logs_without_scrolling() {
    let sandbox = Sandbox::new("page-laptop");
    let Some(browser) = Browser::start() else { return };
    browser.resize(1_280, 800);
    sandbox.run_ok(&args("view backup --bug commit-unclamped"));
    open(&browser, &sandbox, "run.html");
    let painted = "const x = viewer.overview.pixel(lastAtMost(viewer.run.time, 3e6));
        const [r, g, b] = find('overview').getContext('2d').getImageData(x, 15, 1, 1).data;
        const colour = `#${((r << 16) | (g << 8) | b).toString(16).padStart(6, '0')}`;
        return Object.keys(colours).find((name) => colours[name] === colour);";
    assert_eq!(browser.run(painted, &[]), "t3", "after three seconds, S2 leads in T3");
    let fits = "const code = document.querySelector('#story pre');
        const logs = [...document.querySelectorAll('a.conflict')];
        const bottom = Math.max(...logs.map((it) => it.getBoundingClientRect().bottom));
        return [code.scrollWidth <= code.clientWidth, logs.length > 0 && bottom <= innerHeight];";
    assert_eq!(browser.run(fits, &[]), json!([true, true]));
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
#[cfg(feature = "zoo")]
fn a_narrow_window_scrolls_to_the_selected_event() {
    let sandbox = Sandbox::new("page-narrow");
    let Some(browser) = Browser::start() else { return };
    browser.resize(800, 600);
    sandbox.run_ok(&args("view backup --bug commit-unclamped"));
    let y =
        "find('diagrams').getBoundingClientRect().y + viewer.diagrams[0].spot(viewer.cursor)[1]";
    for (file, keys) in [("run.html#e=3668", ""), ("run.html", "c"), ("run.html", "]")] {
        open(&browser, &sandbox, file);
        if !keys.is_empty() {
            assert_eq!(value(&browser, "scrollY"), 0, "the reader starts at the verdict");
            browser.press(keys);
        }
        browser.wait_for(&format!("{y} > 0 && {y} < innerHeight"));
    }
    browser.run("find('search').value = 'S5 leader'; scrollTo(0, 0);", &[]);
    browser.press("n");
    browser.wait_for(&format!("{y} > 0 && {y} < innerHeight"));
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
#[cfg(feature = "zoo")]
fn the_keyboard_reaches_the_logs_at_once_and_keeps_its_focus() {
    const TAB: char = '\u{e004}';
    const ENTER: &str = "\u{e007}";
    const UP: &str = "\u{e013}";
    let sandbox = Sandbox::new("page-focus");
    let Some(browser) = Browser::start() else { return };
    browser.resize(1_280, 800);
    sandbox.run_ok(&args("view backup --bug commit-unclamped"));
    open(&browser, &sandbox, "run.html");
    let focuses =
        |text: &str| browser.wait_for(&format!("document.activeElement.title.includes('{text}')"));
    browser.press(&format!("{TAB}{ENTER}"));
    focuses("S4: appends #54@T3");
    browser.press(UP);
    focuses("S3: appends #54@T15");
    browser.press(ENTER);
    browser.wait_for("find('current').textContent.startsWith('S3: appends #54@T15')");
    focuses("S3: appends #54@T15");

    let first = "document.querySelector('#state .cell').textContent";
    browser.run("document.querySelector('#state button').focus()", &[]);
    for _ in 0..2 {
        let before = value(&browser, first);
        browser.press(ENTER);
        assert_ne!(value(&browser, first), before, "each press shows earlier entries");
    }
    browser.press("vl");
    focuses("S4: appends #54@T3");
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
#[cfg(feature = "zoo")]
fn a_search_knows_common_words_and_a_wrong_link_is_reported() {
    let sandbox = Sandbox::new("page-words");
    let Some(browser) = Browser::start() else { return };
    sandbox.run_ok(&args("view swarm --seed 31 --bug duplicate-vote-counted"));
    open(&browser, &sandbox, "run.html#e=1");
    assert_eq!(value(&browser, "find('notice').textContent"), "");
    let search = "return viewer.run.search(arguments[0]).map((e) => viewer.run.text(e)).join()";
    for (query, wanted, unwanted) in [
        ("partition", "cut the links", "CRASH"),
        ("Elections", "becomes LEADER", "appends"),
        ("reboot", "BOOT no. 2", "BOOT no. 1,"),
    ] {
        let found = browser.run(search, &[query]).to_string();
        assert!(found.contains(wanted) && !found.contains(unwanted), "{query}: {found}");
    }
    for number in ["999999", "0", "x"] {
        open(&browser, &sandbox, &format!("run.html#e={number}"));
        let notice = value(&browser, "find('notice').textContent").to_string();
        assert!(notice.contains(&format!("no event {number}, only e1 to")), "{notice}");
    }
    browser.press("c");
    assert_eq!(value(&browser, "find('notice').textContent"), "");
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
#[cfg(feature = "zoo")]
fn a_page_shows_inspections_and_the_command_that_inspects_the_selected_event() {
    let sandbox = Sandbox::new("page-inspect");
    let Some(browser) = Browser::start() else { return };
    let view = "view kv-read-at-a-deposed-leader --bug local-read --at e100 --at e200 --against";
    sandbox.run_ok(&args(view));
    open(&browser, &sandbox, "run.html");
    let found =
        "viewer.runs.forEach((run, at) => (run.inspection = at ? [] : JSON.parse(arguments[0])));
        showStory(viewer);
        return [...find('found').querySelectorAll('h2, pre')].map((it) => it.textContent);";
    let lines = "S1: <b>send</b> at raft.go:160\nS2: lock at raft.go:12";
    let sections = json!([["Blocked", lines]]).to_string();
    assert_eq!(browser.run(found, &[&sections]), json!(["Blocked", lines]));
    assert_eq!(browser.run(found, &["[]"]), json!([]));

    let inside = "viewer.select(Number(arguments[0]));
        return [...find('inside').querySelectorAll('summary, pre, a')].map((it) => it.textContent);";
    let text = |position| browser.run(inside, &[position]).to_string();
    assert!(text("99").contains("\"S1, state\",") && text("99").contains("started at src/rsm/"));
    assert_ne!(text("99"), text("199"));
    // The third event is that of the failure.
    let links = text("100");
    assert!(links.matches("Inside the nodes").count() == 3 && !links.contains("state"), "{links}");

    let commands = "viewer.commands = [['Inspect', 'shardlab debug x']];
        showStory(viewer);
        return [[4, 0], [9, 0], [9, 1]].map(([e, run]) => {
          viewer.select(e, viewer.runs[run]);
          return find('story').querySelector('code')?.textContent ?? null;
        });";
    assert_eq!(
        browser.run(commands, &[]),
        json!(["shardlab debug x --at e5", "shardlab debug x --at e10", null])
    );
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
fn hostile_text_stays_text() {
    let sandbox = Sandbox::new("page-hostile");
    let Some(browser) = Browser::start() else { return };
    let bad = "</title></script><img src=x onerror=alert(1)>&lt;\"' 007 12345678901234567890 é";
    let violation =
        json!({ "check": bad, "detail": bad, "property": bad, "lesson": bad, "event": bad });
    let header = json!({ "format": timeline::lines::FORMAT, "title": bad, "violation": violation });
    let changes = [bad, "role", "status", "__proto__"]
        .map(|field| json!({ "op": "set", "field": field, "value": bad }));
    let event = json!({ "id": bad, "time": 1, "node": bad, "text": bad, "source": bad, "marks": [bad], "changes": changes });
    let odd = json!({ "time": 0, "node": "n", "text": "\u{1}", "changes": [{ "op": "set", "field": "status", "value": "constructor" }] });
    fs::write(sandbox.root.join("events.jsonl"), format!("{header}\n{event}\n{odd}")).unwrap();
    sandbox.run_ok(&args("view events.jsonl"));
    open(&browser, &sandbox, "run.html");
    let found = "[find('detail').textContent, viewer.run.text(1), document.title, document.images.length, viewer.toSvg().includes('<img')]";
    assert_eq!(
        value(&browser, found),
        json!([bad, bad, format!("{bad} violated: {bad}"), 0, false])
    );
    assert_eq!(browser.errors(), Vec::<Value>::new());
    let markup = "try { document.body.innerHTML = '<b>'; } catch (error) { return error.name; }";
    assert_eq!(browser.run(markup, &[]), "TypeError", "the policy forbids markup from text");
}

/// With `--nocapture`, prints the figures of docs/internals/speed.md. Only the size is
/// checked, because the times depend on the machine.
#[test]
fn a_page_holds_a_million_events() {
    let sandbox = Sandbox::new("page-million");
    let Some(browser) = Browser::start() else { return };
    let client = json!({ "talks_to": "all", "ops": vec![json!({ "write": { "after": "5ms", "size": 16 } }); 5_000] });
    let round = json!([{ "sleep": "2s" }, { "do": { "crash": { "who": "leader" } } }, { "sleep": "1s" }, { "do": { "restart": "all" } }]);
    let plan = json!({
        "format": 1, "suite": "raft", "scenario": "million", "seed": 1, "schedule": 1, "servers": 5,
        "net": { "drop": 10_000, "duplicate": 10_000 }, "clients": vec![client; 4],
        "script": [{ "repeat": { "times": 17, "steps": round } }],
    });
    fs::write(sandbox.root.join("plan.json"), plan.to_string()).unwrap();
    sandbox.run_ok(&args("view plan.json"));
    browser.resize(1_500, 950);
    open(&browser, &sandbox, "run.html#e=900000");
    let (size, events) = (sandbox.read("run.html").len(), value(&browser, "viewer.run.count"));
    let ready =
        value(&browser, "Math.round(performance.getEntriesByName('interactive')[0].startTime)");
    println!("{events} events, {size} bytes, interactive after {ready} ms");
    assert!(events.as_u64() >= Some(1_000_000) && size <= 8_000_000);
    let scroll =
        "const span = Number(arguments[0]); const start = await new Promise(requestAnimationFrame);
        let frames = 0, now = start;
        for (; now < start + 1000; frames++) {
          viewer.look({ span, left: 400000 - span / 2 + (frames * span) / 200 });
          now = await new Promise(requestAnimationFrame);
        }
        return Math.round((1000 * frames) / (now - start));";
    for span in ["60", "200", "600", "20000", "800000"] {
        println!("about {span} events in sight: {} frames a second", browser.run(scroll, &[span]));
    }
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
fn the_files_of_real_nodes_merge_into_one_run_across_a_restart() {
    let mut sandbox = Sandbox::new("page-real");
    let up = sandbox.start_cluster(&args("cluster up --groups 1 --dir data"), "up");
    sandbox.stop(up, "-INT");
    let start = |sandbox: &mut Sandbox, name: &str| {
        sandbox.spawn(
            &args(&format!(
                "node start --config data/cluster.toml --name {name} --events {name}.jsonl"
            )),
            name,
        )
    };
    let names = ["g1-1", "g1-2", "g1-3", "m1", "m2", "m3"];
    let mut nodes = names.map(|name| start(&mut sandbox, name));
    let put = |sandbox: &Sandbox| {
        wait_until("g1-1 records an entry", || {
            sandbox.run(&args("kv put key secret --dir data")).status.success().then_some(())?;
            sandbox.read("g1-1.jsonl").rsplit("BOOT").next()?.contains("appends").then_some(())
        })
    };
    put(&sandbox);
    sandbox.stop(nodes[0], "-KILL");
    nodes[0] = start(&mut sandbox, "g1-1");
    wait_until("g1-1 starts", || {
        (sandbox.read("g1-1.jsonl").matches("BOOT").count() == 2).then_some(())
    });
    put(&sandbox);
    nodes.into_iter().for_each(|node| _ = sandbox.stop(node, "-TERM"));

    let files = names.map(|name| (name.to_string(), sandbox.read(&format!("{name}.jsonl"))));
    assert!(files.iter().all(|(_, text)| !text.contains("secret")));
    let (run, _) = timeline::lines::read(&files).unwrap();
    // The killed node may not have written its last messages.
    let is_complete = |peer: &str| run.lanes[2..].iter().any(|lane| *lane.name == *peer);
    let arrivals = run
        .events
        .iter()
        .filter(|it| it.kind == EventKind::Receive && it.peer.as_deref().is_some_and(is_complete));
    assert!(arrivals.clone().count() > 10);
    for arrival in arrivals {
        let send = &run.events[arrival.cause.expect("each message was sent")];
        assert_eq!(
            (&send.text, &send.peer),
            (&arrival.text, &Some(run.lanes[arrival.lane].name.clone()))
        );
    }
    sandbox.run_script("shardlab view *.jsonl");
    let Some(browser) = Browser::start() else { return };
    open(&browser, &sandbox, "run.html");
    assert_eq!(value(&browser, "viewer.run.count"), run.events.len());
    assert_eq!(browser.errors(), Vec::<Value>::new());
}
