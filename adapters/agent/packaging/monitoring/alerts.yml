# Prometheus alerting rules for Tidings (see adapters/agent/docs/monitoring.md).
# Use one scrape job per cluster. Every agent reports on the whole cluster, so the rules aggregate by job.
groups:
  - name: tidings
    rules:
      - alert: TidingsMemberFailed
        expr: max by (job) (tidings_serf_members_failed) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} member(s) of cluster {{ $labels.job }} failed"
          description: >-
            Run `tidings members -status=failed` to list the failed members, then restart their agents. If a host is
            permanently gone, remove it with `tidings force-leave NAME`.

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
          summary: "Some agents in cluster {{ $labels.job }} cannot see each other"
          description: >-
            The network is partitioned, or an agent has not joined or is using a different gossip key. Run
            `tidings doctor`, and compare the output of `tidings members` on several hosts.

      - alert: TidingsStoreUnavailable
        expr: >-
          (max by (job) (tidings_store_hosts) != 1 or max by (job) (tidings_store_hosts_failed) > 0)
          and max by (job) (max_over_time(tidings_store_hosts[1d])) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The store (KV, sessions and locks) is unavailable in cluster {{ $labels.job }}"
          description: >-
            The store host is down or has left, the store was replaced by a new one, or more than one agent is hosting
            a store. Run `tidings kv list` to see the cause and how to fix it.

      - alert: TidingsServiceUnavailable
        expr: min by (job) (tidings_catalog_services_unavailable) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "All instances of {{ $value }} service(s) in cluster {{ $labels.job }} are critical"
          description: >-
            Run `tidings health -state=critical` to list the failing checks.

      - alert: TidingsAgentDegraded
        expr: avg_over_time(tidings_memberlist_health_score[5m]) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The agent at {{ $labels.instance }} keeps missing probe acks"
          description: >-
            The host is overloaded or is dropping packets, so the agent may be marked as failed even though it is
            running. Run `tidings doctor` on that host.
