//! Tests the dashboard's data and controls on real nodes, using curl, a browser and `cluster top`.

use crate::browser::Browser;
use crate::http::{HttpCluster, has_curl};
use crate::sandbox::{Sandbox, args, wait_until};
use serde_json::Value;
use std::path::Path;

/// Returns the overview that a node sends next. On a busy machine, none may arrive in time.
fn overview(cluster: &HttpCluster, node: u16) -> Option<Value> {
    let (_, events) = cluster.curl(node, "/v1/events", &["-N", "--max-time", "3"]);
    let latest = events.lines().filter_map(|line| line.strip_prefix("data: ")).next_back()?;
    // curl may have stopped in the middle of an event.
    serde_json::from_str(latest).ok()
}

#[test]
fn every_node_shows_the_cluster_and_admins_control_it() {
    if !has_curl() {
        return;
    }
    let cluster = HttpCluster::with_groups("dashboard", 2);
    let (status, page) = cluster.curl(1, "/", &["-i"]);
    assert!(
        status == 200 && page.contains("content-security-policy: default-src 'none'"),
        "{page}"
    );
    for file in ["style.css", "script.js", "live.js", "icon.svg"] {
        cluster.check(9, &format!("/dashboard/{file}"), &[], 200, "");
    }
    let found = wait_until("the cluster is healthy", || {
        overview(&cluster, 4).filter(|found| found["health"] == "good")
    });
    assert_eq!((&found["from"], found["groups"].as_array().unwrap().len()), (&"g1-1".into(), 3));

    wait_until("the requests at another node appear", || {
        cluster.curl(2, "/v1/kv/hot", &[]);
        (overview(&cluster, 5)?["keys"][0]["key"].as_str()?.contains("hot")).then_some(())
    });

    cluster.check(1, "/v1/control", &[], 403, "{\"title\":\"Forbidden\"");
    let token = cluster.sandbox.read("data/http-token");
    let token = format!("Authorization: Bearer {token}");
    let admin = ["-H", &token, "-H", "Content-Type: application/json"];
    cluster.check(1, "/v1/control", &admin, 204, "");
    let act = |node: u16, action: &str, status: u16, reply: &str| {
        let options = [&admin[..], &["-d", action]].concat();
        cluster.check(node, "/v1/control", &options, status, reply);
    };
    act(1, r#"{"action":"kill","node":"g1-1"}"#, 200, "g1-1 was killed");
    act(1, r#"{"action":"kill","node":"g1-1"}"#, 409, "{\"title\":\"Conflict\"");
    let text = "g1-1 does not reply.";
    wait_until("the dashboard warns", || {
        let warnings = overview(&cluster, 9)?["warnings"].take();
        warnings.as_array()?.iter().any(|warning| warning["text"] == text).then_some(())
    });
    act(2, r#"{"action":"restart","node":"g1-1"}"#, 200, "g1-1 is running");
    act(3, r#"{"action":"leave","group":1}"#, 200, "group 1 has left");
    act(4, r#"{"action":"leave","group":2}"#, 409, "{\"title\":\"Conflict\"");
    // As with `cluster join`, a majority of the group must reply first.
    let servers = ["g1-1", "g1-2"];
    let change = |action: &str, node: &str, reply: &str| {
        let action = format!(r#"{{"action":"{action}","node":"{node}"}}"#);
        act(1, &action, 200, &format!("{node} {reply}"));
    };
    servers.iter().for_each(|node| change("kill", node, "was killed"));
    act(6, r#"{"action":"join","group":1}"#, 503, "{\"title\":\"Service Unavailable\"");
    servers.iter().for_each(|node| change("restart", node, "is running"));
    act(5, r#"{"action":"join","group":1}"#, 200, "group 1 has joined");
    act(6, r#"{"action":"move","shard":0,"group":1}"#, 200, "shard 0 is assigned to group 1");
    wait_until("shard 0 has moved", || {
        let shard = overview(&cluster, 7)?["shards"][0].take();
        (shard["group"] == 1 && shard["state"] == "served").then_some(())
    });
    change("stop", "g2-1", "is stopping");
    act(1, r#"{"action":"replace","node":"g1-3"}"#, 200, "");
    assert!(!cluster.sandbox.run_ok(&args("cluster members 1 --dir data")).contains("g1-3"));
}

#[test]
fn without_a_terminal_top_prints_the_current_values() {
    let mut sandbox = Sandbox::new("top");
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    let found = sandbox.run_ok(&args("cluster top --json --dir data"));
    let found: Value = serde_json::from_str(&found).unwrap();
    let names: Vec<&Value> = found["groups"]
        .as_array()
        .unwrap()
        .iter()
        .map(|group| &group["nodes"][0]["name"])
        .collect();
    assert_eq!(names, ["m1", "g1-1"]);
    let table = sandbox.run_ok(&args("cluster top --dir data"));
    let node = table.lines().find(|line| line.starts_with("g1-1 ")).expect("there is a row");
    assert!(node.contains("group 1") && node.contains("leader"), "{table}");
}

/// Kills a node, restarts it and moves a shard, as an administrator does in a browser. Writes
/// pictures of the page to `target/tmp`. After you change the page, copy `dashboard-light.png` and
/// `dashboard-dark.png` to `docs/images` for the manual.
#[test]
fn an_admin_kills_a_node_restarts_it_and_moves_a_shard_in_a_browser() {
    let Some(browser) = Browser::start() else { return };
    let cluster = HttpCluster::with_groups("dashboard-browser", 2);
    browser.resize(1_280, 1_400);
    browser.open(&format!("http://127.0.0.1:{}/", cluster.port + 1));
    let is_healthy = "document.querySelector('#summary').textContent === \
                      'The controller and both groups have leaders. Every replica is up to date.'";
    browser.wait_for(is_healthy);

    let unlock = "document.querySelector('#unlock').click();
                  document.querySelector('#token').value = arguments[0];
                  document.querySelector('#token-dialog form').requestSubmit();";
    browser.run(unlock, &["пароль"]);
    browser.wait_for("document.querySelector('#token-error').textContent.includes('ASCII')");
    browser.run(unlock, &[&cluster.sandbox.read("data/http-token")]);
    browser.wait_for("document.querySelector('#token').value === ''");
    browser.wait_for("document.querySelector('#unlock').textContent === 'Lock controls'");
    let choose = |menu: &str, value: &str| {
        let script = "const menu = document.querySelector(arguments[0]);
                      menu.value = arguments[1];
                      menu.dispatchEvent(new Event('change'));";
        browser.run(script, &[menu, value]);
        browser.wait_for("document.querySelector('#confirm').open");
        browser.run("document.querySelector('#confirm-yes').click();", &[]);
    };
    let condition = |expected: &str| {
        let shown = "document.querySelector('[data-key=g1-1] [data-field=condition]').textContent";
        browser.wait_for(&format!("{shown} === '{expected}'"));
    };
    choose("[data-key=g1-1] select", "kill");
    condition("no reply");
    choose("[data-key=g1-1] select", "restart");
    condition("ok");

    let shard = "document.querySelector('.tiles > [data-key=\"0\"]')";
    let lane = browser.run(&format!("return {shard}.closest('.lane').dataset.key;"), &[]);
    let other = if lane == "1" { "2" } else { "1" };
    browser.run(&format!("{shard}.firstElementChild.click();"), &[]);
    let offered = "return [...document.querySelector('#move').options].map((it) => it.value);";
    assert_eq!(browser.run(offered, &[]), serde_json::json!(["", other]));
    choose("#move", other);
    let state = format!("{shard}.firstElementChild.matches('.served')");
    browser.wait_for(&format!("{shard}.closest('.lane').dataset.key === '{other}' && {state}"));
    browser.wait_for(is_healthy);

    for theme in ["light", "dark"] {
        // Each click selects the next theme.
        let is_selected = format!("document.documentElement.dataset.theme === '{theme}'");
        browser.wait_for(&format!("{is_selected} || document.querySelector('#theme').click()"));
        let name = format!("dashboard-{theme}.png");
        browser.save_picture(&Path::new(env!("CARGO_TARGET_TMPDIR")).join(name));
    }
    browser.resize(390, 844);
    browser.wait_for("document.documentElement.scrollWidth <= 390");

    // The script of the page opens the tab, because it has the token.
    let follow = "window.open = () => window; document.querySelector('#timeline').click();";
    browser.run(follow, &[]);
    browser
        .wait_for("window.viewer?.run.lanes.filter((lane) => lane.fields.has('role')).length > 1");
    browser.wait_for("viewer.run.lanes.some((lane) => lane.name === 'g1-2')");
    let contents = "return [location.pathname, viewer.run.count, viewer.run.time[0]];";
    let before = browser.run(contents, &[]);
    browser.open(&format!("http://127.0.0.1:{}{}", cluster.port + 1, before[0].as_str().unwrap()));
    browser.wait_for("window.viewer");
    assert_eq!(browser.run(contents, &[]), before, "a reload shows the same events");
    assert_eq!(browser.errors(), Vec::<Value>::new());
}

#[test]
fn a_page_says_why_it_has_moved_to_another_node() {
    let Some(browser) = Browser::start() else { return };
    let cluster = HttpCluster::small("dashboard-switch", 1);
    browser.open(&format!("http://127.0.0.1:{}/", cluster.port + 1));
    browser.wait_for("document.querySelector('#connection').textContent === 'Live from m1'");
    cluster.sandbox.run_ok(&args("cluster kill m1 --dir data"));
    browser.wait_for("document.querySelector('#events')?.textContent.includes('has moved')");
    browser.wait_for("document.querySelector('#connection').textContent === 'Live from g1-1'");
}
