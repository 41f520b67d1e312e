# Prometheus alert rules for Barque. They expect the job names and the `installation` label of prometheus.yml.
# Each `runbook` is a path in Barque's documentation. Test changes with `promtool test rules alerts_test.yml`.
groups:
  - name: barque-masters
    rules:
      - alert: BarqueQuorumLost
        expr: |
          group by (installation) (up{job="barque-master"})
          unless on (installation) barque_raft_has_quorum == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No master of {{ $labels.installation }} has a quorum, so the API is unavailable."
          runbook: deploy/docs/runbooks/alerts.md#barquequorumlost

      - alert: BarqueMasterDown
        expr: up{job="barque-master"} == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape the master at {{ $labels.instance }}."
          runbook: deploy/docs/runbooks/alerts.md#barquemasterdown

      - alert: BarqueMasterUnreachable
        expr: |
          min by (installation, member) (
            barque_raft_member_reachable and on (installation, instance) barque_raft_has_quorum == 1
          ) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The other masters cannot reach {{ $labels.member }}."
          runbook: deploy/docs/runbooks/alerts.md#barquemasterunreachable

      - alert: BarqueNoFailureTolerance
        expr: |
          max by (installation) (barque_raft_failure_tolerance) == 0
          and on (installation) barque_raft_has_quorum == 1
          and on (installation) barque_raft_members{role="voter"} > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "One more failed master would cost {{ $labels.installation }} its quorum."
          runbook: deploy/docs/runbooks/alerts.md#barquenofailuretolerance

      - alert: BarqueMasterLagging
        expr: max by (installation) (barque_alarms{kind="master_lagging"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A master of {{ $labels.installation }} is far behind the leader."
          runbook: deploy/docs/runbooks/alerts.md#barquemasterlagging

      - alert: BarqueClockSkew
        expr: max by (installation) (barque_alarms{kind="clock_skew"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The clock of a master of {{ $labels.installation }} differs from the majority's."
          runbook: deploy/docs/runbooks/alerts.md#barqueclockskew

      - alert: BarqueFrequentElections
        expr: max by (installation) (changes(barque_raft_term[15m])) > 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.installation }} has had more than four elections in 15 minutes."
          runbook: deploy/docs/runbooks/alerts.md#barquefrequentelections

      - alert: BarqueSlowFsync
        expr: histogram_quantile(0.99, rate(barque_raft_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Syncs of the Raft log on {{ $labels.instance }} take longer than 250 ms."
          runbook: deploy/docs/runbooks/alerts.md#barqueslowfsync

      - alert: BarqueApiErrors
        expr: |
          sum by (installation) (rate(barque_api_requests_total{outcome="server_error"}[5m]))
          / sum by (installation) (rate(barque_api_requests_total{outcome=~"success|server_error"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "More than 5% of the valid API requests to {{ $labels.installation }} fail."
          runbook: deploy/docs/runbooks/alerts.md#barqueapierrors

      - alert: BarqueMasterDiskFull
        expr: max by (installation) (barque_alarms{kind="disk_full"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of a master of {{ $labels.installation }} is nearly full."
          runbook: deploy/docs/runbooks/alerts.md#barquemasterdiskfull

      - alert: BarqueDiskStalled
        expr: max by (installation) (barque_alarms{kind="disk_stalled"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of a master of {{ $labels.installation }} does not respond."
          runbook: deploy/docs/runbooks/alerts.md#barquediskstalled

      - alert: BarqueBlobsDegraded
        expr: max by (installation) (barque_alarms{kind="blobs_degraded"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A master of {{ $labels.installation }} lacks copies of images."
          runbook: deploy/docs/runbooks/alerts.md#barqueblobsdegraded

      - alert: BarqueBlobStoreNearlyFull
        expr: barque_blobs_used_bytes > 9 * barque_blobs_available_bytes
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Master {{ $labels.instance }} has little space left for images."
          runbook: deploy/docs/runbooks/alerts.md#barqueblobstorenearlyfull

      - alert: BarqueLogEventsDropped
        expr: sum by (installation, outcome) (rate(barque_logs_events_total{outcome=~"throttled|not_.*"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The masters of {{ $labels.installation }} fail to process log events: {{ $labels.outcome }}."
          runbook: deploy/docs/runbooks/alerts.md#barquelogeventsdropped

      - alert: BarqueLogsEvicted
        expr: max by (installation) (barque_alarms{kind="logs_evicted"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.installation }} evicts log events before they expire."
          runbook: deploy/docs/runbooks/alerts.md#barquelogsevicted

      - alert: BarqueMetricsEvicted
        expr: max by (installation) (barque_alarms{kind="metrics_evicted"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.installation }} evicts metric points before they expire."
          runbook: deploy/docs/runbooks/alerts.md#barquemetricsevicted

      - alert: BarqueBackupFailed
        expr: max by (installation) (barque_alarms{kind="backup_failed"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The latest backup of {{ $labels.installation }} failed."
          runbook: deploy/docs/runbooks/alerts.md#barquebackupfailed

      - alert: BarqueSettingsDiffer
        expr: max by (installation) (barque_alarms{kind="settings_differ"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A master of {{ $labels.installation }} does not use the installation's settings"
          runbook: deploy/docs/runbooks/alerts.md#barquesettingsdiffer

      - alert: BarqueBackupOverdue
        expr: max by (installation) (barque_alarms{kind="backup_overdue"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A scheduled backup of {{ $labels.installation }} is overdue."
          runbook: deploy/docs/runbooks/alerts.md#barquebackupoverdue

      - alert: BarqueVolumeBackupOverdue
        expr: max by (installation) (barque_alarms{kind="volume_backup_overdue"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The scheduled backup of a volume of {{ $labels.installation }} is overdue."
          runbook: deploy/docs/runbooks/alerts.md#barquevolumebackupoverdue

  - name: barque-workloads
    rules:
      - alert: BarqueAgentDown
        expr: up{job="barque-agent"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape the agent at {{ $labels.instance }}."
          runbook: deploy/docs/runbooks/alerts.md#barqueagentdown

      - alert: BarqueAgentsDisconnected
        expr: max by (installation) (barque_alarms{kind="agents_disconnected"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "ACTIVE instances of {{ $labels.installation }} are disconnected from the masters."
          runbook: deploy/docs/runbooks/alerts.md#barqueagentsdisconnected

      - alert: BarqueReplacementsHeld
        expr: max by (installation) (barque_alarms{kind="replacements_held"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Services of {{ $labels.installation }} are not replacing lost tasks."
          runbook: deploy/docs/runbooks/alerts.md#barquereplacementsheld

      - alert: BarqueInstanceDiskFull
        expr: max by (installation) (barque_alarms{kind="instance_disk_full"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Instances of {{ $labels.installation }} accept no tasks, because their disks are nearly full."
          runbook: deploy/docs/runbooks/alerts.md#barqueinstancediskfull

      - alert: BarqueDuplicateAgent
        expr: max by (installation) (barque_alarms{kind="duplicate_agent"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Two agents of {{ $labels.installation }} use the same instance ID."
          runbook: deploy/docs/runbooks/alerts.md#barqueduplicateagent

      - alert: BarqueQueueFull
        expr: max by (installation) (barque_alarms{kind="queue_full"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A delivery queue of {{ $labels.installation }} is full."
          runbook: deploy/docs/runbooks/alerts.md#barquequeuefull

      - alert: BarqueControlLoopFailing
        expr: max by (installation) (barque_alarms{kind="control_loop_failing"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A control loop of {{ $labels.installation }} keeps failing for a resource."
          runbook: deploy/docs/runbooks/alerts.md#barquecontrolloopfailing

      - alert: BarqueServiceLacksTasks
        expr: max by (installation) (barque_alarms{kind="service_lacks_tasks"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A service of {{ $labels.installation }} has fewer healthy tasks than desired"
          runbook: deploy/docs/runbooks/alerts.md#barqueservicelackstasks

      - alert: BarqueTasksUnplaced
        expr: sum by (installation) (rate(barque_placement_attempts_total{scheduler="service",result="unplaced"}[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Services of {{ $labels.installation }} have tasks that no instance can run."
          runbook: deploy/docs/runbooks/alerts.md#barquetasksunplaced

      - alert: BarqueTasksFailingToStart
        expr: sum by (installation) (rate(barque_agent_tasks_stopped_total{stop_code="TaskFailedToStart"}[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Tasks of {{ $labels.installation }} keep failing to start."
          runbook: deploy/docs/runbooks/alerts.md#barquetasksfailingtostart

  - name: barque-hosts
    rules:
      - alert: BarqueCertificateExpiring
        expr: |
          min by (installation, certificate) (barque_certificate_expiry_timestamp_seconds{certificate=~"ca|aws"})
          - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.installation }} expires within 14 days."
          runbook: deploy/docs/runbooks/alerts.md#barquecertificateexpiring

      - alert: BarqueLoadBalancerImpaired
        expr: max by (installation) (barque_alarms{kind="load_balancer_impaired"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A load balancer of {{ $labels.installation }} is impaired"
          runbook: deploy/docs/runbooks/alerts.md#barqueloadbalancerimpaired

      - alert: BarqueAcmCertificateExpiring
        expr: max by (installation) (barque_alarms{kind="acm_certificate_expiring"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An ACM certificate of {{ $labels.installation }} expires soon"
          runbook: deploy/docs/runbooks/alerts.md#barqueacmcertificateexpiring

      - alert: BarqueOperatorCertificateExpiring
        expr: max by (installation) (barque_alarms{kind="operator_certificate_expiring"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An operator's certificate of {{ $labels.installation }} expires within 14 days"
          runbook: deploy/docs/runbooks/alerts.md#barqueoperatorcertificateexpiring

      - alert: BarqueAgentCertificateNotRenewed
        expr: barque_certificate_expiry_timestamp_seconds{certificate="agent"} - time() < 6 * 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of the agent at {{ $labels.instance }} expires within 6 hours."
          runbook: deploy/docs/runbooks/alerts.md#barqueagentcertificatenotrenewed

      - alert: BarqueMasterResourcesLow
        expr: max by (installation) (barque_alarms{kind="master_resources_low"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A master of {{ $labels.installation }} has nearly exhausted a resource"
          runbook: deploy/docs/runbooks/alerts.md#barquemasterresourceslow

      - alert: BarqueInstanceResourcesLow
        expr: max by (installation) (barque_alarms{kind="instance_resources_low"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An instance of {{ $labels.installation }} has nearly exhausted a resource"
          runbook: deploy/docs/runbooks/alerts.md#barqueinstanceresourceslow

      - alert: BarqueWireGuardMissing
        expr: max by (installation) (barque_alarms{kind="wireguard_missing"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An instance of {{ $labels.installation }} cannot encrypt task traffic"
          runbook: deploy/docs/runbooks/alerts.md#barquewireguardmissing

      - alert: BarqueDiskSpaceLow
        expr: barque_data_disk_free_bytes / barque_data_disk_size_bytes < 0.15
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Less than 15% of the data disk of {{ $labels.instance }} is free."
          runbook: deploy/docs/runbooks/alerts.md#barquediskspacelow

      - alert: BarqueFileDescriptorsLow
        expr: process_open_fds{job=~"barque-(master|agent)"} / process_max_fds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptors."
          runbook: deploy/docs/runbooks/alerts.md#barquefiledescriptorslow
