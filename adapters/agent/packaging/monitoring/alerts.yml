# Prometheus alerting rules for Tidings (see adapters/agent/docs/monitoring.md).
# Use one scrape job per cluster. Every agent reports on the whole cluster, so the rules aggregate by job.
groups:
  - name: tidings
    rules:
      - alert: TidingsMemberFailed
        # The second line covers clusters in which no agent is recent enough to name its failed members.
        expr: >-
          max by (job, node) (tidings_serf_member_down) > 0
          or (max by (job) (tidings_serf_members_failed) > 0 unless on (job) tidings_serf_member_down)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.node }}Node {{ . }}{{ else }}{{ $value }} unnamed node(s){{ end }}
            failed in cluster {{ $labels.job }}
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
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The replicated store in cluster {{ $labels.job }} is missing a voter, and can lose {{ $value }} more
            {{- range query (printf "max by (node) (tidings_store_replica_current{job=%q}) == 0" $labels.job) }},
            {{ .Labels.node }} is down or behind{{ end }}
          description: >-
            The store still serves requests, but no spare has replaced the voter. Run `tidings store status`, and then
            restart the voter or start another agent with the same -store flag.

      - alert: TidingsStoreDiverged
        # It has no delay, because the metric stays above 0 after a repair, until the files that differed are removed.
        expr: max by (job) (tidings_store_replicas_diverged) > 0
        labels:
          severity: critical
        annotations:
          summary: "A replica in cluster {{ $labels.job }} has had other data than the rest"
          description: >-
            A data directory was rolled back or damaged, and the store may have lost writes. Run `tidings store status`
            to see which replica it is, and whether it has been repaired.

      - alert: TidingsStoreFillingUp
        expr: tidings_store_size_bytes > 0.7 * tidings_store_size_limit_bytes
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The store on {{ $labels.instance }} has used more than 70% of its size limit"
          description: >-
            At the limit, the store rejects writes that would make it larger. Delete keys, add disk space, or raise store_quota.

      - alert: TidingsStoreNearBackupLimit
        expr: max by (job) (tidings_store_size_bytes) > 400 * 1024 * 1024
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The store of cluster {{ $labels.job }} will soon be too large to back up"
          description: >-
            A backup can hold 512 MiB. Delete keys, or move large values elsewhere.

      - alert: TidingsStoreLeaderUnstable
        expr: sum by (job) (rate(tidings_store_takeovers[15m])) * 900 > 6
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The replicated store in cluster {{ $labels.job }} keeps losing its leader"
          description: >-
            Each takeover pauses requests. Run `tidings doctor` to find a slow link or disk.

      - alert: TidingsStoreAclsDiffer
        expr: max by (job) (tidings_store_acl_versions) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The replicas in cluster {{ $labels.job }} have different ACLs"
          description: >-
            A revoked token can work again after an election. Run `tidings store status` to see which replicas differ.

      - alert: TidingsCertificateExpiring
        # Lower the threshold if your certificates are renewed later than 14 days before they expire.
        expr: tidings_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The HTTPS certificate of {{ $labels.instance }} has less than 14 days left"
          description: >-
            Renew the certificate in http_cert_file, and run `tidings reload`. With bundles, use `tidings init`.

      - alert: TidingsStoreCertificateExpiring
        expr: >-
          tidings_store_tls_expiry_timestamp_seconds - time() < 14 * 86400
          unless tidings_store_tls_renewal_timestamp_seconds > time()
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The store certificate or CA of {{ $labels.instance }} has less than 14 days left"
          description: >-
            Renew store_tls_cert_file or store_tls_ca_file, and run `tidings reload`. With bundles, use `tidings init`.

      - alert: TidingsStoreUnverified
        expr: count by (job, cause) (tidings_store_tls_problems > 0)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Agents of cluster {{ $labels.job }} cannot verify a certificate for the store (cause: {{ $labels.cause }})"
          description: >-
            Run `tidings doctor` on an agent that reports tidings_store_tls_problems.

      - alert: TidingsDnsDenied
        expr: rate(tidings_dns_denied[2m]) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} fails DNS queries because of its token"
          description: >-
            Run `tidings doctor`, and check dns_token and default_token on that agent.

      - alert: TidingsTokensStale
        expr: tidings_access_cache_age_seconds > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} may still accept revoked tokens"
          description: >-
            Run `tidings doctor` to see why that agent cannot reach the store.

      - alert: TidingsBackupFailing
        expr: tidings_store_backups_failing > 0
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
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "The store of cluster {{ $labels.job }} has no recent backup"
          description: >-
            Set backup_dir on the hosts of the store, or run `tidings doctor` to see why backups fail.

      - alert: TidingsServiceUnavailable
        # Fires only if all agents agree, because an agent that is cut off considers every remote service unavailable.
        expr: >-
          (min by (job, service) (tidings_catalog_service_down) > 0
          and count by (job, service) (tidings_catalog_service_down)
          == on (job) group_left () count by (job) (tidings_catalog_service_down{service=""}))
          or (min by (job) (tidings_catalog_services_unavailable) > 0 unless on (job) tidings_catalog_service_down)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: >-
            All instances of {{ with $labels.service }}service {{ . }}{{ else }}{{ $value }} unnamed service(s){{ end }}
            are critical in cluster {{ $labels.job }}
          description: >-
            Run `tidings health -state=critical` to list the failing checks.

      - alert: TidingsCatalogStale
        expr: tidings_catalog_stale_seconds >= 10
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            The agent at {{ $labels.instance }} cannot get catalog changes, so its lookups may be outdated
          description: >-
            Run `tidings doctor` on that host, and allow both TCP and UDP on the gossip port, in both directions.

      - alert: TidingsCatalogIncomplete
        expr: count by (job) (tidings_catalog_evicted_records > 0 or tidings_catalog_dropped_outputs > 0)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $value }} agent(s) in cluster {{ $labels.job }} have dropped instances or check output from a full catalog
          description: >-
            Deregister instances that are no longer needed, or raise timings.registry.records_bytes_max. Run `tidings
            doctor` to see the agents, what they lack, and which limit they have reached.

      - alert: TidingsCatalogFillingUp
        expr: >-
          count by (job) (tidings_catalog_size_bytes / tidings_catalog_size_limit_bytes >= 0.8
          or tidings_catalog_records / tidings_catalog_records_limit >= 0.8)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The catalog is at least 80% full on {{ $value }} agent(s) in cluster {{ $labels.job }}
          description: >-
            Deregister instances that are no longer needed, or raise timings.registry.records_bytes_max. Run `tidings
            doctor` to see the agents, and which limit they are near.

      - alert: TidingsCatalogOwnerNearShare
        expr: max by (job, node) (tidings_catalog_owner_near_share) > 0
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
        expr: tidings_agent_disk_failing > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The disk of the agent at {{ $labels.instance }} is full, failing or hung
          description: Run `tidings doctor` on that host. Free some space or repair the disk before you restart the agent.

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
