// Instances with their checks, as the pages of a service and of a node list them.

import { elsewhere, get, request } from "../api.js";
import { cluster, rank } from "../cluster.js";
import { h, memo, redraw } from "../dom.js";
import { clock } from "../format.js";
import { checkSince, memberSince } from "../history.js";
import { roundTripText } from "../network.js";
import { badge, button, failure, nodeLink, row, serviceLink, table, tagList, word } from "../widgets.js";

/** For truncated checks that the user has expanded: `{Output, Notes}`, or `{error}`. */
const expanded = new WeakMap();

async function expand(node, check) {
  try {
    const all = await get(`/v1/health/node/${encodeURIComponent(node.name)}`);
    expanded.set(
      check,
      all.find((it) => it.CheckID === check.id),
    );
  } catch (error) {
    expanded.set(check, { error });
  }
  redraw();
}

/** Empty if the record does not have the change. */
const sinceText = ({ time, isExact }) => (isExact ? `since\u00a0${clock(time)}` : "");

/** A check with its output. On a failed node it no longer runs, and shows its last result. */
export function checkItem(node, check, isInherited) {
  const full = expanded.get(check);
  const { Output, Notes } = full?.CheckID ? full : check;
  const isMaintenance = check.State === "maintenance";
  const notes = [isInherited && "node check", !isMaintenance && check.Type, sinceText(checkSince(node, check))].filter(
    Boolean,
  );
  return h(
    "li",
    { key: check.id },
    node.membership === "failed" ? badge("left", `was ${check.State}`) : badge(check.State),
    " ",
    h("span.word", isMaintenance ? `Reason: ${Notes}` : check.Name || check.id),
    " ",
    h("span.soft", notes.join(" · ")),
    Notes && !isMaintenance && h("p.soft", Notes),
    Output.trim() &&
      h(
        "pre",
        { class: check.State === "passing" && "quiet" },
        Output.trim(),
        check.Truncated && !full?.CheckID && "…",
      ),
    check.Truncated && !full?.CheckID && button("Show full output", () => expand(node, check)),
    full?.error && failure(full.error.message),
  );
}

/** Only the agent that owns an instance can change its maintenance. */
function maintenanceButton({ name, ownChecks }) {
  const isOn = ownChecks.some((check) => check.State === "maintenance");
  const toggle = async () => {
    const reason = isOn ? "" : prompt(`Put ${name} into maintenance mode, which takes it out of service. Reason:`);
    if (reason !== null) {
      const path = `/v1/agent/service/maintenance/${encodeURIComponent(name)}?${new URLSearchParams({ enable: !isOn, reason })}`;
      await request(path, { method: "PUT" }).catch((error) =>
        alert(`Could not change maintenance mode for ${name}: ${error.message}`),
      );
    }
  };
  return button(isOn ? "End maintenance" : "Start maintenance…", toggle);
}

function instanceRow(instance, ofNode) {
  const { name, service, node, address, state, tags, labels } = instance;
  const checks = (ofNode ? instance.ownChecks : instance.checks).toSorted((a, b) => rank(a.State) - rank(b.State));
  const isFailed = state === "failed";
  return row(
    null,
    [
      h("b", word(name)),
      h("div.small", ofNode ? serviceLink(service) : ["on ", nodeLink(node.name)]),
      tagList([...tags, ...labels], null, 12),
    ],
    [h("code.word", address), !ofNode && h("div.soft.small", roundTripText(node.name))],
    [badge(state, isFailed ? "node failed" : state), isFailed && h("div.soft.small", sinceText(memberSince(node)))],
    [
      checks.length
        ? h(
            "ul.checks",
            checks.map((it) => checkItem(node, it, !it.ServiceID)),
          )
        : h("p.soft.small", "no checks"),
      !elsewhere && node.name === cluster.agent.Name && maintenanceButton(instance),
    ],
  );
}

/** `ofNode`: all are on the node whose page this is. */
export function instanceTable(instances, ofNode) {
  const rows = instances.map((it) => {
    const inputs = [
      it.record,
      it.state,
      it.address,
      it.node.membership,
      roundTripText(it.node.name),
      ...it.checks.flatMap((check) => [check, expanded.get(check)]),
    ];
    return memo(JSON.stringify([it.node.name, it.name]), inputs, () => instanceRow(it, ofNode));
  });
  return table(".instances", ["instance", "address", "state", "checks"], rows);
}
