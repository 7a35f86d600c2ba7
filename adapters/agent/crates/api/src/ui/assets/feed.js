// Keeps the cluster up to date with one blocking query.

import { blockingQuery, elsewhere, hiddenIn, mostHidden, pause, untilHidden, warnings } from "./api.js";
import { applyNodes, cluster } from "./cluster.js";
import { foreignClockOffset } from "./datacenter.js";
import { redraw } from "./dom.js";
import { applyHistory, setClock, stopClock } from "./history.js";

/** A browser opens six connections to a host for all tabs together, so hidden tabs poll instead of holding one. */
const HIDDEN_INTERVAL = 5000;
const RETRY_INTERVAL = 2000;

/** `error`: why the page is not up to date. `updated`: when it last was, on the agent's clock. `rights`: names those of the
 * token, if the agent has rules. */
export const connection = { error: null, updated: null, rights: null };

async function update(index, signal) {
  // After an error the first response must come at once, to end the warning.
  const holds = !document.hidden && !connection.error;
  const response = await blockingQuery("/v1/agent/overview", index, holds, { signal });
  const overview = await response.json();
  const rights = response.headers.get("X-Tidings-Rights");
  if (rights !== connection.rights) {
    connection.rights = rights;
    // With other rights, everything is read again.
    if (index) {
      warnings.clear();
      return 0;
    }
  }
  // The copy of another datacenter's answer outlasts a cut.
  const age = Number(response.headers.get("X-Consul-LastContact"));
  connection.updated = Number(response.headers.get("X-Tidings-Time")) + foreignClockOffset() - age;
  connection.error = age ? new Error(`datacenter ${elsewhere} cannot be reached`) : null;
  (age ? stopClock : setClock)(connection.updated);
  cluster.agent = overview.Agent ?? cluster.agent;
  const { node, service, event } = hiddenIn(response, "node", "service", "event");
  // An instance is visible only if its node is.
  cluster.hidden = { node, service: mostHidden(node, service), event };
  applyNodes(overview);
  applyHistory(overview);
  return response.headers.get("X-Consul-Index");
}

export async function followCluster() {
  for (let index = 0; ;) {
    const signal = untilHidden();
    try {
      index = await update(index, signal);
    } catch (error) {
      if (!signal.aborted) {
        connection.error = error;
        stopClock(connection.updated);
      }
    }
    redraw();
    if (document.hidden || connection.error) {
      await pause(document.hidden ? HIDDEN_INTERVAL : RETRY_INTERVAL);
    }
  }
}
