// Keeps the dashboard connected to a node of the cluster, and sends the actions of administrators.
"use strict";

/** Without an event for this long, the connection is lost. In milliseconds, like all durations. */
const EVENT_TIMEOUT = 5_000;
const RETRY_INTERVAL = 1_000;
/** After this time without a connection, the page looks for another node. */
const SWITCH_AFTER = 3_000;

/** The token of an admin, or null. It stays in this tab. */
let token = sessionStorage.getItem("token");

// --- the connection

const pause = (duration) => new Promise((resolve) => setTimeout(resolve, duration));
const authorization = () => (token ? { Authorization: `Bearer ${token}` } : {});

/** Shows the overviews of this node until the connection ends. Always throws. */
async function follow(onEvent) {
  // `EventSource` cannot send a token, and does not notice a connection that is silent.
  const silence = new AbortController();
  let timer = setTimeout(() => silence.abort(), EVENT_TIMEOUT);
  try {
    const options = { headers: authorization(), signal: silence.signal, cache: "no-store" };
    const response = await fetch("/v1/events", options);
    if (!response.ok) {
      throw Object.assign(new Error(await problem(response)), { status: response.status });
    }
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let received = ""; ; ) {
      const { done, value } = await reader.read();
      if (done) throw new Error("the node has closed the connection");
      const events = (received + value).split("\n\n");
      received = events.pop();
      const latest = events.findLast((event) => event.startsWith("data: "));
      if (!latest) continue;
      clearTimeout(timer);
      timer = setTimeout(() => silence.abort(), EVENT_TIMEOUT);
      onEvent(JSON.parse(latest.slice("data: ".length)));
    }
  } finally {
    clearTimeout(timer);
  }
}

async function stayConnected() {
  let lastEvent = Date.now();
  for (;;) {
    try {
      await follow((overview) => {
        lastEvent = Date.now();
        document.body.classList.remove("lost");
        document.body.classList.add("live");
        setText(find("#connection"), `Live from ${overview.from}`);
        show(overview);
      });
    } catch (error) {
      showLoss(error, lastEvent);
      if (error.status === 401 || error.status === 403) await askForToken();
      else if (Date.now() - lastEvent > SWITCH_AFTER) await switchNode();
    }
    await pause(RETRY_INTERVAL);
  }
}

function showLoss(error, lastEvent) {
  document.body.classList.remove("live");
  document.body.classList.add("lost");
  const node = current?.from ?? "the node";
  const time = new Date(lastEvent).toLocaleTimeString([], { hour12: false });
  setText(find("#connection"), "Not connected, trying again");
  const reason = error.status
    ? `${node} refuses the connection: ${error.message}.`
    : `The connection to ${node} is lost.`;
  const age = current ? ` This page shows the cluster as it was at ${time}.` : "";
  showHealth("unknown", reason + age);
}

/** Opens the dashboard of another node, if one replies. */
async function switchNode() {
  const nodes = (current?.groups ?? []).flatMap((group) => group.nodes);
  const others = nodes.map((node) => node.http).filter((url) => url && url !== location.origin);
  const probe = async (url) => {
    // The content of the reply stays hidden from this page. That there is one suffices.
    await fetch(`${url}/healthz`, { mode: "no-cors", signal: AbortSignal.timeout(RETRY_INTERVAL) });
    return url;
  };
  const url = await Promise.any(others.map(probe)).catch(() => null);
  // The token stays behind: a browser keeps it for one origin, and a URL is no place for it.
  if (url) location.replace(`${url}/#lost${isAdmin ? "&unlocked" : ""}`);
}

async function problem(response) {
  const body = await response.text();
  try {
    return JSON.parse(body).detail;
  } catch {
    return body || response.statusText;
  }
}

// --- controls

// Every action needs a confirmation, because a single arrow key can change a closed menu.
const ACTIONS = {
  kill: ["Kill", "It stops at once, as in a crash. Acknowledged writes survive."],
  stop: ["Stop", "It transfers its leadership first, and stays down until you restart it."],
  restart: ["Restart", "It stops if it is running, and starts again with its data."],
  replace: ["Replace", "A new server permanently replaces it. Its name cannot be used again."],
  join: ["Join", "It takes over shards from the other groups."],
  leave: ["Leave", "The other groups take over its shards. Keep its nodes until they have."],
};

function createMenu(menu, name, actions, target) {
  menu.setAttribute("aria-label", `Actions for ${name}`);
  menu.append(new Option("⋯", ""));
  actions.forEach((action) => menu.append(new Option(ACTIONS[action][0], action)));
  menu.hidden = !isAdmin;
  menu.addEventListener("change", async () => {
    const action = menu.value;
    menu.value = "";
    const [verb, consequence] = ACTIONS[action];
    const question = `${verb} ${name}?`;
    const text = consequence + majorityLoss(action, target.node);
    if (await isConfirmed(question, text, verb)) await act({ action, ...target });
  });
}

/** Warns if a group cannot lose this node. */
function majorityLoss(action, name) {
  const group = current.groups.find(({ nodes }) => nodes.some((node) => node.name === name));
  if (!group || action === "replace" || action === "restart") return "";
  const others = group.nodes.filter((node) => node.log && node.name !== name).length;
  const isMajority = 2 * others > group.nodes.length;
  return isMajority ? "" : ` Without it, ${group.role} has no majority and stops working.`;
}

async function act(control) {
  announce("Working");
  // The message stays until the reply, which may wait for shards.
  clearTimeout(messageTimer);
  try {
    const headers = { ...authorization(), "Content-Type": "application/json" };
    const body = JSON.stringify(control);
    const response = await fetch("/v1/control", { method: "POST", headers, body });
    const failure = response.status === 504 ? "Not finished" : "Failed";
    announce(response.ok ? await response.text() : `${failure}: ${await problem(response)}`);
  } catch {
    announce("The node did not reply. The action may still take effect.");
  }
}

let messageTimer;
function announce(message) {
  const element = find("#message");
  element.hidden = false;
  setText(element, message);
  clearTimeout(messageTimer);
  messageTimer = setTimeout(() => (element.hidden = true), 8_000);
}

/** Opens a dialog. Resolves to false if the user cancels it, and else when `submit` succeeds. */
function ask(dialog, submit) {
  return new Promise((resolve) => {
    find(".cancel", dialog).onclick = () => dialog.close();
    dialog.onclose = () => resolve(false);
    find("form", dialog).onsubmit = async (event) => {
      event.preventDefault();
      if (await submit()) {
        resolve(true);
        dialog.close();
      }
    };
    if (!dialog.open) dialog.showModal();
  });
}

function isConfirmed(title, consequence, verb) {
  setText(find("#confirm-title"), title);
  setText(find("#confirm-text"), consequence);
  setText(find("#confirm-yes"), verb);
  return ask(find("#confirm"), async () => true);
}

function askForToken() {
  setText(find("#token-error"), "");
  const field = find("#token");
  const isUnlocked = ask(find("#token-dialog"), async () => {
    const entered = field.value.trim();
    // A browser refuses to send other characters in a header.
    const isPlain = /^[!-~]+$/.test(entered);
    if (isPlain) token = entered;
    const error = isPlain ? await checkToken() : "A token has only ASCII characters, and no spaces.";
    setText(find("#token-error"), error);
    return error === "";
  });
  return isUnlocked.finally(() => (field.value = ""));
}

/** Finds out whether the token gives access to the controls. Returns an error or nothing. */
async function checkToken() {
  const response = await fetch("/v1/control", { headers: authorization() }).catch(() => null);
  isAdmin = response?.ok ?? false;
  document.querySelectorAll(".admin").forEach((control) => (control.hidden = !isAdmin));
  if (current) showSelectedShard();
  setText(find("#unlock"), isAdmin ? "Lock controls" : "Unlock controls");
  if (isAdmin) {
    sessionStorage.setItem("token", token);
    return "";
  }
  token = null;
  sessionStorage.removeItem("token");
  return response ? await problem(response) : "The node does not reply.";
}

// --- start

const THEMES = ["system", "light", "dark"];

function showTheme() {
  const theme = localStorage.getItem("theme") ?? "system";
  document.documentElement.dataset.theme = theme;
  const button = find("#theme");
  if (button) setText(button, `Theme: ${theme}`);
  return theme;
}

/** A link cannot send the token. So with a token, this page asks for the address of the timeline. */
async function openTimeline(event) {
  if (!token) return;
  event.preventDefault();
  // Browsers open a tab only during the click.
  const tab = window.open();
  const options = { method: "HEAD", headers: { ...authorization(), Accept: "text/html" } };
  const reply = await fetch(event.target.href, options).catch(() => null);
  if (reply?.ok) return tab.location.replace(reply.url);
  tab.close();
  announce("The node could not make the page of the last minute. Try again.");
}

/** Tells the reader why the page now comes from another node. */
function explainSwitch() {
  const options = new URLSearchParams(location.hash.slice(1));
  if (!options.has("lost")) return;
  history.replaceState(null, "", location.pathname);
  addEvent("The previous node stopped replying, so this page has moved to another one");
  if (options.has("unlocked") && !token) {
    announce("The controls are locked, because this page has moved to another node.");
    addEvent("The controls are locked again");
  }
}

showTheme();
document.addEventListener("DOMContentLoaded", () => {
  showTheme();
  find("#theme").addEventListener("click", () => {
    localStorage.setItem("theme", THEMES[(THEMES.indexOf(showTheme()) + 1) % THEMES.length]);
    showTheme();
  });
  find("#unlock").addEventListener("click", () => {
    if (isAdmin) token = null;
    return isAdmin ? checkToken() : askForToken();
  });
  find("#timeline").addEventListener("click", openTimeline);
  find("#lanes").addEventListener("keydown", moveFocus);
  find("#all-shards").addEventListener("toggle", () => current && showShardTable());
  const move = find("#move");
  move.addEventListener("change", async () => {
    const [shard, group] = [selectedShard, Number(move.value)];
    move.value = "";
    const question = `Move shard ${shard} to group ${group}?`;
    const text = "Requests for its keys wait until it has arrived.";
    if (await isConfirmed(question, text, "Move")) await act({ action: "move", shard, group });
  });
  explainSwitch();
  if (token) checkToken();
  stayConnected();
});
