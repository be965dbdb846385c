# Unit tests of the alerts about nodes, for `promtool test rules`. `1x4` is five samples, a minute apart.
# A fault begins at minute 5 and ends at minute 30. The leader changes at minute 20, and has reports two minutes later.
rule_files: [../chart/files/alerts.yaml]
tests:
  - name: an agent stops
    interval: 1m
    input_series:
      - { series: 'quorate_node_report_age_seconds{instance="0", cluster="k", node="a"}', values: 30x4 60+60x14 stale }
      - { series: 'quorate_node_report_age_seconds{instance="1", cluster="k", node="a"}', values: _x21 0+60x8 30x5 }
      - { series: 'quorate_node_reported{instance="0", cluster="k", node="a"}', values: 1x19 stale }
      - { series: 'quorate_node_reported{instance="1", cluster="k", node="a"}', values: _x21 0x8 1x5 }
      - { series: 'quorate_node_has_addresses{instance="0", cluster="k", node="a"}', values: 1x19 stale }
      - { series: 'quorate_node_has_addresses{instance="1", cluster="k", node="a"}', values: _x21 1x14 }
    alert_rule_test:
      - { alertname: QuorateAgentSilent, eval_time: 17m, exp_alerts: [] }
      - alertname: QuorateAgentSilent
        eval_time: 18m
        exp_alerts: &agent-silent
          - exp_labels: { severity: warning, cluster: k, node: a }
            exp_annotations:
              summary: Node a holds addresses, but its agent does not report.
              runbook: docs/operate/alerts-nodes.md#quorateagentsilent
      - { alertname: QuorateAgentSilent, eval_time: 21m, exp_alerts: *agent-silent }
      - { alertname: QuorateAgentSilent, eval_time: 25m, exp_alerts: *agent-silent }
      - { alertname: QuorateAgentSilent, eval_time: 30m, exp_alerts: [] }

  - name: a node without addresses is removed
    interval: 1m
    input_series:
      - { series: 'quorate_node_report_age_seconds{instance="0", cluster="k", node="a"}', values: 0+60x20 }
      - { series: 'quorate_node_has_addresses{instance="0", cluster="k", node="a"}', values: 0x20 }
    alert_rule_test:
      - { alertname: QuorateAgentSilent, eval_time: 20m, exp_alerts: [] }

  - name: a node with addresses is deleted
    interval: 1m
    input_series:
      - { series: 'quorate_node_deleted{instance="0", cluster="k", node="a"}', values: _x5 1x14 stale }
      - { series: 'quorate_node_deleted{instance="1", cluster="k", node="a"}', values: _x22 1x7 stale }
    alert_rule_test:
      - { alertname: QuorateNodeDeleted, eval_time: 24m, exp_alerts: [] }
      - alertname: QuorateNodeDeleted
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: k, node: a }
            exp_annotations:
              summary: Node a holds addresses, but Kubernetes no longer has it.
              runbook: docs/operate/alerts-nodes.md#quoratenodedeleted
      - { alertname: QuorateNodeDeleted, eval_time: 33m, exp_alerts: [] }

  - name: a release waits for more than ten minutes
    interval: 1m
    input_series:
      - { series: 'quorate_node_spool_oldest_age_seconds{instance="0", cluster="k", node="a"}', values: 600x4 601x14 stale }
      - { series: 'quorate_node_spool_oldest_age_seconds{instance="1", cluster="k", node="a"}', values: _x22 601x7 600x5 }
    alert_rule_test:
      - { alertname: QuorateReleasesStuck, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateReleasesStuck
        eval_time: 10m
        exp_alerts: &releases-stuck
          - exp_labels: { severity: warning, cluster: k, node: a }
            exp_annotations:
              summary: Node a cannot deliver its releases.
              runbook: docs/operate/alerts-nodes.md#quoratereleasesstuck
      - { alertname: QuorateReleasesStuck, eval_time: 21m, exp_alerts: *releases-stuck }
      - { alertname: QuorateReleasesStuck, eval_time: 25m, exp_alerts: *releases-stuck }
      - { alertname: QuorateReleasesStuck, eval_time: 30m, exp_alerts: [] }

  - name: a release is set aside
    interval: 1m
    input_series:
      - { series: 'quorate_node_spool_set_aside{instance="0", cluster="k", node="a"}', values: 0x4 1x14 stale }
      - { series: 'quorate_node_spool_set_aside{instance="1", cluster="k", node="a"}', values: _x22 1x7 0x5 }
    alert_rule_test:
      - { alertname: QuorateReleasesStuck, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateReleasesStuck
        eval_time: 21m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: k, node: a }
            exp_annotations:
              summary: Node a cannot deliver its releases.
              runbook: docs/operate/alerts-nodes.md#quoratereleasesstuck
      - { alertname: QuorateReleasesStuck, eval_time: 30m, exp_alerts: [] }

  - name: two pods have one address
    interval: 1m
    input_series:
      - series: 'quorate_duplicate_address_pods{instance="0", space="default", address="10.0.0.7"}'
        values: _x5 2x14 stale
      - series: 'quorate_duplicate_address_pods{instance="1", space="default", address="10.0.0.7"}'
        values: _x22 2x7 stale
    alert_rule_test:
      - { alertname: QuorateDuplicateAddress, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateDuplicateAddress
        eval_time: 10m
        exp_alerts: &duplicate-address
          - exp_labels: { severity: critical, space: default, address: 10.0.0.7 }
            exp_annotations:
              summary: "Several running pods have the address 10.0.0.7. `quoratectl doctor` names the pod to delete."
              runbook: docs/operate/alerts-nodes.md#quorateduplicateaddress
      - { alertname: QuorateDuplicateAddress, eval_time: 21m, exp_alerts: *duplicate-address }
      - { alertname: QuorateDuplicateAddress, eval_time: 25m, exp_alerts: *duplicate-address }
      - { alertname: QuorateDuplicateAddress, eval_time: 33m, exp_alerts: [] }

  - name: a new leader counts a stopped owner for 75 seconds
    interval: 15s
    input_series:
      - series: 'quorate_duplicate_address_pods{instance="1", space="default", address="10.0.0.7"}'
        values: _x80 2x5 stale
    alert_rule_test:
      - { alertname: QuorateDuplicateAddress, eval_time: 21m, exp_alerts: [] }
      - { alertname: QuorateDuplicateAddress, eval_time: 24m, exp_alerts: [] }
      - { alertname: QuorateDuplicateAddress, eval_time: 25m, exp_alerts: [] }

  - name: a ledger differs
    interval: 1m
    input_series:
      - { series: 'quorate_node_ledger_differences{instance="0", cluster="k", node="a"}', values: 0x4 2x14 stale }
      - { series: 'quorate_node_ledger_differences{instance="1", cluster="k", node="a"}', values: _x22 2x7 0x5 }
    alert_rule_test:
      - { alertname: QuorateLedgerDiffers, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateLedgerDiffers
        eval_time: 10m
        exp_alerts: &ledger-differs
          - exp_labels: { severity: critical, cluster: k, node: a }
            exp_annotations:
              summary: A container on node a uses an address that it does not own.
              runbook: docs/operate/alerts-nodes.md#quorateledgerdiffers
      - { alertname: QuorateLedgerDiffers, eval_time: 21m, exp_alerts: *ledger-differs }
      - { alertname: QuorateLedgerDiffers, eval_time: 25m, exp_alerts: *ledger-differs }
      - { alertname: QuorateLedgerDiffers, eval_time: 30m, exp_alerts: [] }

  - name: another incarnation explains the differences
    interval: 1m
    input_series:
      - { series: 'quorate_node_ledger_differences{instance="0", cluster="k", node="a"}', values: 0x4 2x14 stale }
      - { series: 'quorate_node_ledger_differences{instance="1", cluster="k", node="a"}', values: _x22 2x7 0x5 }
      - { series: 'quorate_node_incarnation_mismatch{instance="0", cluster="k", node="a"}', values: 0x4 1x14 stale }
      - { series: 'quorate_node_incarnation_mismatch{instance="1", cluster="k", node="a"}', values: _x22 1x7 0x5 }
    alert_rule_test:
      - { alertname: QuorateLedgerDiffers, eval_time: 10m, exp_alerts: [] }
      - { alertname: QuorateLedgerDiffers, eval_time: 25m, exp_alerts: [] }

  - name: a node has pinned another incarnation
    interval: 1m
    input_series:
      - { series: 'quorate_node_incarnation_mismatch{instance="0", cluster="k", node="a"}', values: 0x4 1x14 stale }
      - { series: 'quorate_node_incarnation_mismatch{instance="1", cluster="k", node="a"}', values: _x22 1x7 0x5 }
    alert_rule_test:
      - { alertname: QuorateIncarnationMismatch, eval_time: 9m, exp_alerts: [] }
      - alertname: QuorateIncarnationMismatch
        eval_time: 10m
        exp_alerts: &incarnation-mismatch
          - exp_labels: { severity: critical, cluster: k, node: a }
            exp_annotations:
              summary: Node a has pinned another incarnation. Its new pods get no address.
              runbook: docs/operate/alerts-nodes.md#quorateincarnationmismatch
      - { alertname: QuorateIncarnationMismatch, eval_time: 21m, exp_alerts: *incarnation-mismatch }
      - { alertname: QuorateIncarnationMismatch, eval_time: 25m, exp_alerts: *incarnation-mismatch }
      - { alertname: QuorateIncarnationMismatch, eval_time: 30m, exp_alerts: [] }

  - name: two agents know three of five replicas
    interval: 1m
    input_series:
      - { series: 'quorate_node_replicas_known{instance="0", cluster="k", node="a"}', values: 5x4 3x14 stale }
      - { series: 'quorate_node_replicas_known{instance="1", cluster="k", node="a"}', values: _x22 3x7 5x5 }
      - { series: 'quorate_node_replicas_expected{instance="0", cluster="k", node="a"}', values: 5x4 5x14 stale }
      - { series: 'quorate_node_replicas_expected{instance="1", cluster="k", node="a"}', values: _x22 5x7 5x5 }
      - { series: 'quorate_node_replicas_known{instance="0", cluster="k", node="b"}', values: 5x4 3x14 stale }
      - { series: 'quorate_node_replicas_known{instance="1", cluster="k", node="b"}', values: _x22 3x7 5x5 }
      - { series: 'quorate_node_replicas_expected{instance="0", cluster="k", node="b"}', values: 5x4 5x14 stale }
      - { series: 'quorate_node_replicas_expected{instance="1", cluster="k", node="b"}', values: _x22 5x7 5x5 }
    alert_rule_test:
      - { alertname: QuorateAgentsLackReplicas, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateAgentsLackReplicas
        eval_time: 15m
        exp_alerts: &agents-lack-replicas
          - exp_labels: { severity: warning, cluster: k }
            exp_annotations:
              summary: A replica is unknown to 2 of the agents.
              runbook: docs/operate/alerts-nodes.md#quorateagentslackreplicas
      - { alertname: QuorateAgentsLackReplicas, eval_time: 22m, exp_alerts: *agents-lack-replicas }
      - { alertname: QuorateAgentsLackReplicas, eval_time: 25m, exp_alerts: *agents-lack-replicas }
      - { alertname: QuorateAgentsLackReplicas, eval_time: 30m, exp_alerts: [] }

  - name: a node is renamed
    interval: 1m
    input_series:
      - { series: 'quorate_node_earlier_name_attachments{instance="0", cluster="k", node="a"}', values: 0x4 4x14 stale }
      - { series: 'quorate_node_earlier_name_attachments{instance="1", cluster="k", node="a"}', values: _x22 4x7 0x5 }
    alert_rule_test:
      - { alertname: QuorateNodeRenamed, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateNodeRenamed
        eval_time: 15m
        exp_alerts: &node-renamed
          - exp_labels: { severity: warning, cluster: k, node: a }
            exp_annotations:
              summary: Node a holds addresses under an earlier name.
              runbook: docs/operate/alerts-nodes.md#quoratenoderenamed
      - { alertname: QuorateNodeRenamed, eval_time: 21m, exp_alerts: *node-renamed }
      - { alertname: QuorateNodeRenamed, eval_time: 25m, exp_alerts: *node-renamed }
      - { alertname: QuorateNodeRenamed, eval_time: 30m, exp_alerts: [] }

  - name: one node cannot renew, and another has not enrolled yet
    interval: 1m
    input_series:
      - { series: 'quorate_node_enrolment_failing{cluster="k", node="a"}', values: 0x4 1x24 0x5 }
      - { series: 'quorate_node_enrolled{cluster="k", node="a"}', values: 1x35 }
      - { series: 'quorate_node_enrolment_failing{cluster="k", node="b"}', values: 1x35 }
      - { series: 'quorate_node_enrolled{cluster="k", node="b"}', values: 0x35 }
    alert_rule_test:
      - { alertname: QuorateRenewalFailing, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateRenewalFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: k, node: a }
            exp_annotations:
              summary: Node a cannot renew its certificate.
              runbook: docs/operate/alerts-nodes.md#quoraterenewalfailing
      - { alertname: QuorateRenewalFailing, eval_time: 30m, exp_alerts: [] }
