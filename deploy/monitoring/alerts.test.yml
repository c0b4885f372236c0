# Run with: promtool test rules alerts.test.yml
# Each alert has one case in which it fires, after its delay, and a similar one in which it does not.
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  - name: KvorumMemberDown fires
    interval: 1m
    input_series:
      - series: up{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumMemberDown, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumMemberDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 cannot be scraped.
              runbook: docs/operations/runbook.md#kvorummemberdown
  - name: KvorumMemberDown stays quiet
    interval: 1m
    input_series:
      - series: up{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumMemberDown, eval_time: 20m, exp_alerts: [] }

  - name: KvorumTargetsMissing fires
    interval: 1m
    input_series:
      - series: up{job="kvorum", instance="n1"}
        values: 1+0x10 stale
      - series: up{job="kvorum-b", instance="n1"}
        values: 1+0x30 stale
    alert_rule_test:
      - { alertname: KvorumTargetsMissing, eval_time: 12m, exp_alerts: [] }
      - alertname: KvorumTargetsMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: Prometheus has no targets for kvorum.
              runbook: docs/operations/runbook.md#kvorumtargetsmissing
      - alertname: KvorumTargetsMissing
        eval_time: 25h
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Prometheus has no targets for any kvorum cluster.
              runbook: docs/operations/runbook.md#kvorumtargetsmissing
  - name: KvorumTargetsMissing stays quiet
    interval: 1m
    input_series:
      - series: up{job="kvorum", instance="n1"}
        values: 1+0x10 stale
      - series: up{job="kvorum", instance="n2"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumTargetsMissing, eval_time: 20m, exp_alerts: [] }

  - name: KvorumMemberUnavailable fires
    interval: 1m
    input_series:
      - series: kvorum_cluster_member_available{job="kvorum", instance="n1", member="n3"}
        values: 0+0x30
      - series: kvorum_cluster_member_available{job="kvorum", instance="n1", member="n2"}
        values: 0+0x30
      - series: kvorum_raft_is_leader{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumMemberUnavailable, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumMemberUnavailable
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, peer: n2 }
            exp_annotations:
              summary: Member n2 does not respond, or does not store and apply entries.
              runbook: docs/operations/runbook.md#kvorummemberunavailable
          - exp_labels: { severity: warning, job: kvorum, peer: n3 }
            exp_annotations:
              summary: Member n3 does not respond, or does not store and apply entries.
              runbook: docs/operations/runbook.md#kvorummemberunavailable
  - name: KvorumMemberUnavailable stays quiet
    interval: 1m
    input_series:
      - series: kvorum_cluster_member_available{job="kvorum", instance="n1", member="n3"}
        values: 1+0x30
      - series: kvorum_raft_is_leader{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_cluster_member_available{job="kvorum", instance="n2", member="n3"}
        values: 0+0x30
      - series: kvorum_raft_is_leader{job="kvorum", instance="n2"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumMemberUnavailable, eval_time: 20m, exp_alerts: [] }

  - name: KvorumLinkDown fires
    interval: 1m
    input_series:
      - series: kvorum_cluster_link_down{job="kvorum", instance="n1", members="n2,n3"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumLinkDown, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumLinkDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, members: 'n2,n3' }
            exp_annotations:
              summary: The link between the members n2,n3 is down.
              runbook: docs/operations/runbook.md#kvorumlinkdown
  - name: KvorumLinkDown stays quiet
    interval: 1m
    input_series:
      - series: kvorum_cluster_link_down{job="kvorum", instance="n1", members="n2,n3"}
        values: 1 0+0x30
    alert_rule_test:
      - { alertname: KvorumLinkDown, eval_time: 2m, exp_alerts: [] }
  - name: KvorumNoFailureTolerance fires
    interval: 1m
    input_series:
      - series: kvorum_cluster_failures_tolerated{job="kvorum", instance="n1"}
        values: 0+0x30
      - series: kvorum_cluster_voters{job="kvorum", instance="n1"}
        values: 3+0x30
      - series: kvorum_raft_is_leader{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumNoFailureTolerance, eval_time: 1m, exp_alerts: [] }
      - alertname: KvorumNoFailureTolerance
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: One more failure stops the cluster kvorum.
              runbook: docs/operations/runbook.md#kvorumnofailuretolerance
  - name: KvorumNoFailureTolerance stays quiet
    interval: 1m
    input_series:
      - series: kvorum_cluster_failures_tolerated{job="kvorum", instance="n1"}
        values: 0+0x30
      - series: kvorum_cluster_voters{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_raft_is_leader{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumNoFailureTolerance, eval_time: 20m, exp_alerts: [] }

  - name: KvorumRestoreIncomplete fires
    interval: 1m
    input_series:
      - series: kvorum_cluster_not_joined{job="kvorum", instance="n1"}
        values: 2+0x30
      - series: kvorum_cluster_voters{job="kvorum", instance="n1"}
        values: 3+0x30
      - series: kvorum_cluster_voters{job="kvorum-b", instance="n1"}
        values: 1+0x30
      - series: kvorum_cluster_learners{job="kvorum-b", instance="n1"}
        values: 1+0x30
      - series: kvorum_cluster_voters{job="kvorum-c", instance="n1"}
        values: 1+0x30
      - series: up{job="kvorum-c", instance="n1"}
        values: 1+0x30
      - series: up{job="kvorum-c", instance="n2"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumRestoreIncomplete, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumRestoreIncomplete
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: Nodes of kvorum have not become voters.
              runbook: docs/operations/runbook.md#kvorumrestoreincomplete
          - exp_labels: { severity: critical, job: kvorum-b }
            exp_annotations:
              summary: Nodes of kvorum-b have not become voters.
              runbook: docs/operations/runbook.md#kvorumrestoreincomplete
          - exp_labels: { severity: critical, job: kvorum-c }
            exp_annotations:
              summary: Nodes of kvorum-c have not become voters.
              runbook: docs/operations/runbook.md#kvorumrestoreincomplete
  - name: KvorumRestoreIncomplete stays quiet
    interval: 1m
    input_series:
      - series: kvorum_cluster_not_joined{job="kvorum", instance="n1"}
        values: 2+0x5 0+0x25
      - series: kvorum_cluster_voters{job="kvorum", instance="n1"}
        values: 1+0x5 3+0x25
      - series: kvorum_cluster_learners{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_cluster_voters{job="kvorum-b", instance="n1"}
        values: 1+0x30
      - series: kvorum_cluster_learners{job="kvorum-b", instance="n1"}
        values: 0+0x30
      - series: up{job="kvorum-b", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumRestoreIncomplete, eval_time: 20m, exp_alerts: [] }

  - name: KvorumNoLeader fires
    interval: 1m
    input_series:
      - series: up{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumNoLeader, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumNoLeader
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: The cluster kvorum has no leader.
              runbook: docs/operations/runbook.md#kvorumnoleader
  - name: KvorumNoLeader stays quiet
    interval: 1m
    input_series:
      - series: kvorum_raft_has_leader{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: up{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: up{job="kvorum", instance="n2"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumNoLeader, eval_time: 20m, exp_alerts: [] }

  - name: KvorumFrequentLeaderChanges fires
    interval: 1m
    input_series:
      - series: kvorum_raft_leader_changes_total{job="kvorum", instance="n1"}
        values: 0+1x30
    alert_rule_test:
      - { alertname: KvorumFrequentLeaderChanges, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumFrequentLeaderChanges
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The leader of kvorum changes often.
              runbook: docs/operations/runbook.md#kvorumfrequentleaderchanges
  - name: KvorumFrequentLeaderChanges stays quiet
    interval: 1m
    input_series:
      - series: kvorum_raft_leader_changes_total{job="kvorum", instance="n1"}
        values: 1 2 3 4+0x27
    alert_rule_test:
      - { alertname: KvorumFrequentLeaderChanges, eval_time: 20m, exp_alerts: [] }

  - name: KvorumMembersDiverged fires
    interval: 1m
    input_series:
      - series: kvorum_members_differ{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - alertname: KvorumMembersDiverged
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 has found members with different data.
              runbook: docs/operations/runbook.md#kvorummembersdiverged
  - name: KvorumMembersDiverged stays quiet
    interval: 1m
    input_series:
      - series: kvorum_members_differ{job="kvorum", instance="n1"}
        values: 0+0x30
      - series: kvorum_histories_differ_total{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumMembersDiverged, eval_time: 20m, exp_alerts: [] }

  - name: KvorumTwoClusters fires
    interval: 1m
    input_series:
      - series: kvorum_cluster_foreign_nodes{job="kvorum", instance="n1"}
        values: 2+0x30
      - series: kvorum_cluster_info{job="kvorum-b", instance="n1", cluster_id="a"}
        values: 1+0x30
      - series: kvorum_cluster_info{job="kvorum-b", instance="n2", cluster_id="b"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumTwoClusters, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumTwoClusters
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: The nodes of kvorum have two cluster ids.
              runbook: docs/operations/runbook.md#kvorumtwoclusters
          - exp_labels: { severity: critical, job: kvorum-b }
            exp_annotations:
              summary: The nodes of kvorum-b have two cluster ids.
              runbook: docs/operations/runbook.md#kvorumtwoclusters
  - name: KvorumTwoClusters stays quiet
    interval: 1m
    input_series:
      - series: kvorum_cluster_foreign_nodes{job="kvorum", instance="n1"}
        values: 0+0x30
      - series: kvorum_cluster_info{job="kvorum", instance="n1", cluster_id="a"}
        values: 1+0x30
      - series: kvorum_cluster_info{job="kvorum", instance="n2", cluster_id="a"}
        values: 1+0x30
      - series: kvorum_cluster_info{job="kvorum-b", instance="n1", cluster_id="b"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumTwoClusters, eval_time: 20m, exp_alerts: [] }

  - name: KvorumWritesFailing fires
    interval: 1m
    input_series:
      - series: kvorum_writes_failed_total{job="kvorum", instance="n1", reason="stalled"}
        values: 0+6x30
      - series: kvorum_write_duration_seconds_count{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumWritesFailing, eval_time: 5m, exp_alerts: [] }
      - alertname: KvorumWritesFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: More than 1% of the writes to kvorum fail.
              runbook: docs/operations/runbook.md#kvorumwritesfailing
  - name: KvorumWritesFailing stays quiet
    interval: 1m
    input_series:
      - series: kvorum_writes_failed_total{job="kvorum", instance="n1", reason="overloaded"}
        values: 0+5x30
      - series: kvorum_writes_failed_total{job="kvorum", instance="n2", reason="leader_lost"}
        values: 0+0x9 5000+0x20
      - series: kvorum_write_duration_seconds_count{job="kvorum", instance="n1"}
        values: 0+1000x30
    alert_rule_test:
      - { alertname: KvorumWritesFailing, eval_time: 12m, exp_alerts: [] }
      - { alertname: KvorumWritesFailing, eval_time: 15m, exp_alerts: [] }
      - { alertname: KvorumWritesFailing, eval_time: 20m, exp_alerts: [] }

  - name: KvorumSlowRequests fires
    interval: 1m
    input_series:
      - series: kvorum_write_duration_seconds_bucket{job="kvorum", instance="n1", le="0.5"}
        values: 0+980x30
      - series: kvorum_write_duration_seconds_bucket{job="kvorum", instance="n1", le="1"}
        values: 0+1000x30
      - series: kvorum_write_duration_seconds_bucket{job="kvorum", instance="n1", le="+Inf"}
        values: 0+1000x30
      - series: kvorum_read_duration_seconds_bucket{job="kvorum", instance="n1", le="0.5"}
        values: 0+980x30
      - series: kvorum_read_duration_seconds_bucket{job="kvorum", instance="n1", le="1"}
        values: 0+1000x30
      - series: kvorum_read_duration_seconds_bucket{job="kvorum", instance="n1", le="+Inf"}
        values: 0+1000x30
    alert_rule_test:
      - { alertname: KvorumSlowRequests, eval_time: 5m, exp_alerts: [] }
      - alertname: KvorumSlowRequests
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1, kind: write }
            exp_annotations:
              summary: More than 1% of the writes on n1 take over 500 ms.
              runbook: docs/operations/runbook.md#kvorumslowrequests
          - exp_labels: { severity: warning, job: kvorum, instance: n1, kind: read }
            exp_annotations:
              summary: More than 1% of the reads on n1 take over 500 ms.
              runbook: docs/operations/runbook.md#kvorumslowrequests
  - name: KvorumSlowRequests stays quiet
    interval: 1m
    input_series:
      - series: kvorum_write_duration_seconds_bucket{job="kvorum", instance="n1", le="0.5"}
        values: 0+995x30
      - series: kvorum_write_duration_seconds_bucket{job="kvorum", instance="n1", le="1"}
        values: 0+1000x30
      - series: kvorum_write_duration_seconds_bucket{job="kvorum", instance="n1", le="+Inf"}
        values: 0+1000x30
      - series: kvorum_read_duration_seconds_bucket{job="kvorum", instance="n1", le="0.5"}
        values: 0+995x30
      - series: kvorum_read_duration_seconds_bucket{job="kvorum", instance="n1", le="1"}
        values: 0+1000x30
      - series: kvorum_read_duration_seconds_bucket{job="kvorum", instance="n1", le="+Inf"}
        values: 0+1000x30
    alert_rule_test:
      - { alertname: KvorumSlowRequests, eval_time: 20m, exp_alerts: [] }

  - name: KvorumApplyLag fires
    interval: 1m
    input_series:
      - series: kvorum_apply_lag_seconds{job="kvorum", instance="n1"}
        values: 6+0x30
    alert_rule_test:
      - { alertname: KvorumApplyLag, eval_time: 1m, exp_alerts: [] }
      - alertname: KvorumApplyLag
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 is more than 5 s behind in applying committed entries.
              runbook: docs/operations/runbook.md#kvorumapplylag
  - name: KvorumApplyLag stays quiet
    interval: 1m
    input_series:
      - series: kvorum_apply_lag_seconds{job="kvorum", instance="n1"}
        values: 1+0x18 60 1+0x10
    alert_rule_test:
      - { alertname: KvorumApplyLag, eval_time: 19m, exp_alerts: [] }
      - { alertname: KvorumApplyLag, eval_time: 20m, exp_alerts: [] }

  - name: KvorumFollowerLagging fires
    interval: 1m
    input_series:
      - series: kvorum_raft_follower_lag_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 60+0x30
      - series: kvorum_raft_follower_silence_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumFollowerLagging, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumFollowerLagging
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, peer: n3 }
            exp_annotations:
              summary: Member n3 is more than 30 s behind the leader.
              runbook: docs/operations/runbook.md#kvorumfollowerlagging
  - name: KvorumFollowerLagging stays quiet
    interval: 1m
    input_series:
      - series: kvorum_raft_follower_lag_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 60+0x30
      - series: kvorum_raft_follower_silence_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 60+0x30
    alert_rule_test:
      - { alertname: KvorumFollowerLagging, eval_time: 20m, exp_alerts: [] }

  - name: KvorumStorageHung fires
    interval: 1m
    input_series:
      - series: kvorum_storage_call_pending_seconds{job="kvorum", instance="n1"}
        values: 20+60x30
    alert_rule_test:
      - { alertname: KvorumStorageHung, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumStorageHung
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: n1 }
            exp_annotations:
              summary: A storage call of n1 has not finished for more than 10 s.
              runbook: docs/operations/runbook.md#kvorumstoragehung
  - name: KvorumStorageHung stays quiet
    interval: 1m
    input_series:
      - series: kvorum_storage_call_pending_seconds{job="kvorum", instance="n1"}
        values: 2+0x30
    alert_rule_test:
      - { alertname: KvorumStorageHung, eval_time: 20m, exp_alerts: [] }

  - name: KvorumSlowDisk fires
    interval: 1m
    input_series:
      - series: kvorum_log_sync_duration_seconds_bucket{job="kvorum", instance="n1", le="0.1"}
        values: 0+95x30
      - series: kvorum_log_sync_duration_seconds_bucket{job="kvorum", instance="n1", le="0.25"}
        values: 0+100x30
      - series: kvorum_log_sync_duration_seconds_bucket{job="kvorum", instance="n1", le="+Inf"}
        values: 0+100x30
    alert_rule_test:
      - { alertname: KvorumSlowDisk, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumSlowDisk
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: 'The disk of n1 is slow: p99 fsync latency is above 100 ms.'
              runbook: docs/operations/runbook.md#kvorumslowdisk
  - name: KvorumSlowDisk stays quiet
    interval: 1m
    input_series:
      - series: kvorum_log_sync_duration_seconds_bucket{job="kvorum", instance="n1", le="0.1"}
        values: 0+0x15 0+1x14
      - series: kvorum_log_sync_duration_seconds_bucket{job="kvorum", instance="n1", le="0.25"}
        values: 0+0x15 1+1x14
      - series: kvorum_log_sync_duration_seconds_bucket{job="kvorum", instance="n1", le="+Inf"}
        values: 0+0x15 1+1x14
    alert_rule_test:
      - { alertname: KvorumSlowDisk, eval_time: 21m, exp_alerts: [] }

  - name: KvorumDiskSpaceLow fires
    interval: 1m
    input_series:
      - series: kvorum_disk_free_bytes{job="kvorum", instance="n1"}
        values: 5700000000+0x30
      - series: kvorum_db_bytes{job="kvorum", instance="n1"}
        values: 2000000000+0x30
      - series: kvorum_log_bytes{job="kvorum", instance="n1"}
        values: 200000000+0x30
      - series: kvorum_disk_required_bytes{job="kvorum", instance="n1"}
        values: 8000000000+0x30
    alert_rule_test:
      - { alertname: KvorumDiskSpaceLow, eval_time: 1m, exp_alerts: [] }
      - alertname: KvorumDiskSpaceLow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The disk of n1 is too small for its data.
              runbook: docs/operations/runbook.md#kvorumdiskspacelow
  - name: KvorumDiskSpaceLow stays quiet
    interval: 1m
    input_series:
      - series: kvorum_disk_free_bytes{job="kvorum", instance="n1"}
        values: 1000000000+0x30
      - series: kvorum_db_bytes{job="kvorum", instance="n1"}
        values: 2000000000+0x30
      - series: kvorum_log_bytes{job="kvorum", instance="n1"}
        values: 200000000+0x30
      - series: kvorum_disk_required_bytes{job="kvorum", instance="n1"}
        values: 3100000000+0x30
    alert_rule_test:
      - { alertname: KvorumDiskSpaceLow, eval_time: 20m, exp_alerts: [] }

  - name: KvorumDiskFillingUp fires
    interval: 1m
    input_series:
      - series: kvorum_disk_free_bytes{job="kvorum", instance="n1"}
        values: 9000000000-100000000x30
    alert_rule_test:
      - { alertname: KvorumDiskFillingUp, eval_time: 14m, exp_alerts: [] }
      - alertname: KvorumDiskFillingUp
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The disk of n1 will be full within four hours.
              runbook: docs/operations/runbook.md#kvorumdiskfillingup
  - name: KvorumDiskFillingUp stays quiet
    interval: 1m
    input_series:
      - series: kvorum_disk_free_bytes{job="kvorum", instance="n1"}
        values: 9000000000-1000000x30
    alert_rule_test:
      - { alertname: KvorumDiskFillingUp, eval_time: 20m, exp_alerts: [] }

  - name: KvorumNoSpace fires
    interval: 1m
    input_series:
      - series: kvorum_refuses_writes{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_store_quota_exceeded{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumNoSpace, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumNoSpace
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 has no space for writes.
              runbook: docs/operations/runbook.md#kvorumnospace
  - name: KvorumNoSpace stays quiet
    interval: 1m
    input_series:
      - series: kvorum_refuses_writes{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_store_quota_exceeded{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumNoSpace, eval_time: 20m, exp_alerts: [] }

  - name: KvorumHistoryDropped fires
    interval: 1m
    input_series:
      - series: kvorum_history_drops_total{job="kvorum", instance="n1"}
        values: 0+0x9 1+0x80
    alert_rule_test:
      - { alertname: KvorumHistoryDropped, eval_time: 9m, exp_alerts: [] }
      - { alertname: KvorumHistoryDropped, eval_time: 75m, exp_alerts: [] }
      - alertname: KvorumHistoryDropped
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The cluster kvorum has dropped history because a voter was short of disk space.
              runbook: docs/operations/runbook.md#kvorumhistorydropped
  - name: KvorumHistoryDropped stays quiet
    interval: 1m
    input_series:
      - series: kvorum_history_drops_total{job="kvorum", instance="n1"}
        values: 3+0x10 0+0x20
    alert_rule_test:
      - { alertname: KvorumHistoryDropped, eval_time: 20m, exp_alerts: [] }

  - name: KvorumBacklogGrowing fires
    interval: 1m
    input_series:
      - series: kvorum_gc_debt_growing{job="kvorum", instance="n1", cause="backup"}
        values: 1+0x9 0+0x20
      - series: kvorum_gc_debt_growing{job="kvorum", instance="n1", cause="store"}
        values: 0+0x9 1+0x20
      - series: kvorum_kit_retention_behind{job="kit", instance="n1", kind="log", prefix="orders/", cause="follower"}
        values: 1+0x9 0+0x20
      - series: kvorum_kit_retention_behind{job="kit", instance="n1", kind="log", prefix="orders/", cause="slow"}
        values: 0+0x9 1+0x20
    alert_rule_test:
      - { alertname: KvorumBacklogGrowing, eval_time: 14m, exp_alerts: [] }
      - alertname: KvorumBacklogGrowing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: 'Deletions on n1 fall further and further behind.'
              runbook: docs/operations/runbook.md#kvorumbackloggrowing
          - exp_labels: { severity: warning, job: kit, prefix: orders/ }
            exp_annotations:
              summary: 'Deletions on orders/ fall further and further behind.'
              runbook: docs/operations/runbook.md#kvorumbackloggrowing
  - name: KvorumBacklogGrowing stays quiet
    interval: 1m
    input_series:
      - series: kvorum_gc_debt_growing{job="kvorum", instance="n1", cause="store"}
        values: 0+0x30
      - series: kvorum_writes_held_seconds_total{job="kvorum", instance="n1", cause="gc"}
        values: 0+50x30
      - series: kvorum_kit_retention_behind{job="kit", instance="n1", kind="log", prefix="orders/", cause="unused"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumBacklogGrowing, eval_time: 20m, exp_alerts: [] }

  - name: KvorumQuotaWarning fires
    interval: 1m
    input_series:
      - series: kvorum_store_quota_warning{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_store_quota_exceeded{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumQuotaWarning, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumQuotaWarning
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The store of kvorum is near its quota.
              runbook: docs/operations/runbook.md#kvorumquotawarning
  - name: KvorumQuotaWarning stays quiet
    interval: 1m
    input_series:
      - series: kvorum_store_quota_warning{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_store_quota_exceeded{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumQuotaWarning, eval_time: 20m, exp_alerts: [] }

  - name: KvorumQuotaReached fires
    interval: 1m
    input_series:
      - series: kvorum_store_quota_exceeded{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumQuotaReached, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumQuotaReached
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: The store of kvorum is at its quota.
              runbook: docs/operations/runbook.md#kvorumquotareached
  - name: KvorumQuotaReached stays quiet
    interval: 1m
    input_series:
      - series: kvorum_store_quota_exceeded{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumQuotaReached, eval_time: 20m, exp_alerts: [] }

  - name: KvorumLeasesNearLimit fires
    interval: 1m
    input_series:
      - series: kvorum_lease_usage_ratio{job="kvorum", instance="n1"}
        values: 0.8+0x30
    alert_rule_test:
      - { alertname: KvorumLeasesNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumLeasesNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The leases and expiring keys of kvorum are near a limit.
              runbook: docs/operations/runbook.md#kvorumleasesnearlimit
  - name: KvorumLeasesNearLimit stays quiet
    interval: 1m
    input_series:
      - series: kvorum_lease_usage_ratio{job="kvorum", instance="n1"}
        values: 0.79+0x30
    alert_rule_test:
      - { alertname: KvorumLeasesNearLimit, eval_time: 20m, exp_alerts: [] }

  - name: KvorumSessionsNearLimit fires
    interval: 1m
    input_series:
      - series: kvorum_session_usage_ratio{job="kvorum", instance="n1"}
        values: 0.8+0x30
    alert_rule_test:
      - { alertname: KvorumSessionsNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumSessionsNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The client sessions of kvorum are near a limit.
              runbook: docs/operations/runbook.md#kvorumsessionsnearlimit
  - name: KvorumSessionsNearLimit stays quiet
    interval: 1m
    input_series:
      - series: kvorum_session_usage_ratio{job="kvorum", instance="n1"}
        values: 0.79+0x30
    alert_rule_test:
      - { alertname: KvorumSessionsNearLimit, eval_time: 20m, exp_alerts: [] }

  - name: KvorumWatchesNearLimit fires
    interval: 1m
    input_series:
      - series: kvorum_watch_usage_ratio{job="kvorum", instance="n1"}
        values: 0.8+0x30
    alert_rule_test:
      - { alertname: KvorumWatchesNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumWatchesNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The watches on n1 are near a limit. Run kvorum top --sort watches.
              runbook: docs/operations/runbook.md#kvorumwatchesnearlimit
  - name: KvorumWatchesNearLimit stays quiet
    interval: 1m
    input_series:
      - series: kvorum_watch_usage_ratio{job="kvorum", instance="n1"}
        values: 0.79+0x30
    alert_rule_test:
      - { alertname: KvorumWatchesNearLimit, eval_time: 20m, exp_alerts: [] }

  - name: KvorumConnectionsNearLimit fires
    interval: 1m
    input_series:
      - series: kvorum_connection_usage_ratio{job="kvorum", instance="n1"}
        values: 0.8+0x30
    alert_rule_test:
      - { alertname: KvorumConnectionsNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumConnectionsNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The connections on n1 are near a limit. Run kvorum top --sort connections.
              runbook: docs/operations/runbook.md#kvorumconnectionsnearlimit
  - name: KvorumConnectionsNearLimit stays quiet
    interval: 1m
    input_series:
      - series: kvorum_connection_usage_ratio{job="kvorum", instance="n1"}
        values: 0.79+0x30
    alert_rule_test:
      - { alertname: KvorumConnectionsNearLimit, eval_time: 20m, exp_alerts: [] }

  - name: KvorumTokensNearLimit fires
    interval: 1m
    input_series:
      - series: kvorum_token_usage_ratio{job="kvorum", instance="n1"}
        values: 0.8+0x30
    alert_rule_test:
      - { alertname: KvorumTokensNearLimit, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumTokensNearLimit
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The logins and tokens of kvorum are near a limit.
              runbook: docs/operations/runbook.md#kvorumtokensnearlimit
  - name: KvorumTokensNearLimit stays quiet
    interval: 1m
    input_series:
      - series: kvorum_token_usage_ratio{job="kvorum", instance="n1"}
        values: 0.79+0x30
    alert_rule_test:
      - { alertname: KvorumTokensNearLimit, eval_time: 20m, exp_alerts: [] }

  - name: KvorumBackupFailing fires
    interval: 1m
    input_series:
      - series: kvorum_backup_failing{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumBackupFailing, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumBackupFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The last scheduled backup of n1 failed.
              runbook: docs/operations/runbook.md#kvorumbackupfailing
  - name: KvorumBackupFailing stays quiet
    interval: 1m
    input_series:
      - series: kvorum_backup_failing{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumBackupFailing, eval_time: 20m, exp_alerts: [] }

  - name: KvorumBackupTooOld fires
    interval: 1m
    input_series:
      - series: kvorum_backup_age_seconds{job="kvorum", instance="n1"}
        values: 7300+0x30
      - series: kvorum_backup_interval_seconds{job="kvorum", instance="n1"}
        values: 3600+0x30
    alert_rule_test:
      - { alertname: KvorumBackupTooOld, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumBackupTooOld
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 has had no good backup for two intervals.
              runbook: docs/operations/runbook.md#kvorumbackuptooold
  - name: KvorumBackupTooOld stays quiet
    interval: 1m
    input_series:
      - series: kvorum_backup_age_seconds{job="kvorum", instance="n1"}
        values: 7300+0x30
      - series: kvorum_backup_interval_seconds{job="kvorum", instance="n1"}
        values: 0+0x30
      - series: kvorum_backup_age_seconds{job="kvorum", instance="n2"}
        values: 7100+0x30
      - series: kvorum_backup_interval_seconds{job="kvorum", instance="n2"}
        values: 3600+0x30
    alert_rule_test:
      - { alertname: KvorumBackupTooOld, eval_time: 20m, exp_alerts: [] }

  - name: KvorumScrubOverdue fires
    interval: 1m
    input_series:
      - series: kvorum_scrub_age_seconds{job="kvorum", instance="n1"}
        values: 7300+60x30
      - series: kvorum_scrub_interval_seconds{job="kvorum", instance="n1"}
        values: 3600+0x30
    alert_rule_test:
      - { alertname: KvorumScrubOverdue, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumScrubOverdue
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 has completed no scrub for two intervals.
              runbook: docs/operations/runbook.md#kvorumscruboverdue
  - name: KvorumScrubOverdue stays quiet
    interval: 1m
    input_series:
      - series: kvorum_scrub_age_seconds{job="kvorum", instance="n1"}
        values: 864000+60x30
      - series: kvorum_scrub_interval_seconds{job="kvorum", instance="n1"}
        values: 604800+0x30
      - series: kvorum_scrub_age_seconds{job="kvorum", instance="n2"}
        values: 864000+60x30
      - series: kvorum_scrub_interval_seconds{job="kvorum", instance="n2"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumScrubOverdue, eval_time: 20m, exp_alerts: [] }

  - name: KvorumRepairPending fires
    interval: 1m
    input_series:
      - series: kvorum_scrub_repair_pending{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumRepairPending, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumRepairPending
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 is corrupt and cannot be repaired yet.
              runbook: docs/operations/runbook.md#kvorumrepairpending
  - name: KvorumRepairPending stays quiet
    interval: 1m
    input_series:
      - series: kvorum_scrub_repair_pending{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumRepairPending, eval_time: 20m, exp_alerts: [] }

  - name: KvorumCertificateExpiring fires
    interval: 1m
    input_series:
      - series: kvorum_certificate_left_seconds{job="kvorum", instance="n1", certificate="node"}
        values: 1100000+0x30
    alert_rule_test:
      - { alertname: KvorumCertificateExpiring, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1, certificate: node }
            exp_annotations:
              summary: The certificate "node" of n1 expires within 14 days.
              runbook: docs/operations/runbook.md#kvorumcertificateexpiring
  - name: KvorumCertificateExpiring stays quiet
    interval: 1m
    input_series:
      - series: kvorum_certificate_left_seconds{job="kvorum", instance="n1", certificate="node"}
        values: 1300000+0x30
      - series: kvorum_certificate_left_seconds{job="kvorum", instance="n1", certificate="ab"}
        values: 100+0x30
    alert_rule_test:
      - { alertname: KvorumCertificateExpiring, eval_time: 20m, exp_alerts: [] }

  - name: KvorumCertificateExpiryImminent fires
    interval: 1m
    input_series:
      - series: kvorum_certificate_left_seconds{job="kvorum", instance="n1", certificate="node"}
        values: 200000+0x30
    alert_rule_test:
      - { alertname: KvorumCertificateExpiryImminent, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumCertificateExpiryImminent
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: n1, certificate: node }
            exp_annotations:
              summary: The certificate "node" of n1 expires within 3 days, or has expired.
              runbook: docs/operations/runbook.md#kvorumcertificateexpiryimminent
  - name: KvorumCertificateExpiryImminent stays quiet
    interval: 1m
    input_series:
      - series: kvorum_certificate_left_seconds{job="kvorum", instance="n1", certificate="node"}
        values: 300000+0x30
    alert_rule_test:
      - { alertname: KvorumCertificateExpiryImminent, eval_time: 20m, exp_alerts: [] }

  - name: KvorumClientCertificateExpiring fires
    interval: 1m
    input_series:
      - series: kvorum_client_certificate_left_seconds{job="kvorum", instance="n1", user="orders"}
        values: 1100000+0x30
      - series: kvorum_client_certificate_left_seconds{job="kvorum", instance="n2", user="orders"}
        values: 1100000+0x30
    alert_rule_test:
      - { alertname: KvorumClientCertificateExpiring, eval_time: 0m, exp_alerts: [] }
      - alertname: KvorumClientCertificateExpiring
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, user: orders }
            exp_annotations:
              summary: A client certificate of the user "orders" expires within 14 days, or has expired.
              runbook: docs/operations/runbook.md#kvorumclientcertificateexpiring
  - name: KvorumClientCertificateExpiring stays quiet
    interval: 1m
    input_series:
      - series: kvorum_client_certificate_left_seconds{job="kvorum", instance="n1", user="orders"}
        values: 1300000+0x30
    alert_rule_test:
      - { alertname: KvorumClientCertificateExpiring, eval_time: 20m, exp_alerts: [] }

  - name: KvorumOpenToAnyone fires
    interval: 1m
    input_series:
      - series: kvorum_open_to_anyone{job="kvorum", instance="n1"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumOpenToAnyone, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumOpenToAnyone
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 accepts clients without authentication.
              runbook: docs/operations/runbook.md#kvorumopentoanyone
  - name: KvorumOpenToAnyone stays quiet
    interval: 1m
    input_series:
      - series: kvorum_open_to_anyone{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumOpenToAnyone, eval_time: 20m, exp_alerts: [] }

  - name: KvorumHighRoundTrip fires
    interval: 1m
    input_series:
      - series: kvorum_raft_follower_round_trip_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 0.4+0x30
      - series: kvorum_raft_election_timeout_seconds{job="kvorum", instance="n1"}
        values: 1+0x30
      - series: kvorum_raft_follower_silence_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumHighRoundTrip, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumHighRoundTrip
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1, peer: n3 }
            exp_annotations:
              summary: Round trips from n1 to n3 exceed a third of the election timeout.
              runbook: docs/operations/runbook.md#kvorumhighroundtrip
  - name: KvorumHighRoundTrip stays quiet
    interval: 1m
    input_series:
      - series: kvorum_raft_follower_round_trip_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 0.4+0x30
      - series: kvorum_raft_election_timeout_seconds{job="kvorum", instance="n1"}
        values: 4+0x30
      - series: kvorum_raft_follower_silence_seconds{job="kvorum", instance="n1", peer="n3"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumHighRoundTrip, eval_time: 20m, exp_alerts: [] }

  - name: KvorumClockOffset fires
    interval: 1m
    input_series:
      - series: kvorum_wall_clock_seconds{job="kvorum", instance="n1"}
        values: 10+60x30
    alert_rule_test:
      - { alertname: KvorumClockOffset, eval_time: 9m, exp_alerts: [] }
      - alertname: KvorumClockOffset
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The clock of n1 differs from that of Prometheus.
              runbook: docs/operations/runbook.md#kvorumclockoffset
  - name: KvorumClockOffset stays quiet
    interval: 1m
    input_series:
      - series: kvorum_wall_clock_seconds{job="kvorum", instance="n1"}
        values: 1+60x30
    alert_rule_test:
      - { alertname: KvorumClockOffset, eval_time: 20m, exp_alerts: [] }

  - name: KvorumFileDescriptorsLow fires
    interval: 1m
    input_series:
      - series: process_open_fds{job="kvorum", instance="n1"}
        values: 900+0x30
      - series: process_max_fds{job="kvorum", instance="n1"}
        values: 1024+0x30
    alert_rule_test:
      - { alertname: KvorumFileDescriptorsLow, eval_time: 4m, exp_alerts: [] }
      - alertname: KvorumFileDescriptorsLow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 is short of file descriptors.
              runbook: docs/operations/runbook.md#kvorumfiledescriptorslow
  - name: KvorumFileDescriptorsLow stays quiet
    interval: 1m
    input_series:
      - series: process_open_fds{job="kvorum", instance="n1"}
        values: 800+0x30
      - series: process_max_fds{job="kvorum", instance="n1"}
        values: 1024+0x30
      - series: kvorum_descriptor_shortages_total{job="kvorum", instance="n1"}
        values: 2+0x30
    alert_rule_test:
      - { alertname: KvorumFileDescriptorsLow, eval_time: 20m, exp_alerts: [] }

  - name: KvorumOverloaded fires
    interval: 1m
    input_series:
      - series: kvorum_write_backlog_reports_total{job="kvorum", instance="n2"}
        values: 0+12x30
      - series: kvorum_writes_refused_total{job="kvorum", instance="n1", code="OVERLOADED"}
        values: 0+10x30
    alert_rule_test:
      - { alertname: KvorumOverloaded, eval_time: 9m, exp_alerts: [] }
      - alertname: KvorumOverloaded
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1, code: OVERLOADED }
            exp_annotations:
              summary: n1 gets writes faster than the cluster applies them.
              runbook: docs/operations/runbook.md#kvorumoverloaded
          - exp_labels: { severity: warning, job: kvorum, instance: n2 }
            exp_annotations:
              summary: n2 gets writes faster than the cluster applies them.
              runbook: docs/operations/runbook.md#kvorumoverloaded
  - name: KvorumOverloaded stays quiet
    interval: 1m
    input_series:
      - series: kvorum_write_backlog_reports_total{job="kvorum", instance="n2"}
        values: 0+1x30
      - series: kvorum_writes_refused_total{job="kvorum", instance="n1", code="OVERLOADED"}
        values: 10+0x30
      - series: kvorum_writes_refused_total{job="kvorum", instance="n1", code="NO_SPACE"}
        values: 0+10x30
    alert_rule_test:
      - { alertname: KvorumOverloaded, eval_time: 20m, exp_alerts: [] }

  - name: KvorumEventLoopLag fires
    interval: 1m
    input_series:
      - series: nodejs_eventloop_lag_p99_seconds{job="kvorum", instance="n1"}
        values: 0.2+0x30
    alert_rule_test:
      - { alertname: KvorumEventLoopLag, eval_time: 9m, exp_alerts: [] }
      - alertname: KvorumEventLoopLag
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: The event loop of n1 is delayed by more than 100 ms.
              runbook: docs/operations/runbook.md#kvorumeventlooplag
  - name: KvorumEventLoopLag stays quiet
    interval: 1m
    input_series:
      - series: nodejs_eventloop_lag_p99_seconds{job="kvorum", instance="n1"}
        values: 0.02+0x30
    alert_rule_test:
      - { alertname: KvorumEventLoopLag, eval_time: 20m, exp_alerts: [] }

  - name: KvorumLogLinesLost fires
    interval: 1m
    input_series:
      - series: kvorum_log_lines_lost_total{job="kvorum", instance="n1"}
        values: 0+0x30
      - series: kvorum_audit_records_lost_total{job="kvorum", instance="n1"}
        values: 0+1x30
    alert_rule_test:
      - alertname: KvorumLogLinesLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: n1 }
            exp_annotations:
              summary: n1 has dropped log lines or audit records.
              runbook: docs/operations/runbook.md#kvorumloglineslost
  - name: KvorumLogLinesLost stays quiet
    interval: 1m
    input_series:
      - series: kvorum_log_lines_lost_total{job="kvorum", instance="n1"}
        values: 5+0x30
      - series: kvorum_audit_records_lost_total{job="kvorum", instance="n1"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumLogLinesLost, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitDeadLetters fires
    interval: 1m
    input_series:
      - series: kvorum_kit_dead{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 2+0x30
    alert_rule_test:
      - { alertname: KvorumKitDeadLetters, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitDeadLetters
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: The task queue jobs/ has dead letters.
              runbook: docs/operations/runbook.md#kvorumkitdeadletters
  - name: KvorumKitDeadLetters stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_dead{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 2 2 0+0x28
    alert_rule_test:
      - { alertname: KvorumKitDeadLetters, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitStuck fires
    interval: 1m
    input_series:
      - series: kvorum_kit_stuck{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumKitStuck, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitStuck
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: The task queue jobs/ has stuck sagas.
              runbook: docs/operations/runbook.md#kvorumkitstuck
  - name: KvorumKitStuck stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_stuck{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 1+0x4 0+0x25
    alert_rule_test:
      - { alertname: KvorumKitStuck, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitBlocked fires
    interval: 1m
    input_series:
      - series: kvorum_kit_blocked{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 3+0x30
    alert_rule_test:
      - { alertname: KvorumKitBlocked, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitBlocked
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: Work in jobs/ is blocked until an operator acts.
              runbook: docs/operations/runbook.md#kvorumkitblocked
  - name: KvorumKitBlocked stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_blocked{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 3+0x4 0+0x25
    alert_rule_test:
      - { alertname: KvorumKitBlocked, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitBacklog fires
    interval: 1m
    input_series:
      - series: kvorum_kit_oldest_ready_age_seconds{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 900+60x30
      - series: kvorum_kit_paused{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumKitBacklog, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitBacklog
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: Work in jobs/ has been ready for more than 15 minutes.
              runbook: docs/operations/runbook.md#kvorumkitbacklog
  - name: KvorumKitBacklog stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_oldest_ready_age_seconds{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 900+60x30
      - series: kvorum_kit_paused{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumKitBacklog, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitBusyKey fires
    interval: 1m
    input_series:
      - series: kvorum_kit_busy_key_age_seconds{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 900+60x30
      - series: kvorum_kit_paused{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumKitBusyKey, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitBusyKey
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: A task in jobs/ has waited for a busy ordering key for more than 15 minutes.
              runbook: docs/operations/runbook.md#kvorumkitbusykey
  - name: KvorumKitBusyKey stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_busy_key_age_seconds{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 900+60x30
      - series: kvorum_kit_paused{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumKitBusyKey, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitScheduleOverdue fires
    interval: 1m
    input_series:
      - series: kvorum_kit_overdue_schedules{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumKitScheduleOverdue, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitScheduleOverdue
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: A schedule of jobs/ does not fire.
              runbook: docs/operations/runbook.md#kvorumkitscheduleoverdue
  - name: KvorumKitScheduleOverdue stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_overdue_schedules{job="kit", instance="n1", kind="queue", prefix="jobs/"}
        values: 1 1 0+0x28
    alert_rule_test:
      - { alertname: KvorumKitScheduleOverdue, eval_time: 20m, exp_alerts: [] }

  - name: KvorumKitUnreadable fires
    interval: 1m
    input_series:
      - series: kvorum_kit_readable{job="kit", instance="n1", prefix="jobs/"}
        values: 1+0x2 stale
      - series: kvorum_kit_readable{job="kit", instance="n1", prefix="mail/"}
        values: 0+0x30
    alert_rule_test:
      - { alertname: KvorumKitUnreadable, eval_time: 3m, exp_alerts: [] }
      - alertname: KvorumKitUnreadable
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kit, prefix: jobs/ }
            exp_annotations:
              summary: Prometheus gets no figures for jobs/.
              runbook: docs/operations/runbook.md#kvorumkitunreadable
          - exp_labels: { severity: warning, job: kit, prefix: mail/ }
            exp_annotations:
              summary: Prometheus gets no figures for mail/.
              runbook: docs/operations/runbook.md#kvorumkitunreadable
  - name: KvorumKitUnreadable stays quiet
    interval: 1m
    input_series:
      - series: kvorum_kit_readable{job="kit", instance="n1", prefix="jobs/"}
        values: 1+0x2 stale
      - series: kvorum_kit_readable{job="kit", instance="n2", prefix="jobs/"}
        values: 1+0x30
    alert_rule_test:
      - { alertname: KvorumKitUnreadable, eval_time: 20m, exp_alerts: [] }
