# Unit tests of the alerting rules, for `promtool test rules`. `.ci/long alerts` runs them.
rule_files: [../packaging/monitoring/alerts.yml]
evaluation_interval: 1m

tests:
  - name: failed nodes are named, and the unnamed ones are counted
    interval: 1m
    input_series:
      - { series: 'tidings_serf_members_failed{job="prod", instance="a"}', values: "4x10" }
      - { series: 'tidings_serf_member_down{job="prod", instance="a", node="db1"}', values: "1x10" }
      - { series: 'tidings_serf_member_down{job="prod", instance="b", node="db1"}', values: "1x10" }
      - { series: 'tidings_serf_member_down{job="prod", instance="a"}', values: "3x10" }
      - { series: 'tidings_serf_member_down{job="healthy", instance="c"}', values: "0x10" }
      - { series: 'tidings_serf_members_failed{job="old", instance="d"}', values: "2x10" }
    alert_rule_test:
      - alertname: TidingsMemberFailed
        eval_time: 6m
        exp_alerts:
          - exp_labels: { job: prod, node: db1, severity: warning }
            exp_annotations:
              summary: Node db1 failed in cluster prod
              description: &members >-
                Run `tidings members -status=failed` to list the failed members, then restart their agents. If a host is
                permanently gone, remove it with `tidings force-leave NAME`.
          - exp_labels: { job: prod, severity: warning }
            exp_annotations: { summary: 3 unnamed node(s) failed in cluster prod, description: *members }
          - exp_labels: { job: old, severity: warning }
            exp_annotations: { summary: 2 unnamed node(s) failed in cluster old, description: *members }

  - name: a service is unavailable only if all agents agree
    interval: 1m
    input_series:
      - { series: 'tidings_catalog_service_down{job="prod", instance="a"}', values: "0x10" }
      - { series: 'tidings_catalog_service_down{job="prod", instance="b"}', values: "5x10" }
      - { series: 'tidings_catalog_service_down{job="prod", instance="a", service="web"}', values: "1x10" }
      - { series: 'tidings_catalog_service_down{job="prod", instance="b", service="web"}', values: "1x10" }
      - { series: 'tidings_catalog_service_down{job="prod", instance="b", service="db"}', values: "1x10" }
    alert_rule_test:
      - alertname: TidingsServiceUnavailable
        eval_time: 3m
        exp_alerts:
          - exp_labels: { job: prod, service: web, severity: critical }
            exp_annotations:
              summary: All instances of service web are critical in cluster prod
              description: Run `tidings health -state=critical` to list the failing checks.

  - name: a store outage names the store host
    interval: 1m
    input_series:
      - { series: 'tidings_store_hosts{job="prod", instance="a"}', values: "1x10" }
      - { series: 'tidings_store_hosts_failed{job="prod", instance="a"}', values: "1x10" }
      - { series: 'tidings_store_host_info{job="prod", instance="a", node="db1"}', values: "1x10" }
    alert_rule_test:
      - alertname: TidingsStoreUnavailable
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: prod, severity: critical }
            exp_annotations:
              summary: The store (KV, sessions and locks) is unavailable in cluster prod, store host db1
              description: >-
                The store host is down or has left, a replicated store has no leader, the store was replaced by a new one,
                or the cluster has more than one store. Run `tidings store status` to see the cause and how to fix it.

  - name: a replicated store becomes degraded only if it has a leader and lacks a voter
    interval: 1m
    input_series:
      - { series: 'tidings_store_voters_wanted{job="prod"}', values: "3x30" }
      - { series: 'tidings_store_voters_current{job="prod"}', values: "3x9 2x9 0x9" }
      - { series: 'tidings_store_failure_tolerance{job="prod"}', values: "1x9 0x19" }
      - { series: 'tidings_store_leader_term{job="prod"}', values: "4x19 0x9" }
      - { series: 'tidings_store_replica_current{job="prod", node="db1", role="leader"}', values: "1x19" }
      - { series: 'tidings_store_replica_current{job="prod", node="db2", role="follower"}', values: "1x9 0x9" }
    alert_rule_test:
      - { alertname: TidingsStoreDegraded, eval_time: 14m, exp_alerts: [] }
      - alertname: TidingsStoreDegraded
        eval_time: 16m
        exp_alerts:
          - exp_labels: { job: prod, severity: warning }
            exp_annotations:
              summary: The replicated store in cluster prod is missing a voter, and can lose 0 more, db2 is down or behind
              description: >-
                The store still serves requests, but no spare has replaced the voter. Run `tidings store status`, and then
                restart the voter or start another agent with the same -store flag.
      - { alertname: TidingsStoreDegraded, eval_time: 28m, exp_alerts: [] }

  - name: the store's size, takeovers and ACLs are reported once they pass their thresholds
    interval: 1m
    input_series:
      - { series: 'tidings_store_size_bytes{job="prod", instance="a"}', values: "400000000x20 440000000x20" }
      - { series: 'tidings_store_size_limit_bytes{job="prod", instance="a"}', values: "600000000x40" }
      - { series: 'tidings_store_takeovers{job="prod", instance="a"}', values: "0x10 3x9 4+1x20" }
      - { series: 'tidings_store_acl_versions{job="prod", instance="a"}', values: "1x16 2x2 1x1 2x20" }
    alert_rule_test:
      - { alertname: TidingsStoreFillingUp, eval_time: 19m, exp_alerts: [] }
      - alertname: TidingsStoreFillingUp
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: prod, instance: a, severity: warning }
            exp_annotations:
              summary: The store on a has used more than 70% of its size limit
              description: >-
                At the limit, the store rejects writes that would make it larger. Delete keys, add disk space, or raise store_quota.
      - { alertname: TidingsStoreNearBackupLimit, eval_time: 19m, exp_alerts: [] }
      - alertname: TidingsStoreNearBackupLimit
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: prod, severity: warning }
            exp_annotations:
              summary: The store of cluster prod will soon be too large to back up
              description: >-
                A backup can hold 512 MiB. Delete keys, or move large values elsewhere.
      - { alertname: TidingsStoreLeaderUnstable, eval_time: 19m, exp_alerts: [] }
      - alertname: TidingsStoreLeaderUnstable
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: prod, severity: warning }
            exp_annotations:
              summary: The replicated store in cluster prod keeps losing its leader
              description: >-
                Each takeover pauses requests. Run `tidings doctor` to find a slow link or disk.
      - { alertname: TidingsStoreAclsDiffer, eval_time: 19m, exp_alerts: [] }
      - alertname: TidingsStoreAclsDiffer
        eval_time: 35m
        exp_alerts:
          - exp_labels: { job: prod, severity: warning }
            exp_annotations:
              summary: The replicas in cluster prod have different ACLs
              description: >-
                A revoked token can work again after an election. Run `tidings store status` to see which replicas differ.

  - name: a replica that differs is reported at once, and until its files are removed
    interval: 1m
    input_series:
      - { series: 'tidings_store_replicas_diverged{job="prod", instance="a"}', values: "0x4 1x9 0x5" }
    alert_rule_test:
      - { alertname: TidingsStoreDiverged, eval_time: 4m, exp_alerts: [] }
      - alertname: TidingsStoreDiverged
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: prod, severity: critical }
            exp_annotations:
              summary: A replica in cluster prod has had other data than the rest
              description: >-
                A data directory was rolled back or damaged, and the store may have lost writes. Run `tidings store status`
                to see which replica it is, and whether it has been repaired.
      - { alertname: TidingsStoreDiverged, eval_time: 16m, exp_alerts: [] }

  - name: a backup that keeps failing is reported
    interval: 1m
    input_series:
      - { series: 'tidings_store_backups_failing{instance="full"}', values: "1x20" }
      - { series: 'tidings_store_backups_failing{instance="retried"}', values: "0x10 1x2 0x8" }
    alert_rule_test:
      - alertname: TidingsBackupFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: { instance: full, severity: warning }
            exp_annotations:
              summary: Scheduled backups are failing on full
              description: Run `tidings doctor` to see why.

  - name: only a cluster with a store needs recent backups
    interval: 1m
    input_series:
      - { series: 'tidings_store_hosts{job="stale"}', values: "1x300" }
      - { series: 'tidings_store_last_backup_timestamp_seconds{job="stale"}', values: "60x300" }
      - { series: 'tidings_store_hosts{job="fresh"}', values: "1x300" }
      - { series: 'tidings_store_last_backup_timestamp_seconds{job="fresh"}', values: "0+60x300" }
      - { series: 'tidings_store_hosts{job="none"}', values: "0x300" }
      - { series: 'tidings_store_last_backup_timestamp_seconds{job="none"}', values: "0x300" }
    alert_rule_test:
      - { alertname: TidingsBackupStale, eval_time: 3h50m, exp_alerts: [] }
      - alertname: TidingsBackupStale
        eval_time: 4h10m
        exp_alerts:
          - exp_labels: { job: stale, severity: warning }
            exp_annotations:
              summary: The store of cluster stale has no recent backup
              description: Set backup_dir on the hosts of the store, or run `tidings doctor` to see why backups fail.

  - name: the store's certificates are reported before they expire, and when they fail
    interval: 1m
    input_series:
      - { series: 'tidings_store_tls_expiry_timestamp_seconds{instance="a"}', values: "1213200x90" }
      - { series: 'tidings_store_tls_expiry_timestamp_seconds{instance="short-lived"}', values: "259200x90" }
      - { series: 'tidings_store_tls_renewal_timestamp_seconds{instance="short-lived"}', values: "194400x90" }
      - { series: 'tidings_store_tls_expiry_timestamp_seconds{instance="long-lived"}', values: "7779600x90" }
      - { series: 'tidings_store_tls_renewal_timestamp_seconds{instance="long-lived"}', values: "3600x90" }
      - { series: 'tidings_store_tls_problems{job="j", instance="a", cause="clock"}', values: "1x90" }
      - { series: 'tidings_store_tls_problems{job="j", instance="a", cause="ca"}', values: "0x90" }
    alert_rule_test:
      - { alertname: TidingsStoreCertificateExpiring, eval_time: 59m, exp_alerts: [] }
      - alertname: TidingsStoreCertificateExpiring
        eval_time: 75m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: The store certificate or CA of a is due for renewal
              description: &renew >-
                Renew store_tls_cert_file or store_tls_ca_file, and run `tidings reload`. With bundles, use `tidings init -renew`.
          - exp_labels: { instance: long-lived, severity: warning }
            exp_annotations: { summary: The store certificate or CA of long-lived is due for renewal, description: *renew }
      - alertname: TidingsStoreUnverified
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: j, cause: clock, severity: warning }
            exp_annotations:
              summary: "Agents of cluster j cannot verify a certificate for the store (cause: clock)"
              description: Run `tidings doctor` on an agent that reports tidings_store_tls_problems.

  - name: an HTTPS certificate is reported when it is due, or two weeks ahead if the agent does not say when
    interval: 1m
    input_series:
      - { series: 'tidings_tls_certificate_expiry_timestamp_seconds{instance="a"}', values: "1213200x90" }
      - { series: 'tidings_tls_certificate_expiry_timestamp_seconds{instance="short-lived"}', values: "259200x90" }
      - { series: 'tidings_tls_certificate_renewal_timestamp_seconds{instance="short-lived"}', values: "172800x90" }
      - { series: 'tidings_tls_certificate_expiry_timestamp_seconds{instance="long-lived"}', values: "7779600x90" }
      - { series: 'tidings_tls_certificate_renewal_timestamp_seconds{instance="long-lived"}', values: "3600x90" }
    alert_rule_test:
      - { alertname: TidingsCertificateExpiring, eval_time: 59m, exp_alerts: [] }
      - alertname: TidingsCertificateExpiring
        eval_time: 75m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: The HTTPS certificate of a is due for renewal
              description: &renew_https >-
                Renew the certificate in http_cert_file, and run `tidings reload`. With bundles, use `tidings init -renew-https`.
          - exp_labels: { instance: long-lived, severity: warning }
            exp_annotations: { summary: The HTTPS certificate of long-lived is due for renewal, description: *renew_https }

  - name: a failing disk is reported, but a short failure is not
    interval: 1m
    input_series:
      - { series: 'tidings_agent_disk_failing{job="j", instance="a"}', values: "0 1 0x3 1x10" }
    alert_rule_test:
      - { alertname: TidingsDiskFailing, eval_time: 3m, exp_alerts: [] }
      - alertname: TidingsDiskFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: j, instance: a, severity: warning }
            exp_annotations:
              summary: The disk of the agent at a is full, failing or hung
              description: Run `tidings doctor` on that host. Free some space or repair the disk before you restart the agent.

  - name: a stale catalog is reported, but short delays are not
    interval: 1m
    input_series:
      - { series: 'tidings_catalog_stale_seconds{job="j", instance="a"}', values: "0x9 15+60x10" }
      - { series: 'tidings_catalog_stale_seconds{job="j", instance="b"}', values: "3x20" }
    alert_rule_test:
      - { alertname: TidingsCatalogStale, eval_time: 9m, exp_alerts: [] }
      - alertname: TidingsCatalogStale
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: j, instance: a, severity: critical }
            exp_annotations:
              summary: The agent at a cannot get catalog changes, so its lookups may be outdated
              description: >-
                Run `tidings doctor` on that host, and allow both TCP and UDP on the gossip port, in both directions.

  - name: evicted records and dropped output are reported once for the cluster
    interval: 1m
    input_series:
      - { series: 'tidings_catalog_evicted_records{job="j", instance="a"}', values: "0x9 7x10" }
      - { series: 'tidings_catalog_dropped_outputs{job="j", instance="a"}', values: "0x9 9x10" }
      - { series: 'tidings_catalog_evicted_records{job="j", instance="b"}', values: "0x20" }
      - { series: 'tidings_catalog_dropped_outputs{job="j", instance="b"}', values: "0x9 1x10" }
    alert_rule_test:
      - { alertname: TidingsCatalogIncomplete, eval_time: 9m, exp_alerts: [] }
      - alertname: TidingsCatalogIncomplete
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: j, severity: critical }
            exp_annotations:
              summary: 2 agent(s) in cluster j have dropped instances or check output from a full catalog
              description: >-
                Deregister instances that are no longer needed, or raise timings.registry.records_bytes_max. Run `tidings
                doctor` to see the agents, what they lack, and which limit they have reached.

  - name: a catalog is reported near either limit, unless it is disabled
    interval: 1m
    input_series:
      - { series: 'tidings_catalog_size_bytes{job="j", instance="a"}', values: "79x9 80x10" }
      - { series: 'tidings_catalog_size_limit_bytes{job="j", instance="a"}', values: "100x20" }
      - { series: 'tidings_catalog_records{job="j", instance="b"}', values: "79x9 80x10" }
      - { series: 'tidings_catalog_records_limit{job="j", instance="b"}', values: "100x20" }
      - { series: 'tidings_catalog_records{job="j", instance="c"}', values: "0x20" }
      - { series: 'tidings_catalog_records_limit{job="j", instance="c"}', values: "0x20" }
    alert_rule_test:
      - { alertname: TidingsCatalogFillingUp, eval_time: 9m, exp_alerts: [] }
      - alertname: TidingsCatalogFillingUp
        eval_time: 16m
        exp_alerts:
          - exp_labels: { job: j, severity: warning }
            exp_annotations:
              summary: The catalog is at least 80% full on 2 agent(s) in cluster j
              description: >-
                Deregister instances that are no longer needed, or raise timings.registry.records_bytes_max. Run `tidings
                doctor` to see the agents, and which limit they are near.

  - name: an owner near its share is named once, even if only other agents report it
    interval: 1m
    input_series:
      - { series: 'tidings_catalog_owner_near_share{job="j", instance="a"}', values: "0x20" }
      - { series: 'tidings_catalog_owner_near_share{job="j", instance="a", node="old"}', values: "_x10 1x10" }
      - { series: 'tidings_catalog_owner_near_share{job="j", instance="b", node="old"}', values: "_x10 1x10" }
    alert_rule_test:
      - { alertname: TidingsCatalogOwnerNearShare, eval_time: 9m, exp_alerts: [] }
      - alertname: TidingsCatalogOwnerNearShare
        eval_time: 12m
        exp_alerts:
          - exp_labels: { job: j, node: old, severity: warning }
            exp_annotations:
              summary: Node old in cluster j has used at least 80% of its share of the catalog
              description: >-
                At its share, an agent rejects new registrations. Look for a client on that node that never deregisters
                its instances, or raise timings.registry.records_bytes_max on every agent.

  - name: lasting problems with tokens are reported, but a restart is not
    interval: 1m
    input_series:
      - { series: 'tidings_dns_denied{instance="a"}', values: "0x9 5+5x10" }
      - { series: 'tidings_dns_denied{instance="b"}', values: "0x7 5x12" }
      - { series: 'tidings_access_cache_age_seconds{instance="a"}', values: "5x9 65+60x10" }
      - { series: 'tidings_access_cache_age_seconds{instance="b"}', values: "5x7 90 150 5x10" }
    alert_rule_test:
      - { alertname: TidingsDnsDenied, eval_time: 9m, exp_alerts: [] }
      - alertname: TidingsDnsDenied
        eval_time: 17m
        exp_alerts:
          - exp_labels: { instance: a, severity: critical }
            exp_annotations:
              summary: a fails DNS queries because of its token
              description: Run `tidings doctor`, and check dns_token and default_token on that agent.
      - { alertname: TidingsTokensStale, eval_time: 9m, exp_alerts: [] }
      - alertname: TidingsTokensStale
        eval_time: 17m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: a may still accept revoked tokens
              description: Run `tidings doctor` to see why that agent cannot reach the store.

  - name: every alert keeps firing while its metrics are missing, and resolves when they are healthy again
    # Minutes 0 to 70 are bad, 71 to 160 have no data, and the rest are healthy.
    interval: 1m
    input_series:
      - { series: 'up{job="j", instance="a"}', values: "1x70 0x89 1x20" }
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "3x70 stale _x89 1x20" }
      - { series: 'tidings_serf_members_failed{job="j", instance="a"}', values: "3x70 stale _x89 0x20" }
      - { series: 'tidings_serf_members_left{job="j", instance="a"}', values: "0x70 stale _x89 0x20" }
      - { series: 'tidings_store_hosts{job="j", instance="a"}', values: "1x70 stale _x89 1x20" }
      - { series: 'tidings_store_hosts_failed{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_store_failure_tolerance{job="j", instance="a"}', values: "0x70 stale _x89 1x20" }
      - { series: 'tidings_store_voters_current{job="j", instance="a"}', values: "2x70 stale _x89 3x20" }
      - { series: 'tidings_store_voters_wanted{job="j", instance="a"}', values: "3x70 stale _x89 3x20" }
      - { series: 'tidings_store_leader_term{job="j", instance="a"}', values: "1x70 stale _x89 1x20" }
      - { series: 'tidings_store_replicas_diverged{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_store_size_bytes{job="j", instance="a"}', values: "5e8x70 stale _x89 1x20" }
      - { series: 'tidings_store_size_limit_bytes{job="j", instance="a"}', values: "5e8x70 stale _x89 5e8x20" }
      - { series: 'tidings_store_takeovers{job="j", instance="a"}', values: "0+1x70 stale _x89 0x20" }
      - { series: 'tidings_store_acl_versions{job="j", instance="a"}', values: "2x70 stale _x89 1x20" }
      - { series: 'tidings_tls_certificate_expiry_timestamp_seconds{job="j", instance="a"}', values: "0x70 stale _x89 1e9x20" }
      - { series: 'tidings_store_tls_expiry_timestamp_seconds{job="j", instance="a"}', values: "0x70 stale _x89 1e9x20" }
      - { series: 'tidings_store_tls_problems{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_http_requests{job="j", instance="a", route="/v1/kv/*", status="500"}', values: "0+1x70 stale _x89 0x20" }
      - { series: 'tidings_dns_denied{job="j", instance="a"}', values: "0+1x70 stale _x89 0x20" }
      - { series: 'tidings_access_cache_age_seconds{job="j", instance="a"}', values: "99x70 stale _x89 1x20" }
      - { series: 'tidings_store_backups_failing{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_store_last_backup_timestamp_seconds{job="j", instance="a"}', values: "-20000x70 stale _x89 9000x20" }
      - { series: 'tidings_catalog_services_unavailable{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_catalog_stale_seconds{job="j", instance="a"}', values: "99x70 stale _x89 0x20" }
      - { series: 'tidings_catalog_evicted_records{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_catalog_records{job="j", instance="a"}', values: "9x70 stale _x89 1x20" }
      - { series: 'tidings_catalog_records_limit{job="j", instance="a"}', values: "9x70 stale _x89 9x20" }
      - { series: 'tidings_catalog_owner_near_share{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_agent_disk_failing{job="j", instance="a"}', values: "1x70 stale _x89 0x20" }
      - { series: 'tidings_memberlist_health_score{job="j", instance="a"}', values: "5x70 stale _x89 0x20" }
    promql_expr_test:
      # All alerts but the three about scrapes.
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{ labels: '{}', value: 26 }]
      - expr: count(ALERTS{alertstate="firing"})
        eval_time: 160m
        exp_samples: [{ labels: '{}', value: 28 }]
      - expr: count by (alertname) (ALERTS)
        eval_time: 164m
        exp_samples: [{ labels: '{alertname="TidingsClusterUnreachable"}', value: 1 }]
      - { expr: 'ALERTS', eval_time: 167m, exp_samples: [] }

  - name: a cluster without metrics is reported, whatever its job is called, but a short gap or another program is not
    interval: 1m
    input_series:
      - { series: 'up{job="tidings", instance="never-scraped"}', values: "0x1500" }
      - { series: 'up{job="down", instance="a"}', values: "1x9 0x1490" }
      - { series: 'tidings_serf_members{job="down", instance="a"}', values: "1x9 stale" }
      - { series: 'up{job="removed", instance="a"}', values: "1x9 stale" }
      - { series: 'tidings_serf_members{job="removed", instance="a"}', values: "1x9 stale" }
      - { series: 'up{job="restarted", instance="a"}', values: "1x9 0 1x1490" }
      - { series: 'tidings_serf_members{job="restarted", instance="a"}', values: "1x9 stale 1x1490" }
      - { series: 'up{job="node", instance="a"}', values: "1x9 0x1490" }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 11m
        exp_samples: [{ labels: '{job="tidings"}', value: 1 }]
      - expr: count by (job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 12m
        exp_samples:
          - { labels: '{job="tidings"}', value: 1 }
          - { labels: '{job="down"}', value: 1 }
          - { labels: '{job="removed"}', value: 1 }
      # A removed job is forgotten after a day.
      - expr: count by (job) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 25h
        exp_samples:
          - { labels: '{job="tidings"}', value: 1 }
          - { labels: '{job="down"}', value: 1 }

  - name: rules without a job are reported
    interval: 1m
    input_series:
      - { series: 'up{job="node", instance="a"}', values: "1x9" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="TidingsJobMissing"}', value: 1 }]

  - name: the alerts of an agent that is down last until its target is removed
    interval: 1m
    input_series:
      - { series: 'up{job="j", instance="a"}', values: "1x30" }
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "2x30" }
      - { series: 'up{job="j", instance="b"}', values: "1x9 0x9 stale" }
      - { series: 'tidings_serf_members{job="j", instance="b"}', values: "2x9 stale" }
      - { series: 'tidings_agent_disk_failing{job="j", instance="b"}', values: "1x9 stale" }
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - { labels: '{alertname="TidingsDiskFailing", instance="b"}', value: 1 }
          - { labels: '{alertname="TidingsAgentUnreachable", instance="b"}', value: 1 }
      - { expr: 'ALERTS', eval_time: 23m, exp_samples: [] }

  - name: no alert resolves if all targets vanish, one after the other
    interval: 1m
    input_series:
      - { series: 'up{job="j", instance="a"}', values: "1x10 stale" }
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "2x10 stale" }
      - { series: 'up{job="j", instance="b"}', values: "0x9 stale" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="TidingsAgentUnreachable", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{}', value: 1 }]

  - name: a store outage lasts while the store host is down, even after the other agents have forgotten the host
    interval: 1m
    input_series:
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "1x1600" }
      - { series: 'tidings_store_hosts{job="j", instance="a"}', values: "1x9 0x1590" }
      - { series: 'up{job="j", instance="b"}', values: "1x9 0x1540 stale" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="TidingsStoreUnavailable", alertstate="firing"})
        eval_time: 25h
        exp_samples: [{ labels: '{}', value: 1 }]
      - { expr: 'ALERTS', eval_time: 26h, exp_samples: [] }

  - name: a store is unavailable if it never had a leader, or if no agent can confirm its tokens
    interval: 1m
    input_series:
      - { series: 'tidings_store_leader_term{job="empty", instance="a"}', values: "0x3" }
      - { series: 'tidings_access_cache_age_seconds{job="silent", instance="a"}', values: "90x3" }
      - { series: 'tidings_access_cache_age_seconds{job="working", instance="a"}', values: "90x3" }
      - { series: 'tidings_access_cache_age_seconds{job="working", instance="b"}', values: "5x3" }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="TidingsStoreUnavailable", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{job="empty"}', value: 1 }, { labels: '{job="silent"}', value: 1 }]

  - name: requests are failing only if none on the route has succeeded for minutes
    interval: 1m
    input_series:
      - { series: 'tidings_http_requests{instance="broken", route="/v1/kv/*", status="500"}', values: "0+5x9" }
      - { series: 'tidings_http_requests{instance="broken", route="/v1/kv/*", status="200"}', values: "7x9" }
      - { series: 'tidings_http_requests{instance="mixed", route="/v1/kv/*", status="500"}', values: "0+5x9" }
      - { series: 'tidings_http_requests{instance="mixed", route="/v1/kv/*", status="404"}', values: "0+1x9" }
      - { series: 'tidings_http_requests{instance="election", route="/v1/kv/*", status="500"}', values: "0x3 5x5" }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="TidingsRequestsFailing"})
        eval_time: 6m
        exp_samples: [{ labels: '{instance="broken"}', value: 1 }]

  - name: a member that keeps failing is critical until a server says otherwise
    interval: 1m
    input_series:
      - { series: 'tidings_serf_members{job="lasting", instance="a"}', values: "1x12" }
      - { series: 'tidings_cluster_members_failing{job="lasting", instance="a"}', values: "0 1x4 stale _x3 0x3" }
      - { series: 'tidings_cluster_members_failing{job="brief", instance="a"}', values: "0 1 0 1 1 0x8" }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="TidingsMembersFailing", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{job="lasting"}', value: 1 }]
      - expr: count by (job) (ALERTS{alertname="TidingsMembersFailing", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{job="lasting"}', value: 1 }]
      - { expr: 'ALERTS{alertname="TidingsMembersFailing"}', eval_time: 12m, exp_samples: [] }

  - name: a client that missed a renewal causes a warning until a server says otherwise
    interval: 1m
    input_series:
      - { series: 'tidings_serf_members{job="lagging", instance="a"}', values: "1x20" }
      - { series: 'tidings_cluster_members_expiring{job="lagging", instance="a"}', values: "2x12 stale _x3 0x3" }
      - { series: 'tidings_store_tls_renewal_timestamp_seconds{job="lagging", instance="a"}', values: "9999999x20" }
      - { series: 'tidings_cluster_members_expiring{job="all", instance="a"}', values: "2x20" }
      - { series: 'tidings_store_tls_renewal_timestamp_seconds{job="all", instance="a"}', values: "0x20" }
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="TidingsMembersExpiring", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{job="lagging"}', value: 1 }]
      - { expr: 'ALERTS{alertname="TidingsMembersExpiring"}', eval_time: 19m, exp_samples: [] }

  - name: errors from before an agent's restart cause no alert after it
    interval: 15s
    input_series:
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "1x60" }
      - { series: 'tidings_http_requests{job="j", instance="a", route="/v1/kv/*", status="500"}', values: "_x20 1 5 9 13 17 stale" }
      - { series: 'tidings_cluster_members_failing{job="j", instance="a"}', values: "0x20 1x3 stale" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{severity="critical"}[15m])', eval_time: 15m, exp_samples: [] }

  - name: a restart prevents an alert only if it ends the errors before the alert fires
    interval: 15s
    input_series:
      - { series: 'tidings_serf_members{job="j", instance="repaired"}', values: "3x60" }
      - { series: 'tidings_dns_denied{job="j", instance="repaired"}', values: "0x3 10+10x8 0x40" }
      - { series: 'tidings_http_requests{job="j", instance="repaired", route="/v1/kv/*", status="500"}', values: "_x3 10+10x8 stale" }
      - { series: 'up{job="j", instance="broken"}', values: "1x60" }
      - { series: 'tidings_serf_members{job="j", instance="broken"}', values: "3x60" }
      - { series: 'tidings_dns_denied{job="j", instance="broken"}', values: "0x3 10+10x8 0 10+10x10 0x3 10+10x20" }
      - series: 'tidings_http_requests{job="j", instance="broken", route="/v1/kv/*", status="500"}'
        values: "_x3 10+10x8 stale 10+10x10 stale _x3 10+10x20"
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{instance="repaired", alertstate="firing"}[10m])', eval_time: 10m, exp_samples: [] }
      - expr: count by (instance) (ALERTS{alertname=~"TidingsDnsDenied|TidingsRequestsFailing", alertstate="firing"})
        eval_time: 6m30s
        exp_samples: [{ labels: '{instance="broken"}', value: 2 }]

  - name: denied queries cause no alert while most queries succeed
    interval: 15s
    input_series:
      - { series: 'tidings_dns_denied{job="j", instance="two restarts"}', values: "0x3 2x7 4x30" }
      - { series: 'tidings_dns_domain_query{job="j", instance="two restarts"}', values: "0+100x3 50+100x7 50+100x30" }
      - { series: 'tidings_dns_denied{job="j", instance="repaired"}', values: "0x3 100+100x7 2x30" }
      - { series: 'tidings_dns_domain_query{job="j", instance="repaired"}', values: "0+100x11 100+100x30" }
      - { series: 'tidings_dns_denied{job="j", instance="broken"}', values: "0x3 100+100x38" }
      - { series: 'tidings_dns_domain_query{job="j", instance="broken"}', values: "0+100x42" }
    promql_expr_test:
      - expr: count by (instance) (count_over_time(ALERTS{alertname="TidingsDnsDenied", alertstate="firing"}[10m]))
        eval_time: 10m
        exp_samples: [{ labels: '{instance="broken"}', value: 1 }]

  - name: the delay of an alert does not start again after a gap in the metrics
    interval: 1m
    input_series:
      - { series: 'up{job="short", instance="a"}', values: "1x7 0 1x15" }
      - { series: 'tidings_serf_members{job="short", instance="a"}', values: "3x7 stale 3x15" }
      - { series: 'tidings:members_alive{job="short", instance="a"}', values: "1x7 stale 1x15" }
      - { series: 'tidings:members_alive{job="short", instance="b"}', values: "2x7 stale 2x15" }
      - { series: 'tidings_cluster_members_failing{job="short", instance="a"}', values: "1x7 stale 1x15" }
      - { series: 'tidings_catalog_service_down{job="short", instance="a"}', values: "0x7 stale 0x15" }
      - { series: 'tidings_catalog_service_down{job="short", instance="a", service="web"}', values: "1x7 stale 1x15" }
      - { series: 'tidings_dns_denied{job="short", instance="a"}', values: "0+10x7 stale 500+10x15" }
      - { series: 'tidings_http_requests{job="short", instance="a", route="/v1/kv/*", status="500"}', values: "0+10x7 stale 500+10x15" }
      - { series: 'up{job="long", instance="a"}', values: "1x7 0x2 1x15" }
      - { series: 'tidings_serf_members{job="long", instance="a"}', values: "3x7 stale _x2 3x15" }
      - { series: 'tidings:members_alive{job="long", instance="a"}', values: "1x7 stale _x2 1x15" }
      - { series: 'tidings:members_alive{job="long", instance="b"}', values: "2x7 stale _x2 2x15" }
      - { series: 'tidings_cluster_members_failing{job="long", instance="a"}', values: "1x7 stale _x2 1x15" }
      - { series: 'tidings_catalog_service_down{job="long", instance="a"}', values: "0x7 stale _x2 0x15" }
      - { series: 'tidings_catalog_service_down{job="long", instance="a", service="web"}', values: "1x7 stale _x2 1x15" }
      - { series: 'tidings_dns_denied{job="long", instance="a"}', values: "0+10x7 stale _x2 500+10x15" }
      - { series: 'tidings_http_requests{job="long", instance="a", route="/v1/kv/*", status="500"}', values: "0+10x7 stale _x2 500+10x15" }
    promql_expr_test:
      # Each of the five alerts fires at all 12 evaluations.
      - expr: count by (job) (count_over_time(ALERTS{severity="critical", alertstate="firing"}[11m30s]) == 12)
        eval_time: 18m
        exp_samples: [{ labels: '{job="short"}', value: 5 }, { labels: '{job="long"}', value: 5 }]

  - name: a service stays unavailable while its host reboots
    interval: 1m
    input_series:
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "3x15" }
      - { series: 'tidings_catalog_service_down{job="j", instance="a"}', values: "0x15" }
      - { series: 'tidings_catalog_service_down{job="j", instance="a", service="web"}', values: "1x4 stale _ 1x8" }
      - { series: 'tidings_catalog_service_vanished{job="j", instance="a", service="web"}', values: "_x5 1 1 stale" }
    promql_expr_test:
      - expr: sum(count_over_time(ALERTS{alertname="TidingsServiceUnavailable", alertstate="firing"}[9m30s]))
        eval_time: 13m
        exp_samples: [{ labels: '{}', value: 10 }]

  - name: an unavailable service that loses its last instance stays unavailable
    interval: 1m
    input_series:
      - { series: 'tidings_serf_members{job="j", instance="a"}', values: "1x15" }
      - { series: 'tidings_catalog_service_down{job="j", instance="a"}', values: "0x15" }
      - { series: 'tidings_catalog_service_down{job="j", instance="a", service="web"}', values: "1x4 stale" }
      - { series: 'tidings_catalog_service_down{job="j", instance="a", service="repaired"}', values: "1x4 stale" }
      - { series: 'tidings_catalog_service_down{job="j", instance="a", service="retired"}', values: "_x4 1 stale" }
      - { series: 'tidings_catalog_service_vanished{job="j", instance="a", service="web"}', values: "_x5 1x5 stale" }
      - { series: 'tidings_catalog_service_vanished{job="j", instance="a", service="retired"}', values: "_x5 1x10" }
    promql_expr_test:
      - expr: count by (service, alertstate) (ALERTS{alertname="TidingsServiceUnavailable"})
        eval_time: 9m
        exp_samples: [{ labels: '{service="web", alertstate="firing"}', value: 1 }]
      - { expr: 'ALERTS{alertname="TidingsServiceUnavailable"}', eval_time: 13m, exp_samples: [] }

  - name: a store is full only if a majority cannot write
    interval: 1m
    input_series:
      - { series: 'tidings_store_size_bytes{job="j", instance="a"}', values: "96x9" }
      - { series: 'tidings_store_size_limit_bytes{job="j", instance="a"}', values: "100x9" }
      - { series: 'tidings_store_size_bytes{job="j", instance="b"}', values: "90x4 96x4" }
      - { series: 'tidings_store_size_limit_bytes{job="j", instance="b"}', values: "100x9" }
      - { series: 'tidings_store_size_bytes{job="j", instance="c"}', values: "90x9" }
      - { series: 'tidings_store_size_limit_bytes{job="j", instance="c"}', values: "100x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="TidingsStoreFull"}', eval_time: 4m, exp_samples: [] }
      - expr: count(ALERTS{alertname="TidingsStoreFull", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{}', value: 1 }]
