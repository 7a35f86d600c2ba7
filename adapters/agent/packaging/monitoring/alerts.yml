# Alerts for Tidings, as a rules file of Prometheus (adapters/agent/docs/monitoring.md).
# Each cluster is one scrape job. Every agent knows the complete cluster, so the rules combine the agents of a job.
groups:
  - name: tidings
    rules:
      - alert: TidingsMemberFailed
        expr: max by (job) (tidings_serf_members_failed) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} members of {{ $labels.job }} have failed"
          description: >-
            `tidings members -status=failed` names them. Start their agents again, or remove a host that is lost with
            `tidings force-leave NAME`.

      - alert: TidingsClusterSplit
        expr: >-
          max by (job) (tidings_serf_members - tidings_serf_members_failed - tidings_serf_members_left)
          != min by (job) (tidings_serf_members - tidings_serf_members_failed - tidings_serf_members_left)
          or count by (job) (tidings_serf_members)
          > max by (job) (tidings_serf_members - tidings_serf_members_failed - tidings_serf_members_left)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The agents of {{ $labels.job }} do not all see each other"
          description: >-
            The network is partitioned, or an agent has not joined or has another gossip key. Run `tidings doctor`, and
            compare `tidings members` on several hosts.

      - alert: TidingsStoreUnavailable
        expr: >-
          (max by (job) (tidings_store_hosts) != 1 or max by (job) (tidings_store_hosts_failed) > 0)
          and max by (job) (max_over_time(tidings_store_hosts[1d])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Keys, sessions and locks of {{ $labels.job }} are unavailable"
          description: >-
            The store host is down or has left, a new store has taken its place, or several agents have one.
            `tidings kv list` prints the reason and what to do.

      - alert: TidingsServiceUnavailable
        expr: min by (job) (tidings_catalog_services_unavailable) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} services of {{ $labels.job }} have no usable instance"
          description: >-
            `tidings health -state=critical` lists the checks that fail.

      - alert: TidingsAgentDegraded
        expr: avg_over_time(tidings_memberlist_health_score[5m]) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The agent at {{ $labels.instance }} keeps missing acks"
          description: >-
            Its host is overloaded or loses packets, and may be declared failed although it runs. Run `tidings doctor`
            there.
