# Prometheus alerting rules for Tidings (see adapters/agent/docs/monitoring.md).
# Use one scrape job per cluster. Every agent reports on the whole cluster, so the rules aggregate by job.
#
# Missing data must not resolve an alert. Each alert therefore ends with a clause on tidings:firing, which keeps it firing
# while the agents that could clear it are not reporting. In that case, $labels.alertname is set and $value has no meaning.
#
# A restart of Prometheus starts a short `for` again, and Alertmanager drops an alert after three to four minutes without news.
# Critical alerts therefore have a `for` of at most one minute, and any longer delay is part of their expression. That delay does
# not apply to an alert that is already firing, or a gap in the metrics would resolve it a few minutes later.
groups:
  - name: tidings
    rules:
      # The jobs that scrape Tidings. A job stays in this set for as long as its scrapes fail.
      - record: tidings:cluster
        expr: >-
          group by (job) (tidings_serf_members or up{job="tidings"}
          or (up == 0 and on (job) last_over_time(tidings:cluster[7d])))

      - record: tidings:cluster_reporting
        expr: group by (job) (tidings_serf_members) or 0 * last_over_time(tidings:cluster[1d])

      # 1 for each alert that is firing, and 0 once it has resolved. The second line restores it after Prometheus was down.
      # The next lines release the alerts of a job that has been gone for a day, and of a target that was removed while others
      # remain. The ranges differ because Prometheus does not drop all targets of a job at the same instant.
      - record: tidings:firing
        expr: >-
          (max without (alertstate, severity) (ALERTS{alertname=~"Tidings.+", alertstate="firing"})
          or (last_over_time(tidings:firing[1h]) > 0 unless on (job, instance) (tidings_serf_members or group by (job) (tidings_serf_members))))
          and on (job) last_over_time(tidings:cluster[1d])
          unless on (job, instance) (tidings:firing{instance!=""} and on (job) last_over_time(tidings_serf_members[1m])
          unless on (job, instance) last_over_time(up[2m]))
          or 0 * (last_over_time(tidings:firing[1h]) > 0)

      - record: tidings:members_alive
        expr: tidings_serf_members - tidings_serf_members_failed - tidings_serf_members_left

      - record: tidings:cluster_split
        expr: >-
          (max by (job) (tidings:members_alive) != bool min by (job) (tidings:members_alive))
          + (count by (job) (tidings:members_alive) > bool max by (job) (tidings:members_alive))

      # 1 if all recent KV requests or service lookups on an agent got a server error, and otherwise 0.
      - record: tidings:route_failing
        expr: >-
          0 * (sum by (job, instance, route)
          (rate(tidings_http_requests{route=~"/v1/(kv|health/service|catalog/service)/.*", status!~"5.."}[2m])) > 0)
          or sum by (job, instance, route)
          (rate(tidings_http_requests{route=~"/v1/(kv|health/service|catalog/service)/.*", status=~"5.."}[2m])) > bool 0

      # All agents must agree, because an agent that is cut off considers every remote service unavailable.
      - record: tidings:service_down
        expr: >-
          (min by (job, service) (tidings_catalog_service_down) > 0
          and count by (job, service) (tidings_catalog_service_down)
          == on (job) group_left () count by (job) (tidings_catalog_service_down{service=""}))
          or (min by (job) (tidings_catalog_services_unavailable) > 0 unless on (job) tidings_catalog_service_down)

      - alert: TidingsMemberFailed
        # The second line covers clusters in which no agent is recent enough to name its failed members.
        expr: >-
          max by (job, node) (tidings_serf_member_down) > 0
          or (max by (job) (tidings_serf_members_failed) > 0 unless on (job) tidings_serf_member_down)
          or on (job) (tidings:firing{alertname="TidingsMemberFailed"} > 0 unless on (job) tidings_serf_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.node }}Node {{ . }}
            {{- else }}{{ if $labels.alertname }}Some{{ else }}{{ $value }}{{ end }} unnamed node(s){{ end }}
            failed in cluster {{ $labels.job }}
          description: >-
            Run `tidings members -status=failed` to list the failed members, then restart their agents. If a host is
            permanently gone, remove it with `tidings force-leave NAME`.

      - alert: TidingsClusterSplit
        expr: >-
          (tidings:cluster_split > 0
          and on (job) (min_over_time(tidings:cluster_split[4m]) > 0 and tidings:cluster_split offset 4m > 0
          or tidings:firing{alertname="TidingsClusterSplit"} > 0))
          or on (job) (tidings:firing{alertname="TidingsClusterSplit"} > 0 unless on (job) tidings_serf_members)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Some agents in cluster {{ $labels.job }} cannot see each other"
          description: >-
            The network is partitioned, or an agent has not joined or is using a different gossip key. Run
            `tidings doctor`, and compare the output of `tidings members` on several hosts.

      - alert: TidingsStoreUnavailable
        # Agents with the ACL API confirm their tokens every few seconds, which shows whether the store responds.
        # A cluster that has had no store for a day may have dropped it on purpose, unless one of its agents is down.
        expr: >-
          (max by (job) (tidings_store_hosts) != 1 or max by (job) (tidings_store_hosts_failed) > 0)
          and max by (job) (max_over_time(tidings_store_hosts[1d])) > 0
          or max by (job) (tidings_store_leader_term) == 0
          or min by (job) (tidings_access_cache_age_seconds) > 60
          or on (job) (tidings:firing{alertname="TidingsStoreUnavailable"} > 0
          unless on (job) (tidings_store_hosts > 0 or (tidings_store_hosts unless on (job) up == 0)))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            The store (KV, sessions and locks) is unavailable in cluster {{ $labels.job }}
            {{- range query (printf "max by (node) (tidings_store_host_info{job=%q})" $labels.job) }},
            store host {{ .Labels.node }}{{ end }}
          description: >-
            The store host is down or has left, a replicated store has no leader, the store was replaced by a new one,
            or the cluster has more than one store. Run `tidings store status` to see the cause and how to fix it.

      - alert: TidingsStoreDegraded
        expr: >-
          max by (job) (tidings_store_failure_tolerance)
          and max by (job) (tidings_store_voters_current) < max by (job) (tidings_store_voters_wanted)
          and max by (job) (tidings_store_leader_term) > 0
          or on (job) (tidings:firing{alertname="TidingsStoreDegraded"} > 0 unless on (job) tidings_store_hosts_failed == 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The replicated store in cluster {{ $labels.job }} is missing a voter
            {{- if not $labels.alertname }}, and can lose {{ $value }} more{{ end }}
            {{- range query (printf "max by (node) (tidings_store_replica_current{job=%q}) == 0" $labels.job) }},
            {{ .Labels.node }} is down or behind{{ end }}
          description: >-
            The store still serves requests, but no spare has replaced the voter. Run `tidings store status`, and then
            restart the voter or start another agent with the same -store flag.

      - alert: TidingsStoreDiverged
        # It has no delay, because the metric stays above 0 after a repair, until the files that differed are removed.
        expr: >-
          max by (job) (tidings_store_replicas_diverged) > 0
          or on (job) (tidings:firing{alertname="TidingsStoreDiverged"} > 0 unless on (job) tidings_store_hosts_failed == 0)
        labels:
          severity: critical
        annotations:
          summary: "A replica in cluster {{ $labels.job }} has had other data than the rest"
          description: >-
            A data directory was rolled back or damaged, and the store may have lost writes. Run `tidings store status`
            to see which replica it is, and whether it has been repaired.

      - alert: TidingsStoreFillingUp
        expr: >-
          tidings_store_size_bytes > 0.7 * tidings_store_size_limit_bytes
          or on (job, instance) (tidings:firing{alertname="TidingsStoreFillingUp"} > 0 unless on (job, instance) tidings_serf_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The store on {{ $labels.instance }} has used more than 70% of its size limit"
          description: >-
            At the limit, the store rejects writes that would make it larger. Delete keys, add disk space, or raise store_quota.

      - alert: TidingsStoreFull
        # Writes need a majority of the replicas.
        expr: >-
          2 * count by (job) (tidings_store_size_bytes > 0.95 * tidings_store_size_limit_bytes)
          >= count by (job) (tidings_store_size_bytes)
          or on (job) (tidings:firing{alertname="TidingsStoreFull"} > 0 unless on (job) tidings_store_hosts_failed == 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The store of cluster {{ $labels.job }} has used more than 95% of its size limit"
          description: >-
            The store rejects writes that do not fit. Delete keys, add disk space, or raise store_quota.

      - alert: TidingsStoreNearBackupLimit
        expr: >-
          max by (job) (tidings_store_size_bytes) > 400 * 1024 * 1024
          or on (job) (tidings:firing{alertname="TidingsStoreNearBackupLimit"} > 0 unless on (job) tidings_store_hosts_failed == 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The store of cluster {{ $labels.job }} will soon be too large to back up"
          description: >-
            A backup can hold 512 MiB. Delete keys, or move large values elsewhere.

      - alert: TidingsStoreLeaderUnstable
        expr: >-
          sum by (job) (rate(tidings_store_takeovers[15m])) * 900 > 6
          or on (job) (tidings:firing{alertname="TidingsStoreLeaderUnstable"} > 0 unless on (job) tidings_store_hosts_failed == 0)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The replicated store in cluster {{ $labels.job }} keeps losing its leader"
          description: >-
            Each takeover pauses requests. Run `tidings doctor` to find a slow link or disk.

      - alert: TidingsStoreAclsDiffer
        expr: >-
          max by (job) (tidings_store_acl_versions) > 1
          or on (job) (tidings:firing{alertname="TidingsStoreAclsDiffer"} > 0 unless on (job) tidings_store_hosts_failed == 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The replicas in cluster {{ $labels.job }} have different ACLs"
          description: >-
            A revoked token can work again after an election. Run `tidings store status` to see which replicas differ.

      - alert: TidingsCertificateExpiring
        # The second line covers agents that do not report when to renew.
        expr: >-
          tidings_tls_certificate_renewal_timestamp_seconds <= time()
          or (tidings_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless tidings_tls_certificate_renewal_timestamp_seconds)
          or on (job, instance) (tidings:firing{alertname="TidingsCertificateExpiring"} > 0 unless on (job, instance) tidings_serf_members)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} is due for renewal"
          description: >-
            Renew the certificate in http_cert_file, and run `tidings reload`. With bundles, use `tidings init -renew-https`.

      - alert: TidingsStoreCertificateExpiring
        expr: >-
          tidings_store_tls_renewal_timestamp_seconds <= time()
          or (tidings_store_tls_expiry_timestamp_seconds - time() < 14 * 86400
          unless tidings_store_tls_renewal_timestamp_seconds)
          or on (job, instance) (tidings:firing{alertname="TidingsStoreCertificateExpiring"} > 0 unless on (job, instance) tidings_serf_members)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The store certificate or CA of {{ $labels.instance }} is due for renewal"
          description: >-
            Renew store_tls_cert_file or store_tls_ca_file, and run `tidings reload`. With bundles, use `tidings init -renew`.

      - alert: TidingsMembersExpiring
        # If the scraped agents are due too, the alert above says so.
        expr: >-
          (max by (job) (tidings_cluster_members_expiring) > 0
          unless on (job) tidings_store_tls_renewal_timestamp_seconds <= time())
          or on (job) (tidings:firing{alertname="TidingsMembersExpiring"} > 0 unless on (job) max by (job) (tidings_cluster_members_expiring) == 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The store certificates of some members of cluster {{ $labels.job }} are due for renewal"
          description: >-
            Run `tidings doctor`, which names the members, and install the current bundle on them with `tidings setup`.

      - alert: TidingsCertificateExpired
        # Prometheus can still scrape such an agent over a connection that it opened earlier.
        expr: >-
          tidings_tls_certificate_expiry_timestamp_seconds < time()
          or (tidings_store_tls_expiry_timestamp_seconds < time() and tidings_store_tls_required == 1)
          or on (job, instance) (tidings:firing{alertname="TidingsCertificateExpired"} > 0 unless on (job, instance) tidings_serf_members)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A certificate of {{ $labels.instance }} has expired"
          description: >-
            Its HTTPS clients or its store requests are failing. Run `tidings doctor` on that host to see which certificate to renew.

      - alert: TidingsStoreUnverified
        expr: >-
          count by (job, cause) (tidings_store_tls_problems > 0)
          or on (job) (tidings:firing{alertname="TidingsStoreUnverified"} > 0 unless on (job) tidings_serf_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Agents of cluster {{ $labels.job }} cannot verify a certificate for the store (cause: {{ $labels.cause }})"
          description: >-
            Run `tidings doctor` on an agent that reports tidings_store_tls_problems.

      - alert: TidingsRequestsFailing
        # A bad request can also get status 500, so any other response on the route counts as proof that it works.
        # Errors from before a restart do not start the alert. After a gap, a rate needs a minute of new samples.
        expr: >-
          (tidings:route_failing > 0 and min_over_time(tidings:route_failing[2m]) > 0 and tidings:route_failing offset 2m > 0
          and on (job, instance, route) (tidings_http_requests{status=~"5.."}))
          or (tidings:route_failing > 0 and on (job, instance, route) tidings:firing{alertname="TidingsRequestsFailing"} > 0)
          or on (job, instance) (tidings:firing{alertname="TidingsRequestsFailing"} > 0
          unless on (job, instance) (tidings_serf_members and tidings_serf_members offset 1m))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} fails all requests for {{ $labels.route }}"
          description: >-
            Run `tidings doctor` on that host, or read its log.

      - alert: TidingsMembersFailing
        expr: >-
          count by (job) (tidings_cluster_members_failing > 0
          and min_over_time(tidings_cluster_members_failing[2m]) > 0 and tidings_cluster_members_failing offset 2m > 0)
          or on (job) (tidings:firing{alertname="TidingsMembersFailing"} > 0 unless on (job) max by (job) (tidings_cluster_members_failing) == 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Lookups or store requests keep failing on some members of cluster {{ $labels.job }}"
          description: >-
            Run `tidings doctor`, which names the members and the cause.

      - alert: TidingsDnsDenied
        # A bad token fails all queries, whereas a healthy agent denies only a few while it starts. Restarts and gaps are
        # handled as in TidingsRequestsFailing.
        expr: >-
          (rate(tidings_dns_denied[2m]) > 0
          and on (job, instance) (tidings_dns_denied > 0 and rate(tidings_dns_denied[2m] offset 2m) > 0
          or tidings:firing{alertname="TidingsDnsDenied"} > 0)
          unless 2 * rate(tidings_dns_denied[2m]) < rate(tidings_dns_domain_query[2m]))
          or on (job, instance) (tidings:firing{alertname="TidingsDnsDenied"} > 0
          unless on (job, instance) (tidings_serf_members and tidings_serf_members offset 1m))
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} fails DNS queries because of its token"
          description: >-
            Run `tidings doctor`, and check dns_token and default_token on that agent.

      - alert: TidingsTokensStale
        expr: >-
          tidings_access_cache_age_seconds > 60
          or on (job, instance) (tidings:firing{alertname="TidingsTokensStale"} > 0 unless on (job, instance) tidings_serf_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} may still accept revoked tokens"
          description: >-
            Run `tidings doctor` to see why that agent cannot reach the store.

      - alert: TidingsBackupFailing
        expr: >-
          tidings_store_backups_failing > 0
          or on (job, instance) (tidings:firing{alertname="TidingsBackupFailing"} > 0 unless on (job, instance) tidings_serf_members)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Scheduled backups are failing on {{ $labels.instance }}"
          description: >-
            Run `tidings doctor` to see why.

      - alert: TidingsBackupStale
        # A cluster on etcd is expected to have backups only once it has taken one.
        expr: >-
          time() - max by (job) (tidings_store_last_backup_timestamp_seconds) > 3 * 3600
          and (max by (job) (tidings_store_hosts) > 0 or max by (job) (tidings_store_last_backup_timestamp_seconds) > 0)
          or on (job) (tidings:firing{alertname="TidingsBackupStale"} > 0 unless on (job) tidings_serf_members)
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The store of cluster {{ $labels.job }} has no recent backup"
          description: >-
            Set backup_dir on the hosts of the store, or run `tidings doctor` to see why backups fail.

      - alert: TidingsServiceUnavailable
        expr: >-
          (tidings:service_down
          and on (job, service) (tidings:service_down offset 1m or tidings:firing{alertname="TidingsServiceUnavailable"} > 0))
          or on (job, service) (tidings:firing{alertname="TidingsServiceUnavailable"} > 0
          and on (job, service) (tidings_catalog_service_vanished > 0))
          or on (job) (tidings:firing{alertname="TidingsServiceUnavailable"} > 0 unless on (job) tidings_serf_members)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            All instances of {{ with $labels.service }}service {{ . }}
            {{- else }}{{ if $labels.alertname }}some{{ else }}{{ $value }}{{ end }} unnamed service(s){{ end }}
            are critical in cluster {{ $labels.job }}
          description: >-
            Run `tidings health -state=critical` to list the failing checks.

      - alert: TidingsCatalogStale
        expr: >-
          tidings_catalog_stale_seconds >= 10
          or on (job, instance) (tidings:firing{alertname="TidingsCatalogStale"} > 0 unless on (job, instance) tidings_serf_members)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            The agent at {{ $labels.instance }} cannot get catalog changes, so its lookups may be outdated
          description: >-
            Run `tidings doctor` on that host, and allow both TCP and UDP on the gossip port, in both directions.

      - alert: TidingsCatalogIncomplete
        expr: >-
          count by (job) (tidings_catalog_evicted_records > 0 or tidings_catalog_dropped_outputs > 0)
          or on (job) (tidings:firing{alertname="TidingsCatalogIncomplete"} > 0 unless on (job) tidings_serf_members)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ if $labels.alertname }}Some{{ else }}{{ $value }}{{ end }} agent(s) in cluster {{ $labels.job }}
            have dropped instances or check output from a full catalog
          description: >-
            Deregister instances that are no longer needed, or raise timings.registry.records_bytes_max. Run `tidings
            doctor` to see the agents, what they lack, and which limit they have reached.

      - alert: TidingsCatalogFillingUp
        expr: >-
          count by (job) (tidings_catalog_size_bytes / tidings_catalog_size_limit_bytes >= 0.8
          or tidings_catalog_records / tidings_catalog_records_limit >= 0.8)
          or on (job) (tidings:firing{alertname="TidingsCatalogFillingUp"} > 0 unless on (job) tidings_serf_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The catalog is at least 80% full on {{ if $labels.alertname }}some{{ else }}{{ $value }}{{ end }} agent(s)
            in cluster {{ $labels.job }}
          description: >-
            Deregister instances that are no longer needed, or raise timings.registry.records_bytes_max. Run `tidings
            doctor` to see the agents, and which limit they are near.

      - alert: TidingsCatalogOwnerNearShare
        expr: >-
          max by (job, node) (tidings_catalog_owner_near_share) > 0
          or on (job) (tidings:firing{alertname="TidingsCatalogOwnerNearShare"} > 0 unless on (job) tidings_serf_members)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.node }}Node {{ . }}{{ else }}An unnamed node{{ end }} in cluster {{ $labels.job }} has used at
            least 80% of its share of the catalog
          description: >-
            At its share, an agent rejects new registrations. Look for a client on that node that never deregisters its
            instances, or raise timings.registry.records_bytes_max on every agent.

      - alert: TidingsDiskFailing
        expr: >-
          tidings_agent_disk_failing > 0
          or on (job, instance) (tidings:firing{alertname="TidingsDiskFailing"} > 0 unless on (job, instance) tidings_serf_members)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The disk of the agent at {{ $labels.instance }} is full, failing or hung
          description: Run `tidings doctor` on that host. Free some space or repair the disk before you restart the agent.

      - alert: TidingsAgentDegraded
        expr: >-
          avg_over_time(tidings_memberlist_health_score[5m]) > 1
          or on (job, instance) (tidings:firing{alertname="TidingsAgentDegraded"} > 0 unless on (job, instance) tidings_serf_members)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The agent at {{ $labels.instance }} keeps missing probe acks"
          description: >-
            The host is overloaded or is dropping packets, so the agent may be marked as failed even though it is
            running. Run `tidings doctor` on that host.

      - alert: TidingsAgentUnreachable
        expr: >-
          up == 0 and on (job) tidings:cluster
          or on (job, instance) (tidings:firing{alertname="TidingsAgentUnreachable"} > 0 unless on (job, instance) tidings_serf_members)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape the agent at {{ $labels.instance }}"
          description: >-
            Prometheus' Targets page shows the error. Start the agent, or remove it from the job if its host is gone.

      - alert: TidingsClusterUnreachable
        # It lasts for five minutes after agents return. Other critical alerts need up to that long to fire, and servers
        # that have lost their data look healthy before the clients have found them again.
        expr: >-
          (tidings:cluster_reporting == 0 unless on (job) last_over_time(tidings_serf_members[1m]))
          or on (job) (tidings:firing{alertname="TidingsClusterUnreachable"} > 0
          and on (job) min_over_time(tidings:cluster_reporting[5m]) == 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus gets no metrics from cluster {{ $labels.job }}"
          description: >-
            All agents in the job are down, their certificates have expired, the job was removed, or Prometheus has an outdated
            token or CA. Prometheus' Targets page shows the error. Other alerts for this cluster show its last known state.

      - alert: TidingsJobMissing
        expr: absent(tidings:cluster)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no job that scrapes Tidings
          description: >-
            Add the scrape job. If it exists, it has not succeeded yet, and Prometheus' Targets page shows the error.
