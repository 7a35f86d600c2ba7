// What is wrong, worst first; one green line if nothing is.

import { cluster, serviceNamed } from "../cluster.js";
import { h } from "../dom.js";
import { connection } from "../feed.js";
import { count, duration, listed, number, shareOf } from "../format.js";
import { accusers } from "../journal.js";
import { UNSTEADY, isChecking } from "../problems.js";
import { href } from "../routes.js";
import { badge, button, hiddenText, lasting, link, nodeLink, serviceLink } from "../widgets.js";
import { doctorProblems, findingItem } from "./doctor.js";

/** Problems that are shown before the user expands the list, and then with each press. */
const [FIRST_PROBLEMS, MORE_PROBLEMS] = [6, 50];

export function verdictText(wrong) {
  if (!wrong && doctorProblems()) {
    return `Doctor found ${count(doctorProblems(), "problem")}`;
  }
  if (!wrong && cluster.hidden.node === "all") {
    return `The cluster's health is unknown. ${hiddenText("all", "nodes")}`;
  }
  if (!wrong && isChecking()) {
    return "Checking for problems";
  }
  // This is also set if nodes are hidden.
  if (!wrong && cluster.hidden.service) {
    return connection.error ? "No problems were visible to you at the last update" : "No problems are visible to you";
  }
  if (connection.error) {
    return `${wrong ? count(wrong, "problem") : "No problems"} at the last update`;
  }
  return `${wrong ? count(wrong, "problem") : "No problems"} found`;
}

const servicesOn = (node) => listed([...new Set(node.instances.map((it) => it.service))].map(serviceLink));

export function memberExplanation({ state, node, entries }) {
  const by = [...new Set(entries.flatMap((it) => it.By))];
  if (state === "unsteady") {
    return [
      `This node was wrongly suspected of failing ${count(entries.length, "time")}`,
      ` in the last ${duration(UNSTEADY.time)}`,
      by.length > 0 && [" (by ", accusers(by), ")"],
      ". Check its load and network connection.",
    ];
  }
  return [
    by.length ? ["Detected by ", accusers(by), ". "] : state === "failed" && "The node is not responding to probes. ",
    entries.some((it) => it.PortClosed) && "The host responded, but its gossip port was closed. ",
    state === "suspected" && "The node will be marked as failed unless it responds soon.",
    state === "failed" && node.instances.length > 0 && ["Services unavailable on this node: ", servicesOn(node), "."],
  ];
}

function checksExplanation({ node, instance, checks }) {
  const service = instance && serviceNamed(instance.service);
  const line = (check) =>
    h(
      "span.output",
      check.State === "maintenance"
        ? check.Notes
        : [
            `“${check.Name || check.id}”`,
            check.Output.trim() ? [": ", h("samp", check.Output.trim())] : " has no output.",
          ],
    );
  return [
    checks.slice(0, 2).map(line),
    checks.length > 2 && `${count(checks.length - 2, "more check")} failing. `,
    service
      ? `${shareOf(service.passing, service.instances.length, "instance")} passing.`
      : node.instances.length > 0 && ["Affected services: ", servicesOn(node), "."],
  ];
}

function item(problem) {
  if (problem.finding) {
    return findingItem(problem);
  }
  const { key, state, node, instance, since, checks } = problem;
  const subject = instance
    ? [link(href.service(instance.service), instance.service), " on ", nodeLink(node.name)]
    : nodeLink(node.name);
  return h(
    "li",
    { key },
    badge(state),
    h("span.subject", subject),
    lasting(since),
    h("p", checks ? checksExplanation(problem) : memberExplanation(problem)),
  );
}

/** Returns the function that describes the section. `action` stands beside its heading. */
export function verdictSection() {
  let limit = FIRST_PROBLEMS;
  let showsMaintenance = false;
  return ({ wrong, maintenance }, action) => {
    // Planned work comes first when it is requested, so that the limit does not hide it.
    const all = showsMaintenance ? [...maintenance, ...wrong] : wrong;
    const isSevere = wrong.some((it) => it.state === "failed" || it.state === "critical");
    const hasProblems = wrong.length > 0 || doctorProblems() > 0;
    const needsDoctor = !hasProblems && doctorProblems() === undefined && cluster.nodes.size > 1;
    const tone = isSevere ? "bad" : hasProblems ? "warn" : (cluster.hidden.service || isChecking()) && "limited";
    const toggle = button(
      `${number(maintenance.length)} in maintenance`,
      () => {
        showsMaintenance = !showsMaintenance;
      },
      { "aria-expanded": String(showsMaintenance) },
    );
    return h(
      "section.verdict",
      { key: "verdict", class: tone, "aria-label": "Problems" },
      h(
        "header",
        h("h1", { tabindex: -1 }, verdictText(wrong.length)),
        h("div", maintenance.length > 0 && toggle, action),
      ),
      needsDoctor &&
        h("p.soft.small", "Not checked: DNS, store access and certificates on other members. Doctor tests those."),
      all.length > 0 && h("ul", all.slice(0, limit).map(item)),
      all.length > limit &&
        button(`Show more (${number(all.length - limit)} left)`, () => {
          limit += MORE_PROBLEMS;
        }),
    );
  };
}
