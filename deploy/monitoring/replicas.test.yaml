# Unit tests of the alerts about replicas, for `promtool test rules`. `1x4` is five samples, a minute apart.
rule_files: [../chart/files/alerts.yaml]
tests:
  - name: an election is quiet, a lost majority fires
    interval: 1m
    input_series:
      - { series: 'quorate_raft_is_leader{instance="0"}', values: 1x4 0x15 }
      - { series: 'quorate_raft_is_leader{instance="1"}', values: 0x5 1x3 0x10 }
    alert_rule_test:
      - { alertname: QuorateNoLeader, eval_time: 5m, exp_alerts: [] }
      - { alertname: QuorateNoLeader, eval_time: 6m, exp_alerts: [] }
      - { alertname: QuorateNoLeader, eval_time: 10m, exp_alerts: [] }
      - alertname: QuorateNoLeader
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Quorate has no leader. New pods get no address.
              runbook: docs/operate/alerts.md#quoratenoleader

  - name: no replica answers
    interval: 1m
    input_series:
      - { series: 'quorate_raft_is_leader{instance="0", job="quorate", namespace="q"}', values: 1x4 stale }
      - { series: 'up{instance="0", job="quorate", namespace="q"}', values: 1x4 0x5 }
    alert_rule_test:
      - { alertname: QuorateNoLeader, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateNoLeader
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, namespace: q }
            exp_annotations:
              summary: Quorate has no leader. New pods get no address.
              runbook: docs/operate/alerts.md#quoratenoleader

  - name: no replica exists
    interval: 1m
    input_series: []
    alert_rule_test:
      - { alertname: QuorateNoLeader, eval_time: 0m, exp_alerts: [] }
      - alertname: QuorateNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Quorate has no leader. New pods get no address.
              runbook: docs/operate/alerts.md#quoratenoleader

  - name: one of five is down, through an election, and comes back
    interval: 1m
    input_series:
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-0"}', values: 1x11 stale }
      - { series: 'quorate_raft_member_answers{instance="1", member="quorate-0"}', values: _x13 1x10 }
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-1"}', values: 1x11 stale }
      - { series: 'quorate_raft_member_answers{instance="1", member="quorate-1"}', values: _x13 1x10 }
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-2"}', values: 1x11 stale }
      - { series: 'quorate_raft_member_answers{instance="1", member="quorate-2"}', values: _x13 1x10 }
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-3"}', values: 1x11 stale }
      - { series: 'quorate_raft_member_answers{instance="1", member="quorate-3"}', values: _x13 1x10 }
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-4"}', values: 1x4 0x6 stale }
      - { series: 'quorate_raft_member_answers{instance="1", member="quorate-4"}', values: _x13 0x6 1x3 }
    alert_rule_test:
      - { alertname: QuorateReplicaMissing, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateReplicaMissing
        eval_time: 10m
        exp_alerts: &replica-missing
          - exp_labels: { severity: warning, member: quorate-4 }
            exp_annotations:
              summary: Replica quorate-4 does not answer the leader.
              runbook: docs/operate/alerts.md#quoratereplicamissing
      - { alertname: QuorateReplicaMissing, eval_time: 12m, exp_alerts: *replica-missing }
      - { alertname: QuorateReplicaMissing, eval_time: 16m, exp_alerts: *replica-missing }
      - { alertname: QuorateReplicaMissing, eval_time: 20m, exp_alerts: [] }

  - name: a rolling update stops one replica after the other
    interval: 1m
    input_series:
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-2"}', values: 0x3 1x7 }
      - { series: 'quorate_raft_member_answers{instance="0", member="quorate-1"}', values: 1x3 0x3 1x3 }
    alert_rule_test:
      - { alertname: QuorateReplicaMissing, eval_time: 5m, exp_alerts: [] }
      - { alertname: QuorateReplicaMissing, eval_time: 7m, exp_alerts: [] }
      - { alertname: QuorateReplicaMissing, eval_time: 9m, exp_alerts: [] }

  - name: a recovery takes too long
    interval: 1m
    input_series:
      - { series: 'quorate_recovering{instance="0"}', values: 0x4 1x10 0 }
      - { series: 'quorate_recovering{instance="1"}', values: 0x4 1x10 0 }
    alert_rule_test:
      - { alertname: QuorateRecovering, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateRecovering
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: Quorate's recovery is not finished. New pods get no address.
              runbook: docs/operate/alerts.md#quoraterecovering
      - { alertname: QuorateRecovering, eval_time: 16m, exp_alerts: [] }

  - name: a healing at minute 5, whose leader restarts at minute 10
    interval: 1m
    input_series:
      - { series: 'quorate_healing_last_timestamp_seconds{instance="0"}', values: 0x4 300x4 0x60 }
      - { series: 'quorate_healing_last_timestamp_seconds{instance="1"}', values: 0x70 }
    alert_rule_test:
      - { alertname: QuorateHealed, eval_time: 4m, exp_alerts: [] }
      - alertname: QuorateHealed
        eval_time: 64m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: Quorate's replicas had lost their data, and the controller has recovered the cluster.
              runbook: docs/operate/alerts.md#quoratehealed
      - { alertname: QuorateHealed, eval_time: 66m, exp_alerts: [] }

  - name: one disk is short
    interval: 1m
    input_series:
      - { series: 'quorate_disk_is_short{instance="0"}', values: 0x4 1x5 }
      - { series: 'quorate_disk_is_short{instance="1"}', values: 0x10 }
    alert_rule_test:
      - { alertname: QuorateDiskNearlyFull, eval_time: 5m, exp_alerts: [] }
      - alertname: QuorateDiskNearlyFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "0" }
            exp_annotations:
              summary: The disk of replica 0 is nearly full.
              runbook: docs/operate/alerts.md#quoratedisknearlyfull

  - name: the replicas' certificates have 30 days left at minute 10
    interval: 1m
    input_series:
      - { series: 'quorate_certificate_expiry_seconds{instance="0"}', values: 2592600x30 }
      - { series: 'quorate_certificate_expiry_seconds{instance="1"}', values: 2592600x30 }
    alert_rule_test:
      - { alertname: QuorateCertificateExpiresSoon, eval_time: 25m, exp_alerts: [] }
      - alertname: QuorateCertificateExpiresSoon
        eval_time: 26m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A certificate of a replica or node expires in 29d 23h 44m 0s.
              runbook: docs/operate/alerts.md#quoratecertificateexpiressoon

  - name: the same for a node's certificate, through an election
    interval: 1m
    input_series:
      - { series: 'quorate_certificate_expiry_seconds{instance="0"}', values: 9999999x30 }
      - { series: 'quorate_node_certificate_expires_timestamp_seconds{instance="0", node="a"}', values: 2592600x14 stale }
      - { series: 'quorate_node_certificate_expires_timestamp_seconds{instance="1", node="a"}', values: _x17 2592600x10 }
    alert_rule_test:
      - { alertname: QuorateCertificateExpiresSoon, eval_time: 25m, exp_alerts: [] }
      - alertname: QuorateCertificateExpiresSoon
        eval_time: 26m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A certificate of a replica or node expires in 29d 23h 44m 0s.
              runbook: docs/operate/alerts.md#quoratecertificateexpiressoon

  - name: certificates are refused once, then all the time; port checks do not count
    interval: 1m
    input_series:
      - { series: 'quorate_tls_handshake_failures_total{instance="0", reason="certificate"}', values: 0 9x18 10+1x15 }
      - { series: 'quorate_tls_handshake_failures_total{instance="1", reason="certificate"}', values: 0 9x18 10+1x15 }
      - { series: 'quorate_tls_handshake_failures_total{instance="0", reason="ended"}', values: 0+5x35 }
    alert_rule_test:
      - { alertname: QuorateHandshakesFailing, eval_time: 12m, exp_alerts: [] }
      - { alertname: QuorateHandshakesFailing, eval_time: 29m, exp_alerts: [] }
      - alertname: QuorateHandshakesFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: Connections to Quorate keep failing because a certificate is refused.
              runbook: docs/operate/alerts.md#quoratehandshakesfailing

  - name: the first backup is late, then one is stored, and no further one
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="quorate", instance="0"}', values: 0x200 }
      - { series: 'quorate_backup_max_age_seconds{instance="0"}', values: 3600x200 }
      - { series: 'quorate_backup_last_timestamp_seconds{instance="0"}', values: 0x79 4800x120 }
    alert_rule_test:
      - { alertname: QuorateBackupTooOld, eval_time: 70m, exp_alerts: [] }
      - alertname: QuorateBackupTooOld
        eval_time: 75m
        exp_alerts: &late
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: No backup of Quorate was stored for 1h 15m 0s.
              runbook: docs/operate/alerts.md#quoratebackuptooold
      - { alertname: QuorateBackupTooOld, eval_time: 150m, exp_alerts: [] }
      - { alertname: QuorateBackupTooOld, eval_time: 155m, exp_alerts: *late }

  - name: no backups are expected
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="quorate", instance="0"}', values: 0x100 }
      - { series: 'quorate_backup_max_age_seconds{instance="0"}', values: 0x100 }
      - { series: 'quorate_backup_last_timestamp_seconds{instance="0"}', values: 60x100 }
    alert_rule_test:
      - { alertname: QuorateBackupTooOld, eval_time: 100m, exp_alerts: [] }

  - name: an object is not ready for a moment and later for good, and then the controller dies
    interval: 1m
    input_series:
      - { series: 'quorate_kubernetes_unready_objects{cluster="east"}', values: 1x5 0x10 2x60 }
      - { series: 'quorate_kubernetes_controller_silent{cluster="east"}', values: 0x40 1x30 }
    alert_rule_test:
      - { alertname: QuorateObjectsNotReady, eval_time: 25m, exp_alerts: [] }
      - alertname: QuorateObjectsNotReady
        eval_time: 35m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: east }
            exp_annotations:
              summary: Pool or Reservation objects of cluster east are not ready.
              runbook: docs/operate/alerts.md#quorateobjectsnotready
      - { alertname: QuorateControllerSilent, eval_time: 45m, exp_alerts: [] }
      - alertname: QuorateControllerSilent
        eval_time: 55m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: east }
            exp_annotations:
              summary: The controller of cluster east does not report.
              runbook: docs/operate/alerts.md#quoratecontrollersilent
