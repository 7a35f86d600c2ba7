// `tidings doctor`. It makes all members probe each other, so it runs only when the user presses its button.

import { get } from "../api.js";
import { cluster } from "../cluster.js";
import { h, redraw } from "../dom.js";
import { clock, count, listed, shareOf } from "../format.js";
import { now } from "../history.js";
import { badge, button, card, failure, nodeLink, word } from "../widgets.js";

/** The latest examination; it outlasts the view, so that the user can follow its links and return. */
let examination = null;

async function examine() {
  if (examination?.isRunning) {
    return;
  }
  examination = { isRunning: true };
  examination = await get("/v1/control/examine").then(
    (report) => ({ report, time: now() }),
    (error) => ({ error }),
  );
  redraw();
}

/**
 * The number of current problems in the open report, or `undefined` without one.
 * @returns {number | undefined}
 */
export const doctorProblems = () => examination?.report?.findings.filter((it) => !it.past).length;

/** A finding may name an address that is no member. */
const members = (names) =>
  listed(
    names.map((name) => (cluster.nodes.has(name) ? nodeLink(name) : word(name))),
    8,
  );

function finding({ trouble, members: names, seen, by, advice, past }) {
  return h(
    "li",
    badge(past ? "left" : "critical", past ? `${trouble} (resolved)` : trouble),
    h(
      "div",
      h("p", members(names), ": ", seen, by.length > 0 && h("span.soft", " Reported by ", members(by), ".")),
      h("p.advice", advice),
    ),
  );
}

/** A finding as an item of the problem list. */
export function findingItem({ key, state, finding: { trouble, members: names, seen, advice } }) {
  const [subject, ...kind] = trouble.split("-");
  return h(
    "li",
    { key },
    badge(state, subject),
    h("span.subject", kind.length > 0 && `${kind.join(" ")}: `, members(names)),
    h("p", seen, " ", advice),
  );
}

function report({ findings, more, members: all, witnesses, silent, mute, untried, unchecked }) {
  const gap = (names, why) => names.length > 0 && [" Incomplete results for ", members(names), `: ${why}.`];
  return [
    findings.length
      ? h("ul.findings", findings.map(finding))
      : h("p", badge("passing", "Doctor found no problems.")),
    h(
      "p.soft.small",
      more > 0 && `${count(more, "more finding")} not shown. `,
      `${shareOf(witnesses, all, "member")} responded.`,
      gap(silent, "timed out"),
      gap(mute, "diagnostics are not supported (for example, by Serf agents)"),
      gap(untried, "not probed during this doctor run"),
      unchecked.map((what) => ` Not checked: ${what}.`),
    ),
  ];
}

export function doctorButton() {
  const title = "Ask all members to probe each other over UDP and TCP and report any problems";
  return button(examination?.isRunning ? "Running…" : "Run doctor", examine, {
    title,
    "aria-disabled": examination?.isRunning && "true",
  });
}

export function doctorCard() {
  const aside = examination?.time && [
    `last run at ${clock(examination.time)} `,
    button("Close", () => {
      examination = null;
    }),
  ];
  return (
    examination &&
    card(
      ".doctor",
      "Doctor",
      aside,
      h(
        "div",
        { role: "status" },
        examination.isRunning && h("p.soft", "Members are probing each other. This takes a few seconds."),
        examination.error && failure(`Could not run doctor: ${examination.error.message}`),
        examination.report && report(examination.report),
      ),
    )
  );
}
