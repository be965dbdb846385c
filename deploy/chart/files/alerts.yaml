# Alerts of Quorate, as a Prometheus rule file. They need the replicas to be scraped as job="quorate", at least once a
# minute. Each rule keeps the label `namespace`, if there is one, because Alertmanager often routes by it.
#
# A new alert needs a section in its runbook page, a unit test in deploy/monitoring/, and a fault in
# testbed/tests/system/monitoring/alerts/.
groups:
  - name: quorate-replicas
    rules:
      # `up` keeps the namespace when no replica answers. One scrape can fall into an election, so this waits for more.
      - alert: QuorateNoLeader
        expr: |
          max by (namespace) (quorate_raft_is_leader or 0 * up{job="quorate"}) == 0
          or absent(quorate_raft_is_leader or up{job="quorate"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Quorate has no leader. New pods get no address.
          runbook: docs/operate/alerts.md#quoratenoleader

      # The leader's view also shows a replica that runs but is cut off. `last_over_time` bridges an election.
      - alert: QuorateReplicaMissing
        expr: max by (namespace, member) (last_over_time(quorate_raft_member_answers[3m])) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Replica {{ $labels.member }} does not answer the leader.
          runbook: docs/operate/alerts.md#quoratereplicamissing

      - alert: QuorateRecovering
        expr: max by (namespace) (quorate_recovering) > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: Quorate's recovery is not finished. New pods get no address.
          runbook: docs/operate/alerts.md#quoraterecovering

      # Only the replica that led knows the time, so `max_over_time` bridges its restart.
      - alert: QuorateHealed
        expr: max by (namespace) (max_over_time(quorate_healing_last_timestamp_seconds[1h]) > 0) > time() - 3600
        labels:
          severity: warning
        annotations:
          summary: Quorate's replicas had lost their data, and the controller has recovered the cluster.
          runbook: docs/operate/alerts.md#quoratehealed

      - alert: QuorateDiskNearlyFull
        expr: max by (namespace, pod, instance) (quorate_disk_is_short) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The disk of replica {{ or $labels.pod $labels.instance }} is nearly full.
          runbook: docs/operate/alerts.md#quoratedisknearlyfull

      # Before the first backup, the time counts from the start of the replica that has run longest.
      - alert: QuorateBackupTooOld
        expr: |
          time() - (
            max by (namespace) (quorate_backup_last_timestamp_seconds) > 0
            or min by (namespace) (process_start_time_seconds{job="quorate"})
          ) > (max by (namespace) (quorate_backup_max_age_seconds) > 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: No backup of Quorate was stored for {{ $value | humanizeDuration }}.
          runbook: docs/operate/alerts.md#quoratebackuptooold

      - alert: QuorateControllerSilent
        expr: max by (namespace, cluster) (quorate_kubernetes_controller_silent) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The controller of cluster {{ $labels.cluster }} does not report.
          runbook: docs/operate/alerts.md#quoratecontrollersilent

      - alert: QuorateObjectsNotReady
        expr: max by (namespace, cluster) (quorate_kubernetes_unready_objects) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Pool or Reservation objects of cluster {{ $labels.cluster }} are not ready.
          runbook: docs/operate/alerts.md#quorateobjectsnotready

      # One alert for all certificates, because they are issued and renewed together.
      - alert: QuorateCertificateExpiresSoon
        expr: |
          min by (namespace) (
            quorate_certificate_expiry_seconds
            or last_over_time(quorate_node_certificate_expires_timestamp_seconds[3m])
          ) - time() < 30 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A certificate of a replica or node expires in {{ $value | humanizeDuration }}.
          runbook: docs/operate/alerts.md#quoratecertificateexpiressoon

      # Port checks fail with other reasons, and do no harm.
      - alert: QuorateHandshakesFailing
        expr: |
          sum by (namespace) (
            rate(quorate_tls_handshake_failures_total{reason=~"certificate|own_certificate"}[5m])
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Connections to Quorate keep failing because a certificate is refused.
          runbook: docs/operate/alerts.md#quoratehandshakesfailing

  # Every replica exports every pool, and the ranges that networks ask for. The median is the majority's value, even if one replica lags behind.
  - name: quorate-pools
    rules:
      - alert: QuoratePoolNearlyFull
        expr: |
          quantile by (namespace, space, pool, network, range) (
            0.5, 1 - quorate_pool_free / quorate_pool_capacity or 1 - quorate_range_free / quorate_range_capacity
          ) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.range }}Range {{ . }} of network {{ $labels.network }} in pool{{ else }}Pool{{ end }}
            {{ $labels.pool }} is {{ $value | humanizePercentage }} full.
          runbook: docs/operate/alerts.md#quoratepoolnearlyfull

      # One large deployment is not a trend: it meets the second condition for an hour only, which is less than `for`.
      - alert: QuoratePoolFillingUp
        expr: |
          predict_linear(
            quantile by (namespace, space, pool, network, range) (0.5, quorate_pool_free or quorate_range_free)[6h:5m],
            86400
          ) < 0
          and
            quantile by (namespace, space, pool, network, range) (0.5, quorate_pool_free or quorate_range_free)
            < quantile by (namespace, space, pool, network, range) (
              0.5, quorate_pool_free offset 1h or quorate_range_free offset 1h
            )
        for: 90m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ with $labels.range }}Range {{ . }} of network {{ $labels.network }} in pool{{ else }}Pool{{ end }}
            {{ $labels.pool }} will be full within a day if its trend continues.
          runbook: docs/operate/alerts.md#quoratepoolfillingup

      - alert: QuorateFewSubnetsLeft
        expr: |
          quantile by (namespace, space, pool) (0.5, quorate_pool_subnets_assigned / quorate_pool_subnets_capacity) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Pool {{ $labels.pool }} has given {{ $value | humanizePercentage }} of its subnets to nodes.
          runbook: docs/operate/alerts.md#quoratefewsubnetsleft

      # A smaller subnet, such as that of a rail, is meant to be full.
      - alert: QuorateSubnetNearlyFull
        expr: |
          quantile by (namespace, space, pool) (
            0.5, quorate_pool_fullest_subnet_used / (quorate_pool_subnet_addresses >= 10)
          ) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The subnet of a node in pool {{ $labels.pool }} is {{ $value | humanizePercentage }} full.
          runbook: docs/operate/alerts.md#quoratesubnetnearlyfull

      # The first reasons have alerts of their own. The second ones are normal while pods and replicas come and go.
      - alert: QuorateAllocationsFailing
        expr: |
          sum by (namespace, space, pool, reason) (
            rate(quorate_allocation_failures_total{
              reason!~"NO_LEADER|NO_MAJORITY|NOT_INITIALIZED|RECOVERING|WRONG_INCARNATION",
              reason!~"FENCED|SUPERSEDED|SHUTTING_DOWN"
            }[3m])
          ) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Allocations {{ with $labels.pool }}in pool {{ . }} {{ end }}keep failing with {{ $labels.reason }}.
          runbook: docs/operate/alerts.md#quorateallocationsfailing

  # Only the leader exports what agents report, and a new leader has no reports for up to a minute. `last_over_time`
  # bridges that gap, so that an election neither ends an alert nor restarts its wait.
  - name: quorate-nodes
    rules:
      # An election resets the age, but not `reported == 0`. A node that was drained and removed holds no address.
      - alert: QuorateAgentSilent
        expr: |
          (
            max by (namespace, cluster, node) (last_over_time(quorate_node_report_age_seconds[3m])) > 180
            or max by (namespace, cluster, node) (last_over_time(quorate_node_reported[3m])) == 0
          )
          and max by (namespace, cluster, node) (last_over_time(quorate_node_has_addresses[3m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} holds addresses, but its agent does not report.
          runbook: docs/operate/alerts-nodes.md#quorateagentsilent

      # A controller that retires nodes needs 15 minutes by default.
      - alert: QuorateNodeDeleted
        expr: max by (namespace, cluster, node) (last_over_time(quorate_node_deleted[3m])) > 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} holds addresses, but Kubernetes no longer has it.
          runbook: docs/operate/alerts-nodes.md#quoratenodedeleted

      - alert: QuorateReleasesStuck
        expr: |
          max by (namespace, cluster, node) (last_over_time(quorate_node_spool_oldest_age_seconds[3m])) > 600
          or max by (namespace, cluster, node) (last_over_time(quorate_node_spool_set_aside[3m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} cannot deliver its releases.
          runbook: docs/operate/alerts-nodes.md#quoratereleasesstuck

      # A new leader also counts stopped owners, until their agents report. That minute and the three of
      # `last_over_time` are less than `for`.
      - alert: QuorateDuplicateAddress
        expr: max by (namespace, space, address) (last_over_time(quorate_duplicate_address_pods[3m])) > 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Several running pods have the address {{ $labels.address }}. `quoratectl doctor` names the pod to delete."
          runbook: docs/operate/alerts-nodes.md#quorateduplicateaddress

      # A ledger always differs from a cluster of another incarnation, which the next alert reports.
      - alert: QuorateLedgerDiffers
        expr: |
          max by (namespace, cluster, node) (last_over_time(quorate_node_ledger_differences[3m])) > 0
          unless max by (namespace, cluster, node) (last_over_time(quorate_node_incarnation_mismatch[3m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A container on node {{ $labels.node }} uses an address that it does not own.
          runbook: docs/operate/alerts-nodes.md#quorateledgerdiffers

      - alert: QuorateIncarnationMismatch
        expr: max by (namespace, cluster, node) (last_over_time(quorate_node_incarnation_mismatch[3m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Node {{ $labels.node }} has pinned another incarnation. Its new pods get no address.
          runbook: docs/operate/alerts-nodes.md#quorateincarnationmismatch

      # One alert for all nodes, because their agents start together.
      - alert: QuorateAgentsLackReplicas
        expr: |
          count by (namespace, cluster) (
            max by (namespace, cluster, node) (
              last_over_time(quorate_node_replicas_known[3m]) < last_over_time(quorate_node_replicas_expected[3m])
            )
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A replica is unknown to {{ $value }} of the agents.
          runbook: docs/operate/alerts-nodes.md#quorateagentslackreplicas

      - alert: QuorateNodeRenamed
        expr: max by (namespace, cluster, node) (last_over_time(quorate_node_earlier_name_attachments[3m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} holds addresses under an earlier name.
          runbook: docs/operate/alerts-nodes.md#quoratenoderenamed

      # A node that still uses the shared certificate, or one made by hand, loses nothing if it cannot enrol.
      - alert: QuorateRenewalFailing
        expr: |
          max by (namespace, cluster, node) (
            last_over_time(quorate_node_enrolment_failing[3m]) * last_over_time(quorate_node_enrolled[3m])
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} cannot renew its certificate.
          runbook: docs/operate/alerts-nodes.md#quoraterenewalfailing
