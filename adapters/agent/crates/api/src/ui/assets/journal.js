// Entries of the agent's record as sentences.

import { cluster } from "./cluster.js";
import { h, memo } from "./dom.js";
import { count, duration, listed, milliseconds } from "./format.js";
import { memberEntries } from "./history.js";
import { nodeLink, serviceLink, time, word } from "./widgets.js";

const detail = (...parts) => h("span.soft", " · ", parts);

/** The members that an entry names. The agent records eight at most, so a count could be too low. */
export const accusers = (names) =>
  listed(names.length > 4 ? [...names.slice(0, 3).map(nodeLink), "others"] : names.map(nodeLink));

function refutation(entry) {
  const all = memberEntries(entry.Node);
  const suspicion = all[all.indexOf(entry) - 1];
  const took = suspicion ? entry.Time - suspicion.Time : 0;
  const after = took > 0 && [", after ", took < 1000 ? milliseconds(took) : duration(took)];
  return [" refuted a suspicion", entry.By.length > 0 && detail("raised by ", accusers(entry.By), after)];
}

function ofMember(entry) {
  const by = (verb) => entry.By.length > 0 && detail(verb, accusers(entry.By));
  if (entry.Kind === "join") {
    return entry.To === "alive" ? " joined" : ` was discovered (state: ${entry.To})`;
  }
  switch (entry.To) {
    case "alive":
      return entry.From === "suspected" ? refutation(entry) : " is alive again";
    case "suspected":
      return [" was suspected of failing", by("reported by ")];
    case "failed":
      return [" failed", by("detected by ")];
    case "leaving":
      return " started leaving";
    case "left":
      return " left";
    default:
      return " was removed from the member list";
  }
}

function ofCheck({ Node, ServiceName, Name, CheckID, From, To, Output }) {
  const subject = ServiceName ? [serviceLink(ServiceName), " on ", nodeLink(Node)] : nodeLink(Node);
  if (To === "maintenance") {
    return [subject, " entered maintenance", detail(Output)];
  }
  if (From === "maintenance") {
    return [subject, " exited maintenance"];
  }
  const change = To === null ? "was removed" : From === null ? `was added (${To})` : `became ${To}`;
  return [subject, `: “${Name || CheckID}” ${change}`, To && To !== "passing" && Output && detail(Output)];
}

function ofMessage({ Kind, Name, Node, Payload, Base64, Bytes }) {
  const shown = Base64 ? atob(Payload).length : new TextEncoder().encode(Payload).length;
  const notes = [Base64 && "base64-encoded", shown < Bytes && `first ${shown} of ${count(Bytes, "byte")}`].filter(
    Boolean,
  );
  return [
    `${Kind} `,
    h("b", word(Name)),
    Payload && [" ", h("code.word", Payload)],
    Node && [" from ", cluster.nodes.has(Node) ? nodeLink(Node) : word(Node)],
    notes.length > 0 && detail(notes.join(", ")),
  ];
}

function sentence(entry) {
  switch (entry.Kind) {
    case "check":
      return ofCheck(entry);
    case "event":
    case "query":
      return ofMessage(entry);
    default:
      return [nodeLink(entry.Node), ofMember(entry)];
  }
}

/** A list of entries, in the given order. */
export function journal(entries, kind = "") {
  const item = (entry) =>
    h("li", time(entry.Time), h("i", { class: entry.To ?? entry.Kind }), h("span", sentence(entry)));
  return h(
    `ol.journal${kind}`,
    entries.map((entry) => memo(entry.Index, [entry], () => item(entry))),
  );
}
