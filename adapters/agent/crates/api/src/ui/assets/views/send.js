// Sends a user event and shows its receipts, or a query and its responses as they arrive.

import { operate, records } from "../api.js";
import { cluster } from "../cluster.js";
import { h, memo, redraw } from "../dom.js";
import { byName, count, milliseconds, shareOf } from "../format.js";
import { badge, card, failure, field, nodeLink, nodeLinks } from "../widgets.js";

/** How long receipts are collected. */
const RECEIPT_WAIT = "5s";
const NAMES_MAX = 12;

const input = (name, attributes) => h("input", { name, autocomplete: "off", spellcheck: "false", ...attributes });

/** A form that runs `send` with its values and an object to fill, which `show` describes. One runs at a time. */
function sender({ title, aside, verb, fields, send, show }) {
  let outcome = null;
  const onsubmit = async (event) => {
    event.preventDefault();
    if (outcome?.isRunning) {
      return;
    }
    outcome = { isRunning: true };
    await send(Object.fromEntries(new FormData(event.target)), outcome).catch((error) => {
      outcome.error = error;
    });
    outcome.isRunning = false;
    redraw();
  };
  return () =>
    card(
      "",
      title,
      aside,
      h(
        "form.send",
        { onsubmit },
        fields,
        h("button.primary", { "aria-disabled": outcome?.isRunning && "true" }, verb),
      ),
      h(
        "div.outcome",
        { role: "status" },
        outcome?.error ? failure(`Request failed: ${outcome.error.message}`) : outcome && show(outcome),
      ),
    );
}

/** A receipt report names only the members without the event. The others follow, if the numbers agree. */
function receivers({ have, lack, silent, cannot_say: serf }) {
  const without = new Set([...lack, ...silent, ...serf]);
  const live = [...cluster.nodes.values()].filter((it) => ["alive", "suspected"].includes(it.membership));
  const names = live.map((it) => it.name).filter((name) => !without.has(name));
  return names.length === have ? names.sort(byName) : [];
}

function receipts({ report, names }) {
  if (!report) {
    return h("p.soft", "Waiting for delivery receipts…");
  }
  const line = (text, some) => some.length > 0 && h("p.small", h("span.soft", text), nodeLinks(some, NAMES_MAX));
  return [
    h(
      "p",
      badge(
        report.have === report.members ? "passing" : "warning",
        `Received by ${shareOf(report.have, report.members, "member")}`,
      ),
    ),
    line("Received by: ", names),
    line("Not yet received by: ", report.lack),
    line("No response from: ", report.silent),
    line("Unconfirmed (Serf agents do not send receipts): ", report.cannot_say),
  ];
}

export const eventForm = (signal) =>
  sender({
    title: "Send an event",
    aside: "to all members",
    verb: "Send event",
    fields: [field("Name", input("name", { required: true })), field("Payload", input("payload"))],
    show: receipts,
    async send({ name, payload }, outcome) {
      const report = await (await operate("announce", { name, payload, wait: RECEIPT_WAIT }, signal)).json();
      Object.assign(outcome, { report, names: receivers(report) });
    },
  });

/** `role=web dc=a.*` as the API takes it. */
function tagFilters(text) {
  const pairs = text
    .split(/\s+/)
    .filter(Boolean)
    .map((it) => it.match(/^([^=]+)=(.*)$/)?.slice(1));
  if (pairs.includes(undefined)) {
    throw new Error("tag filters must have the form name=regex, such as role=web");
  }
  return Object.fromEntries(pairs);
}

function responses({ isRunning, isDone, acks = [], replies = [], missed }) {
  const reply = (it) =>
    h(
      "li",
      nodeLink(it.from),
      " ",
      h("span.soft.small", `after ${milliseconds(it.after)}`, it.payload_base64 && ", base64-encoded"),
      h("pre", it.payload ?? it.payload_base64),
    );
  const responders = new Set(replies.map((it) => it.from));
  const silent = acks.filter((name) => !responders.has(name)).sort(byName);
  const state = isRunning ? "Waiting" : isDone ? "Finished" : "Interrupted";
  return [
    h(
      "p",
      h("b", `${state}: `),
      `${count(acks.length, "member")} acknowledged, ${count(replies.length, "response")}`,
      missed > 0 && `, ${count(missed, "more ack or response was", "more acks or responses were")} dropped`,
    ),
    h(
      "ul.replies",
      replies.map((it) => memo(it.from, [it], () => reply(it))),
    ),
    silent.length > 0 &&
      h("p.small", h("span.soft", "Acknowledged but did not respond: "), nodeLinks(silent, NAMES_MAX)),
  ];
}

export const queryForm = (signal) =>
  sender({
    title: "Send a query",
    aside: "answered by event handlers",
    verb: "Send query",
    fields: [
      field("Name", input("name", { required: true })),
      field("Payload", input("payload")),
      field("Filter by tags", input("tags", { placeholder: "role=web" })),
      field("Timeout", input("timeout", { value: "5s", required: true })),
    ],
    show: responses,
    async send({ name, payload, tags, timeout }, outcome) {
      const start = performance.now();
      const response = await operate(
        "query",
        { name, payload, timeout, filter_tags: tagFilters(tags), request_ack: true },
        signal,
      );
      Object.assign(outcome, { acks: [], replies: [], missed: 0 });
      for await (const some of records(response)) {
        const ofType = (type) => some.filter((it) => it.type === type);
        outcome.acks.push(...ofType("ack").map((it) => it.from));
        outcome.replies.push(...ofType("response").map((it) => ({ ...it, after: performance.now() - start })));
        outcome.missed += ofType("missed").reduce((sum, it) => sum + it.count, 0);
        outcome.isDone = ofType("done").length > 0;
        redraw();
      }
    },
  });
