# Unit tests of alerts.yml: run `promtool test rules alerts_test.yml`.
# Each fault begins in minute 30. A test checks that the alert is silent until it is due, and then fires exactly once.
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  - name: BarqueQuorumLost
    interval: 1m
    input_series:
      - series: up{job="barque-master",instance="m1",installation="a"}
        values: 1x29 0x60
      - series: up{job="barque-master",instance="m2",installation="a"}
        values: 1x90
      - series: barque_raft_has_quorum{job="barque-master",instance="m1",installation="a"}
        values: 1x29 stale
      - series: barque_raft_has_quorum{job="barque-master",instance="m2",installation="a"}
        values: 1x29 0x60
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueQuorumLost",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueQuorumLost",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueQuorumLost",alertstate="firing",severity="critical",installation="a"}
            value: 1

  - name: BarqueMasterDown
    interval: 1m
    input_series:
      - series: up{job="barque-master",instance="m1",installation="a"}
        values: 1x29 0x60
      - series: up{job="barque-master",instance="m2",installation="a"}
        values: 1x90
      - series: up{job="barque-agent",instance="a1",installation="a"}
        values: 0x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueMasterDown",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueMasterDown",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueMasterDown",alertstate="firing",severity="warning",job="barque-master",instance="m1",installation="a"}
            value: 1

  - name: BarqueMasterUnreachable
    interval: 1m
    input_series:
      - series: barque_raft_has_quorum{job="barque-master",instance="m1",installation="a"}
        values: 1x90
      - series: barque_raft_has_quorum{job="barque-master",instance="m2",installation="a"}
        values: 1x29 0x60
      - series: barque_raft_member_reachable{job="barque-master",instance="m1",installation="a",member="two"}
        values: 1x29 0x60
      - series: barque_raft_member_reachable{job="barque-master",instance="m2",installation="a",member="one"}
        values: 1x29 0x60
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueMasterUnreachable",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueMasterUnreachable",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueMasterUnreachable",alertstate="firing",severity="warning",installation="a",member="two"}
            value: 1

  - name: BarqueNoFailureTolerance
    interval: 1m
    input_series:
      - series: barque_raft_failure_tolerance{job="barque-master",instance="m1",installation="a"}
        values: 1x29 0x60
      - series: barque_raft_has_quorum{job="barque-master",instance="m1",installation="a"}
        values: 1x90
      - series: barque_raft_members{job="barque-master",instance="m1",installation="a",role="voter"}
        values: 3x90
      - series: barque_raft_failure_tolerance{job="barque-master",instance="m2",installation="single"}
        values: 0x90
      - series: barque_raft_has_quorum{job="barque-master",instance="m2",installation="single"}
        values: 1x90
      - series: barque_raft_members{job="barque-master",instance="m2",installation="single",role="voter"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueNoFailureTolerance",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueNoFailureTolerance",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueNoFailureTolerance",alertstate="firing",severity="critical",installation="a"}
            value: 1

  - name: BarqueMasterLagging
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="master_lagging"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueMasterLagging",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueMasterLagging",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueMasterLagging",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueClockSkew
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="clock_skew"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueClockSkew",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueClockSkew",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueClockSkew",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueFrequentElections
    interval: 1m
    input_series:
      - series: barque_raft_term{job="barque-master",instance="m1",installation="a"}
        values: 1x9 2x19 3+1x60
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueFrequentElections",alertstate="firing"}
        eval_time: 38m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueFrequentElections",alertstate="firing"}
        eval_time: 39m
        exp_samples:
          - labels: ALERTS{alertname="BarqueFrequentElections",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueSlowFsync
    interval: 1m
    input_series:
      - series: barque_raft_fsync_duration_seconds_bucket{job="barque-master",instance="m1",installation="a",le="0.25"}
        values: 0+100x29 2900x60
      - series: barque_raft_fsync_duration_seconds_bucket{job="barque-master",instance="m1",installation="a",le="1.0"}
        values: 0+100x90
      - series: barque_raft_fsync_duration_seconds_bucket{job="barque-master",instance="m1",installation="a",le="+Inf"}
        values: 0+100x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueSlowFsync",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueSlowFsync",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueSlowFsync",alertstate="firing",severity="warning",job="barque-master",instance="m1",installation="a"}
            value: 1

  - name: BarqueApiErrors
    interval: 1m
    input_series:
      - series: barque_api_requests_total{job="barque-master",instance="m1",installation="a",outcome="success"}
        values: 0+100x90
      - series: barque_api_requests_total{job="barque-master",instance="m1",installation="a",outcome="client_error"}
        values: 0+9000x90
      - series: barque_api_requests_total{job="barque-master",instance="m1",installation="a",outcome="server_error"}
        values: 0x29 100+100x60
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueApiErrors",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueApiErrors",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueApiErrors",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueMasterDiskFull
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="disk_full"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueMasterDiskFull",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueMasterDiskFull",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueMasterDiskFull",alertstate="firing",severity="critical",installation="a"}
            value: 1

  - name: BarqueDiskStalled
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="disk_stalled"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueDiskStalled",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueDiskStalled",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueDiskStalled",alertstate="firing",severity="critical",installation="a"}
            value: 1

  - name: BarqueBlobsDegraded
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="blobs_degraded"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueBlobsDegraded",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueBlobsDegraded",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueBlobsDegraded",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueBlobStoreNearlyFull
    interval: 1m
    input_series:
      - series: barque_blobs_used_bytes{job="barque-master",instance="m1",installation="a"}
        values: 80x29 91x60
      - series: barque_blobs_available_bytes{job="barque-master",instance="m1",installation="a"}
        values: 20x29 9x60
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueBlobStoreNearlyFull",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueBlobStoreNearlyFull",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueBlobStoreNearlyFull",alertstate="firing",severity="warning",job="barque-master",instance="m1",installation="a"}
            value: 1

  - name: BarqueLogEventsDropped
    interval: 1m
    input_series:
      - series: barque_logs_events_total{job="barque-master",instance="m1",installation="a",outcome="stored"}
        values: 0+9x90
      - series: barque_logs_events_total{job="barque-master",instance="m1",installation="a",outcome="throttled"}
        values: 0x29 9+9x60
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueLogEventsDropped",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueLogEventsDropped",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueLogEventsDropped",alertstate="firing",severity="warning",installation="a",outcome="throttled"}
            value: 1

  - name: BarqueLogsEvicted
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="logs_evicted"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueLogsEvicted",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueLogsEvicted",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueLogsEvicted",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueMetricsEvicted
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="metrics_evicted"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueMetricsEvicted",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueMetricsEvicted",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueMetricsEvicted",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueBackupFailed
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="backup_failed"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueBackupFailed",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueBackupFailed",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueBackupFailed",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueSettingsDiffer
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="settings_differ"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueSettingsDiffer",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueSettingsDiffer",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueSettingsDiffer",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueBackupOverdue
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="backup_overdue"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueBackupOverdue",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueBackupOverdue",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueBackupOverdue",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueVolumeBackupOverdue
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="volume_backup_overdue"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueVolumeBackupOverdue",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueVolumeBackupOverdue",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueVolumeBackupOverdue",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueAgentDown
    interval: 1m
    input_series:
      - series: up{job="barque-agent",instance="a1",installation="a"}
        values: 1x29 0x60
      - series: up{job="barque-master",instance="m1",installation="a"}
        values: 0x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueAgentDown",alertstate="firing"}
        eval_time: 34m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueAgentDown",alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - labels: ALERTS{alertname="BarqueAgentDown",alertstate="firing",severity="warning",job="barque-agent",instance="a1",installation="a"}
            value: 1

  - name: BarqueAgentsDisconnected
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="agents_disconnected"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueAgentsDisconnected",alertstate="firing"}
        eval_time: 31m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueAgentsDisconnected",alertstate="firing"}
        eval_time: 32m
        exp_samples:
          - labels: ALERTS{alertname="BarqueAgentsDisconnected",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueReplacementsHeld
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="replacements_held"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueReplacementsHeld",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueReplacementsHeld",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueReplacementsHeld",alertstate="firing",severity="critical",installation="a"}
            value: 1

  - name: BarqueInstanceDiskFull
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="instance_disk_full"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueInstanceDiskFull",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueInstanceDiskFull",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueInstanceDiskFull",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueDuplicateAgent
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="duplicate_agent"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueDuplicateAgent",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueDuplicateAgent",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueDuplicateAgent",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueQueueFull
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="queue_full"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueQueueFull",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueQueueFull",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueQueueFull",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueControlLoopFailing
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="control_loop_failing"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueControlLoopFailing",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueControlLoopFailing",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueControlLoopFailing",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueServiceLacksTasks
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="service_lacks_tasks"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueServiceLacksTasks",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueServiceLacksTasks",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueServiceLacksTasks",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueTasksUnplaced
    interval: 1m
    input_series:
      - series: barque_placement_attempts_total{job="barque-master",instance="m1",installation="a",scheduler="service",result="unplaced"}
        values: 0x29 1+1x60
      - series: barque_placement_attempts_total{job="barque-master",instance="m1",installation="a",scheduler="service",result="placed"}
        values: 0+1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueTasksUnplaced",alertstate="firing"}
        eval_time: 44m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueTasksUnplaced",alertstate="firing"}
        eval_time: 45m
        exp_samples:
          - labels: ALERTS{alertname="BarqueTasksUnplaced",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueTasksFailingToStart
    interval: 1m
    input_series:
      - series: barque_agent_tasks_stopped_total{job="barque-agent",instance="a1",installation="a",stop_code="TaskFailedToStart"}
        values: 0x29 1+1x60
      - series: barque_agent_tasks_stopped_total{job="barque-agent",instance="a1",installation="a",stop_code="Requested"}
        values: 0+1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueTasksFailingToStart",alertstate="firing"}
        eval_time: 44m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueTasksFailingToStart",alertstate="firing"}
        eval_time: 45m
        exp_samples:
          - labels: ALERTS{alertname="BarqueTasksFailingToStart",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueCertificateExpiring
    interval: 1m
    input_series:
      - series: barque_certificate_expiry_timestamp_seconds{job="barque-master",instance="m1",installation="a",certificate="ca"}
        values: 1211390x90
      - series: barque_certificate_expiry_timestamp_seconds{job="barque-agent",instance="a1",installation="a",certificate="agent"}
        values: 86400x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueCertificateExpiring",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueCertificateExpiring",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueCertificateExpiring",alertstate="firing",severity="warning",installation="a",certificate="ca"}
            value: 1

  - name: BarqueLoadBalancerImpaired
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="load_balancer_impaired"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueLoadBalancerImpaired",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueLoadBalancerImpaired",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueLoadBalancerImpaired",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueAcmCertificateExpiring
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="acm_certificate_expiring"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueAcmCertificateExpiring",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueAcmCertificateExpiring",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueAcmCertificateExpiring",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueOperatorCertificateExpiring
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="operator_certificate_expiring"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueOperatorCertificateExpiring",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueOperatorCertificateExpiring",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueOperatorCertificateExpiring",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueAgentCertificateNotRenewed
    interval: 1m
    input_series:
      - series: barque_certificate_expiry_timestamp_seconds{job="barque-agent",instance="a1",installation="a",certificate="agent"}
        values: 23390x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueAgentCertificateNotRenewed",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueAgentCertificateNotRenewed",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueAgentCertificateNotRenewed",alertstate="firing",severity="warning",job="barque-agent",instance="a1",installation="a",certificate="agent"}
            value: 1

  - name: BarqueMasterResourcesLow
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="master_resources_low"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueMasterResourcesLow",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueMasterResourcesLow",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueMasterResourcesLow",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueInstanceResourcesLow
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="instance_resources_low"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueInstanceResourcesLow",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueInstanceResourcesLow",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueInstanceResourcesLow",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueWireGuardMissing
    interval: 1m
    input_series:
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="wireguard_missing"}
        values: 0x29 1x60
      - series: barque_alarms{job="barque-master",instance="m1",installation="a",kind="other"}
        values: 1x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueWireGuardMissing",alertstate="firing"}
        eval_time: 30m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueWireGuardMissing",alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - labels: ALERTS{alertname="BarqueWireGuardMissing",alertstate="firing",severity="warning",installation="a"}
            value: 1

  - name: BarqueDiskSpaceLow
    interval: 1m
    input_series:
      - series: barque_data_disk_free_bytes{job="barque-master",instance="m1",installation="a"}
        values: 16x29 14x60
      - series: barque_data_disk_size_bytes{job="barque-master",instance="m1",installation="a"}
        values: 100x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueDiskSpaceLow",alertstate="firing"}
        eval_time: 44m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueDiskSpaceLow",alertstate="firing"}
        eval_time: 45m
        exp_samples:
          - labels: ALERTS{alertname="BarqueDiskSpaceLow",alertstate="firing",severity="warning",job="barque-master",instance="m1",installation="a"}
            value: 1

  - name: BarqueFileDescriptorsLow
    interval: 1m
    input_series:
      - series: process_open_fds{job="barque-master",instance="m1",installation="a"}
        values: 79x29 81x60
      - series: process_max_fds{job="barque-master",instance="m1",installation="a"}
        values: 100x90
    promql_expr_test:
      - expr: ALERTS{alertname="BarqueFileDescriptorsLow",alertstate="firing"}
        eval_time: 39m
        exp_samples: []
      - expr: ALERTS{alertname="BarqueFileDescriptorsLow",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - labels: ALERTS{alertname="BarqueFileDescriptorsLow",alertstate="firing",severity="warning",job="barque-master",instance="m1",installation="a"}
            value: 1
