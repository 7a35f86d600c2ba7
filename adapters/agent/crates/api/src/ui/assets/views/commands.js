// Commands to copy: the next steps in an empty cluster, and how to find a service.

import { elsewhere, token, urlOf } from "../api.js";
import { cluster } from "../cluster.js";
import { h } from "../dom.js";
import { shellWord } from "../format.js";
import { etcdAdvice } from "../problems.js";
import { card, command } from "../widgets.js";

/** The token itself never appears on the page. */
const curl = (path, ...options) =>
  ["curl", token.get() !== null && '-H "X-Consul-Token: $TIDINGS_HTTP_TOKEN"', ...options, shellWord(urlOf(path))]
    .filter(Boolean)
    .join(" ");

/** The command line takes a host and a port, and so cannot pass a proxy under another path. */
function addressFlag() {
  const { protocol, host, port, pathname } = new URL(urlOf("/", true));
  const address = protocol === "https:" ? `https://${host}${port ? "" : ":443"}` : `${host}${port ? "" : ":80"}`;
  return pathname !== "/" || address === "127.0.0.1:8500" ? "" : ` -http-addr=${shellWord(address)}`;
}

const step = (text, line) => [h("p.step", text), command(line)];

const tokenNote = () =>
  token.get() !== null && h("p.soft.small", "Set ", h("code.word", "TIDINGS_HTTP_TOKEN"), " to your token first.");

export const registerStep = () =>
  !elsewhere &&
  step(
    "Register a service with a TCP health check:",
    `tidings register${addressFlag()} -name=web -port=8080 -tcp=127.0.0.1:8080`,
  );

function joinStep() {
  const own = cluster.nodes.get(cluster.agent.Name);
  if (/^(127\.|::1$)/.test(own.host)) {
    const line = `tidings agent -node=second -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0 -join=${shellWord(own.address)}`;
    return step(
      "Start a second agent on this host. Other hosts cannot join, because this agent uses a loopback address:",
      line,
    );
  }
  return step(
    "Start an agent on another host. If gossip is encrypted, use the same gossip key:",
    `tidings agent -join=${shellWord(own.address)}`,
  );
}

export const storeStep = () =>
  etcdAdvice() ??
  step(
    "To add a store, start one agent in the cluster with -store, or three with -store=3:",
    "tidings agent -store -data-dir=data -http-addr=127.0.0.1:8500 -ui",
  );

export const lockStep = () =>
  step("Run a command while holding a lock:", `tidings lock${addressFlag()} jobs/backup sleep 60`);

/** Nothing once the cluster has a service, or may have one that is hidden. */
export function nextSteps() {
  const isAlone = cluster.nodes.size === 1 && cluster.nodes.has(cluster.agent.Name);
  return (
    cluster.services.size === 0 &&
    !cluster.hidden.service &&
    card(".steps", "Next steps", "this page updates automatically", isAlone && joinStep(), registerStep(), tokenNote())
  );
}

export function lookUpCard(kind, name) {
  const { DNSPort, Domain } = cluster.agent;
  // DNS cannot serve other names.
  const hasDnsName = !elsewhere && DNSPort && /^\w[\w-]{0,62}$/.test(name);
  const follow = elsewhere ? `service -datacenter=${shellWord(elsewhere)}` : "watch";
  return card(
    kind,
    "Look up this service",
    null,
    hasDnsName &&
      command(
        `dig @${shellWord(location.hostname.replace(/[[\]]/g, ""))} -p ${DNSPort} ${shellWord(`${name}.service.${Domain}`)} SRV`,
      ),
    command(curl(`/v1/health/service/${encodeURIComponent(name)}?passing`)),
    command(`tidings ${follow}${addressFlag()} ${name.startsWith("-") ? "-- " : ""}${shellWord(name)}`),
    tokenNote(),
    !elsewhere &&
      !DNSPort &&
      h("p.soft.small", "DNS is disabled on this agent. Enable it with ", h("code.word", "-dns-addr"), "."),
  );
}
