// The frame of the page: navigation, the state of the connection, the token, and the current view.
//
// A view is a function `(name, signal)` that is called when the user opens it; `signal` aborts when the user leaves.
// It returns the function that describes its content, at each redraw.

import { elsewhere, token, warnings } from "./api.js";
import { cluster } from "./cluster.js";
import { datacenterChooser, followDatacenters } from "./datacenter.js";
import { h, onRedraw, patch, redraw } from "./dom.js";
import { connection, followCluster } from "./feed.js";
import { clock, number } from "./format.js";
import { followCoordinates } from "./network.js";
import { findProblems, followAgentProblems } from "./problems.js";
import { currentRoute } from "./routes.js";
import { searchBox } from "./search.js";
import { aclsView } from "./views/acls.js";
import { eventsView } from "./views/events.js";
import { keysView } from "./views/keys.js";
import { locksView } from "./views/locks.js";
import { nodeView, nodesView } from "./views/nodes.js";
import { overviewView } from "./views/overview.js";
import { serviceView, servicesView } from "./views/services.js";
import { verdictText } from "./views/verdict.js";
import { button, dotted, empty, failure, field, nodeLink } from "./widgets.js";

const TABS = [
  { title: "Overview", path: "overview", all: overviewView },
  { title: "Services", path: "services", all: servicesView, one: serviceView },
  { title: "Nodes", path: "nodes", all: nodesView, one: nodeView },
  { title: "Events", path: "events", all: eventsView },
  { title: "Keys", path: "kv", all: keysView, atHome: true },
  { title: "Locks", path: "locks", alias: "sessions", all: locksView, atHome: true },
  { title: "ACLs", path: "acls", all: aclsView, atHome: true, needsAcls: true },
].filter((tab) => !(tab.atHome && elsewhere));

let current = null;

function openView() {
  const { view, name } = currentRoute();
  const tab = TABS.find((it) => it.path === view || it.alias === view) ?? TABS[0];
  const key = `${view}/${name}`;
  // Only a filter has changed.
  if (current?.key === key) {
    return false;
  }
  current?.closed.abort();
  const closed = new AbortController();
  current = { key, tab, name, closed, content: ((name && tab.one) || tab.all)(name, closed.signal) };
  return true;
}

const focusHeading = () => document.querySelector("h1")?.focus({ preventScroll: true });

function signInOrOut() {
  if (token.get() !== null) {
    return button("Sign out", token.forget);
  }
  const isUseful = connection.rights !== null || token.wouldHelp;
  return isUseful && button("Sign in", offerToken, { class: "primary" });
}

function topBar(wrong) {
  const tab = (it) =>
    (!it.needsAcls || connection.rights !== null || it === current.tab) &&
    h(
      "a",
      { href: `#/${it.path}`, "aria-current": it === current.tab && "page" },
      it.title,
      it === TABS[0] && wrong > 0 && [" ", h("b", number(wrong))],
    );
  return h(
    "header.top",
    h(
      "div",
      button("Skip to content", focusHeading, { class: "skip" }),
      h("a.brand", { href: "#/overview" }, "Tidings"),
      datacenterChooser(),
      h("nav", { "aria-label": "Main" }, TABS.map(tab)),
      cluster.agent && searchBox(),
      signInOrOut(),
    ),
  );
}

function tokenForm() {
  const onsubmit = (event) => {
    event.preventDefault();
    token.set(event.target.elements.token.value.trim());
  };
  const input = h("input", {
    name: "token",
    type: "password",
    autocomplete: "off",
    required: true,
    mounted: (it) => it.focus(),
  });
  const refusal = `The agent ${token.refusedBy ? `“${token.refusedBy}” ` : ""}rejected that token.`;
  const cancel = () => {
    token.isOffered = false;
  };
  return h(
    "form.card.token",
    { onsubmit },
    h("h2", token.isRequired() ? "This agent requires a token" : "Sign in with a token"),
    h(
      "p.soft",
      "Enter the secret of an ACL token, or the value of ",
      h("code.word", "-http-token"),
      ". The token is stored only in this browser tab and sent only to this agent.",
    ),
    token.isRequired() && token.get() !== null && failure(refusal),
    field("Token", input),
    h("button.primary", "Continue"),
    !token.isRequired() && button("Cancel", cancel),
  );
}

function outage() {
  const shown = connection.updated ? ` Showing data from ${clock(connection.updated)}.` : "";
  return h(
    "p.outage",
    { role: "alert" },
    h("b", `Not up to date: ${connection.error.message}.`),
    `${shown} Retrying…`,
  );
}

function offerToken() {
  token.isOffered = true;
  redraw();
  scrollTo(0, 0);
}

/** Without it an empty list would look like an empty cluster. */
function hidden() {
  return h(
    "p.outage.hidden-by-rules",
    { role: "status" },
    h("b", "Some data is hidden: "),
    token.get() === null ? "you are not signed in. Use “Sign in” in the top bar." : `${[...warnings].join("; ")}.`,
  );
}

function footer() {
  const { Name, Datacenter, Version, Commit } = cluster.agent;
  return h(
    "footer",
    dotted(
      [elsewhere ? "As seen by gateway " : "Served by ", nodeLink(Name)],
      h("span.word", `datacenter ${Datacenter}`),
      h("span.word", Commit ? `Tidings ${Version} (${Commit})` : `Tidings ${Version}`),
    ),
  );
}

function setTitle(wrong) {
  const isUnknown = connection.error || token.isRequired() || (!wrong && cluster.hidden.node === "all");
  const prefix = isUnknown ? "(?) " : wrong ? `(${wrong}) ` : "";
  const place = current.name || (current.tab !== TABS[0] && current.tab.title);
  const title = prefix + [place, cluster.agent?.Datacenter, "Tidings"].filter(Boolean).join(" · ");
  const [icon, file] = [document.getElementById("icon"), prefix ? "bad.svg" : "good.svg"];
  if (document.title !== title) {
    document.title = title;
  }
  if (icon.getAttribute("href") !== file) {
    icon.setAttribute("href", file);
  }
}

let ticking;

function draw() {
  const problems = findProblems();
  setTitle(problems.wrong.length);
  if (document.hidden) {
    return;
  }
  // Durations and timelines move on without any change.
  clearTimeout(ticking);
  ticking = setTimeout(redraw, 1000);
  const isLoading = !cluster.agent && !connection.error && !token.isRequired();
  patch(
    document.getElementById("page"),
    topBar(problems.wrong.length),
    connection.error && outage(),
    !connection.error && warnings.size > 0 && hidden(),
    (token.isRequired() || token.isOffered) && tokenForm(),
    h(
      "main",
      { key: current.key, class: (connection.error || token.isRequired()) && "stale" },
      isLoading && empty("Loading…"),
      cluster.agent && current.content(problems),
    ),
    cluster.agent && footer(),
    h("p.unseen", { role: "status" }, cluster.agent && verdictText(problems.wrong.length)),
  );
}

addEventListener("hashchange", () => {
  const isNew = openView();
  draw();
  if (isNew) {
    scrollTo(0, 0);
    focusHeading();
  }
});
document.addEventListener("visibilitychange", redraw);

onRedraw(draw);
openView();
redraw();
followCluster();
followCoordinates();
followDatacenters();
followAgentProblems();
