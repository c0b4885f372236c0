# Prometheus alert rules for the job that uploads off-site copies. The job exports no metrics, so these rules read those
# of kube-state-metrics, or of node_exporter with --collector.systemd. They assume the hourly schedule.
groups:
  - name: kvorum-offsite
    rules:
      # This also fires if the CronJob is suspended, or has never succeeded.
      - alert: KvorumOffsiteCopyTooOld
        expr: >-
          time() - (kube_cronjob_status_last_successful_time{cronjob=~".+-offsite"}
          or kube_cronjob_created{cronjob=~".+-offsite"}) > 2 * 3600
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.namespace }}/{{ $labels.cronjob }} has uploaded no backup for two hours.'
          runbook: docs/operations/offsite.md#when-the-job-fails

      # The unit leaves the state "failed" during each new attempt, so the rule looks back over a whole interval.
      - alert: KvorumOffsiteCopyFailing
        expr: max_over_time(node_systemd_unit_state{name="kvorum-offsite.service", state="failed"}[1h]) == 1
        labels:
          severity: warning
        annotations:
          summary: An off-site copy on {{ $labels.instance }} failed within the last hour.
          runbook: docs/operations/offsite.md#when-the-job-fails
