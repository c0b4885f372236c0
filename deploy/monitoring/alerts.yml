# Prometheus alert rules for kvorum. Each has an entry in docs/operations/runbook.md.
# They expect one scrape job per cluster (or per cluster and namespace), with "kvorum" in its name.
groups:
  - name: kvorum
    rules:
      - alert: KvorumMemberDown
        expr: up{job=~".*kvorum.*"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped.'
          runbook: docs/operations/runbook.md#kvorummemberdown

      # The first part finds one cluster among several for a day. The second finds the absence of all for good.
      - alert: KvorumTargetsMissing
        expr: >-
          (group by (job, namespace) (last_over_time(up{job=~".*kvorum.*"}[1d]))
          unless group by (job, namespace) (up{job=~".*kvorum.*"}))
          or on () absent(up{job=~".*kvorum.*"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Prometheus has no targets for {{ or $labels.job "any kvorum cluster" }}.
          runbook: docs/operations/runbook.md#kvorumtargetsmissing

      - alert: KvorumMemberUnavailable
        expr: >-
          max by (job, namespace, peer) (label_replace(
          kvorum_cluster_member_available == 0 and ignoring (member) kvorum_raft_is_leader == 1,
          "peer", "$1", "member", "(.*)"))
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.peer }} does not respond, or does not store and apply entries.
          runbook: docs/operations/runbook.md#kvorummemberunavailable

      - alert: KvorumLinkDown
        expr: max by (job, namespace, members) (kvorum_cluster_link_down) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The link between the members {{ $labels.members }} is down.
          runbook: docs/operations/runbook.md#kvorumlinkdown

      - alert: KvorumNoFailureTolerance
        expr: >-
          max by (job, namespace) (kvorum_cluster_failures_tolerated and kvorum_cluster_voters > 2
          and kvorum_raft_is_leader == 1) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: One more failure stops the cluster {{ $labels.job }}.
          runbook: docs/operations/runbook.md#kvorumnofailuretolerance

      # Nodes that have joined wait as learners until a pair can be promoted.
      - alert: KvorumRestoreIncomplete
        expr: >-
          max by (job, namespace) (kvorum_cluster_not_joined) > 0
          or (max by (job, namespace) (kvorum_cluster_voters) == 1 and
          (max by (job, namespace) (kvorum_cluster_learners) > 0 or count by (job, namespace) (up{job=~".*kvorum.*"}) > 1))
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Nodes of {{ $labels.job }} have not become voters.
          runbook: docs/operations/runbook.md#kvorumrestoreincomplete

      - alert: KvorumNoLeader
        expr: max by (job, namespace) (kvorum_raft_has_leader or 0 * up{job=~".*kvorum.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The cluster {{ $labels.job }} has no leader.
          runbook: docs/operations/runbook.md#kvorumnoleader

      - alert: KvorumFrequentLeaderChanges
        expr: max by (job, namespace) (increase(kvorum_raft_leader_changes_total[15m])) > 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.job }} changes often.
          runbook: docs/operations/runbook.md#kvorumfrequentleaderchanges

      - alert: KvorumMembersDiverged
        expr: kvorum_members_differ == 1 or increase(kvorum_histories_differ_total[15m]) > 0
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has found members with different data.'
          runbook: docs/operations/runbook.md#kvorummembersdiverged

      - alert: KvorumTwoClusters
        expr: >-
          max by (job, namespace) (kvorum_cluster_foreign_nodes) > 0
          or count by (job, namespace) (count by (job, namespace, cluster_id) (kvorum_cluster_info)) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The nodes of {{ $labels.job }} have two cluster ids.
          runbook: docs/operations/runbook.md#kvorumtwoclusters

      # The delay is longer than the window, so the writes that one election interrupts do not raise the alert.
      - alert: KvorumWritesFailing
        expr: >-
          sum by (job, namespace) (rate(kvorum_writes_failed_total[3m]))
          > 0.01 * (sum by (job, namespace) (rate(kvorum_writes_failed_total[3m]))
          + sum by (job, namespace) (rate(kvorum_write_duration_seconds_count[3m])))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: More than 1% of the writes to {{ $labels.job }} fail.
          runbook: docs/operations/runbook.md#kvorumwritesfailing

      - alert: KvorumSlowRequests
        expr: >-
          label_replace(histogram_quantile(0.99, rate(kvorum_write_duration_seconds_bucket[3m])), "kind", "write", "", "") > 0.5
          or label_replace(histogram_quantile(0.99, rate(kvorum_read_duration_seconds_bucket[3m])), "kind", "read", "", "") > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: More than 1% of the {{ $labels.kind }}s on {{ $labels.instance }} take over 500 ms.
          runbook: docs/operations/runbook.md#kvorumslowrequests

      - alert: KvorumApplyLag
        expr: kvorum_apply_lag_seconds > 5
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is more than 5 s behind in applying committed entries.'
          runbook: docs/operations/runbook.md#kvorumapplylag

      - alert: KvorumFollowerLagging
        expr: >-
          max by (job, namespace, peer) (kvorum_raft_follower_lag_seconds
          and kvorum_raft_follower_silence_seconds < 10) > 30
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Member {{ $labels.peer }} is more than 30 s behind the leader.
          runbook: docs/operations/runbook.md#kvorumfollowerlagging

      - alert: KvorumStorageHung
        expr: kvorum_storage_call_pending_seconds > 10
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A storage call of {{ $labels.instance }} has not finished for more than 10 s.
          runbook: docs/operations/runbook.md#kvorumstoragehung

      - alert: KvorumSlowDisk
        expr: histogram_quantile(0.99, rate(kvorum_log_sync_duration_seconds_bucket[3m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} is slow: p99 fsync latency is above 100 ms.'
          runbook: docs/operations/runbook.md#kvorumslowdisk

      # The sizing rule of docs/operations/capacity.md.
      - alert: KvorumDiskSpaceLow
        expr: kvorum_disk_free_bytes + kvorum_db_bytes + kvorum_log_bytes < kvorum_disk_required_bytes
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} is too small for its data.
          runbook: docs/operations/runbook.md#kvorumdiskspacelow

      - alert: KvorumDiskFillingUp
        expr: predict_linear(kvorum_disk_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The disk of {{ $labels.instance }} will be full within four hours.
          runbook: docs/operations/runbook.md#kvorumdiskfillingup

      - alert: KvorumNoSpace
        expr: kvorum_refuses_writes == 1 unless kvorum_store_quota_exceeded == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has no space for writes.'
          runbook: docs/operations/runbook.md#kvorumnospace

      - alert: KvorumHistoryDropped
        expr: sum by (job, namespace) (increase(kvorum_history_drops_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: The cluster {{ $labels.job }} has dropped history because a voter was short of disk space.
          runbook: docs/operations/runbook.md#kvorumhistorydropped

      # The second part needs the job that scrapes /v1/kit/metrics. The cause is dropped, because a change of a label would restart `for`.
      - alert: KvorumBacklogGrowing
        expr: >-
          max without (cause) (kvorum_gc_debt_growing) == 1
          or max by (job, namespace, prefix) (kvorum_kit_retention_behind{cause!="unused"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Deletions on {{ or $labels.instance $labels.prefix }} fall further and further behind.'
          runbook: docs/operations/runbook.md#kvorumbackloggrowing

      - alert: KvorumQuotaWarning
        expr: >-
          max by (job, namespace) (kvorum_store_quota_warning unless kvorum_store_quota_exceeded == 1) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The store of {{ $labels.job }} is near its quota.
          runbook: docs/operations/runbook.md#kvorumquotawarning

      - alert: KvorumQuotaReached
        expr: max by (job, namespace) (kvorum_store_quota_exceeded) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The store of {{ $labels.job }} is at its quota.
          runbook: docs/operations/runbook.md#kvorumquotareached

      - alert: KvorumLeasesNearLimit
        expr: >-
          max by (job, namespace) (kvorum_lease_usage_ratio) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leases and expiring keys of {{ $labels.job }} are near a limit.
          runbook: docs/operations/runbook.md#kvorumleasesnearlimit

      - alert: KvorumSessionsNearLimit
        expr: >-
          max by (job, namespace) (kvorum_session_usage_ratio) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The client sessions of {{ $labels.job }} are near a limit.
          runbook: docs/operations/runbook.md#kvorumsessionsnearlimit

      - alert: KvorumWatchesNearLimit
        expr: >-
          kvorum_watch_usage_ratio >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The watches on {{ $labels.instance }} are near a limit. Run kvorum top --sort watches.
          runbook: docs/operations/runbook.md#kvorumwatchesnearlimit

      - alert: KvorumConnectionsNearLimit
        expr: >-
          kvorum_connection_usage_ratio >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The connections on {{ $labels.instance }} are near a limit. Run kvorum top --sort connections.
          runbook: docs/operations/runbook.md#kvorumconnectionsnearlimit

      - alert: KvorumTokensNearLimit
        expr: >-
          max by (job, namespace) (kvorum_token_usage_ratio) >= 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The logins and tokens of {{ $labels.job }} are near a limit.
          runbook: docs/operations/runbook.md#kvorumtokensnearlimit

      - alert: KvorumBackupFailing
        expr: kvorum_backup_failing == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The last scheduled backup of {{ $labels.instance }} failed.
          runbook: docs/operations/runbook.md#kvorumbackupfailing

      - alert: KvorumBackupTooOld
        expr: kvorum_backup_age_seconds > 2 * (kvorum_backup_interval_seconds > 0)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} has had no good backup for two intervals.'
          runbook: docs/operations/runbook.md#kvorumbackuptooold

      - alert: KvorumScrubOverdue
        expr: kvorum_scrub_age_seconds > 2 * (kvorum_scrub_interval_seconds > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has completed no scrub for two intervals.'
          runbook: docs/operations/runbook.md#kvorumscruboverdue

      - alert: KvorumRepairPending
        expr: kvorum_scrub_repair_pending == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.instance }} is corrupt and cannot be repaired yet.'
          runbook: docs/operations/runbook.md#kvorumrepairpending

      - alert: KvorumCertificateExpiring
        expr: kvorum_certificate_left_seconds < 14 * 86400 >= 3 * 86400
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The certificate "{{ $labels.certificate }}" of {{ $labels.instance }} expires within 14 days.
          runbook: docs/operations/runbook.md#kvorumcertificateexpiring

      - alert: KvorumCertificateExpiryImminent
        expr: kvorum_certificate_left_seconds < 3 * 86400
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The certificate "{{ $labels.certificate }}" of {{ $labels.instance }} expires within 3 days, or has expired.
          runbook: docs/operations/runbook.md#kvorumcertificateexpiryimminent

      - alert: KvorumClientCertificateExpiring
        expr: min by (job, namespace, user) (kvorum_client_certificate_left_seconds) < 14 * 86400
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A client certificate of the user "{{ $labels.user }}" expires within 14 days, or has expired.
          runbook: docs/operations/runbook.md#kvorumclientcertificateexpiring

      - alert: KvorumOpenToAnyone
        expr: kvorum_open_to_anyone == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} accepts clients without authentication.'
          runbook: docs/operations/runbook.md#kvorumopentoanyone

      - alert: KvorumHighRoundTrip
        expr: >-
          kvorum_raft_follower_round_trip_seconds > ignoring (peer) group_left () kvorum_raft_election_timeout_seconds / 3
          and kvorum_raft_follower_silence_seconds < 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Round trips from {{ $labels.instance }} to {{ $labels.peer }} exceed a third of the election timeout.
          runbook: docs/operations/runbook.md#kvorumhighroundtrip

      - alert: KvorumClockOffset
        expr: abs(kvorum_wall_clock_seconds - timestamp(kvorum_wall_clock_seconds)) > 3
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The clock of {{ $labels.instance }} differs from that of Prometheus.
          runbook: docs/operations/runbook.md#kvorumclockoffset

      - alert: KvorumFileDescriptorsLow
        expr: >-
          process_open_fds{job=~".*kvorum.*"} > 0.8 * process_max_fds
          or increase(kvorum_descriptor_shortages_total[15m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is short of file descriptors.'
          runbook: docs/operations/runbook.md#kvorumfiledescriptorslow

      - alert: KvorumOverloaded
        expr: rate(kvorum_writes_refused_total{code="OVERLOADED"}[5m]) > 0 or ignoring (code) rate(kvorum_write_backlog_reports_total[5m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} gets writes faster than the cluster applies them.'
          runbook: docs/operations/runbook.md#kvorumoverloaded

      - alert: KvorumEventLoopLag
        expr: nodejs_eventloop_lag_p99_seconds{job=~".*kvorum.*"} > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The event loop of {{ $labels.instance }} is delayed by more than 100 ms.
          runbook: docs/operations/runbook.md#kvorumeventlooplag

      - alert: KvorumLogLinesLost
        expr: >-
          increase(kvorum_log_lines_lost_total[15m]) > 0
          or increase(kvorum_audit_records_lost_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} has dropped log lines or audit records.'
          runbook: docs/operations/runbook.md#kvorumloglineslost

  # These need a job that scrapes /v1/kit/metrics, without "kvorum" in its name (docs/guides/kit.md).
  - name: kvorum-kit
    rules:
      - alert: KvorumKitDeadLetters
        expr: max by (job, namespace, prefix) (kvorum_kit_dead) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The task queue {{ $labels.prefix }} has dead letters.
          runbook: docs/operations/runbook.md#kvorumkitdeadletters

      - alert: KvorumKitStuck
        expr: max by (job, namespace, prefix) (kvorum_kit_stuck) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The task queue {{ $labels.prefix }} has stuck sagas.
          runbook: docs/operations/runbook.md#kvorumkitstuck

      - alert: KvorumKitBlocked
        expr: max by (job, namespace, prefix) (kvorum_kit_blocked) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Work in {{ $labels.prefix }} is blocked until an operator acts.
          runbook: docs/operations/runbook.md#kvorumkitblocked

      - alert: KvorumKitBacklog
        expr: >-
          max by (job, namespace, prefix) (kvorum_kit_oldest_ready_age_seconds) > 900
          unless max by (job, namespace, prefix) (kvorum_kit_paused) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Work in {{ $labels.prefix }} has been ready for more than 15 minutes.
          runbook: docs/operations/runbook.md#kvorumkitbacklog

      - alert: KvorumKitBusyKey
        expr: >-
          max by (job, namespace, prefix) (kvorum_kit_busy_key_age_seconds) > 900
          unless max by (job, namespace, prefix) (kvorum_kit_paused) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A task in {{ $labels.prefix }} has waited for a busy ordering key for more than 15 minutes.
          runbook: docs/operations/runbook.md#kvorumkitbusykey

      - alert: KvorumKitScheduleOverdue
        expr: max by (job, namespace, prefix) (kvorum_kit_overdue_schedules) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A schedule of {{ $labels.prefix }} does not fire.
          runbook: docs/operations/runbook.md#kvorumkitscheduleoverdue

      - alert: KvorumKitUnreadable
        expr: >-
          max by (job, namespace, prefix) (kvorum_kit_readable) == 0
          or (max by (job, namespace, prefix) (last_over_time(kvorum_kit_readable[1d])) unless max by (job, namespace, prefix) (kvorum_kit_readable))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus gets no figures for {{ $labels.prefix }}.
          runbook: docs/operations/runbook.md#kvorumkitunreadable
