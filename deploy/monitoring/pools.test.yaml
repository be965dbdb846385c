# Unit tests of the alerts about pools, for `promtool test rules`. `1x4` is five samples, a minute apart.
rule_files: [../chart/files/alerts.yaml]
tests:
  - name: a pool passes 90 % and is emptied, which one replica misses
    interval: 1m
    input_series:
      - { series: 'quorate_pool_capacity{instance="0", space="s", pool="p"}', values: 100x30 }
      - { series: 'quorate_pool_capacity{instance="1", space="s", pool="p"}', values: 100x30 }
      - { series: 'quorate_pool_capacity{instance="2", space="s", pool="p"}', values: 100x30 }
      - { series: 'quorate_pool_free{instance="0", space="s", pool="p"}', values: 10x9 5x9 50x10 }
      - { series: 'quorate_pool_free{instance="1", space="s", pool="p"}', values: 10x9 5x9 50x10 }
      - { series: 'quorate_pool_free{instance="2", space="s", pool="p"}', values: 10x9 5x20 }
    alert_rule_test:
      - { alertname: QuoratePoolNearlyFull, eval_time: 14m, exp_alerts: [] }
      - alertname: QuoratePoolNearlyFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, space: s, pool: p }
            exp_annotations:
              summary: Pool p is 95% full.
              runbook: docs/operate/alerts.md#quoratepoolnearlyfull
      - { alertname: QuoratePoolNearlyFull, eval_time: 20m, exp_alerts: [] }

  - name: a range fills while its pool is nearly empty
    interval: 1m
    input_series:
      - { series: 'quorate_pool_capacity{space="s", pool="p"}', values: 65534x200 }
      - { series: 'quorate_pool_free{space="s", pool="p"}', values: 65534-1x200 }
      - { series: 'quorate_range_capacity{space="s", pool="p", network="blue", range="a-b"}', values: 200x200 }
      - { series: 'quorate_range_free{space="s", pool="p", network="blue", range="a-b"}', values: 200-1x200 }
    alert_rule_test:
      - alertname: QuoratePoolFillingUp
        eval_time: 150m
        exp_alerts:
          - exp_labels: { severity: warning, space: s, pool: p, network: blue, range: a-b }
            exp_annotations:
              summary: Range a-b of network blue in pool p will be full within a day if its trend continues.
              runbook: docs/operate/alerts.md#quoratepoolfillingup
      - alertname: QuoratePoolNearlyFull
        eval_time: 190m
        exp_alerts:
          - exp_labels: { severity: warning, space: s, pool: p, network: blue, range: a-b }
            exp_annotations:
              summary: Range a-b of network blue in pool p is 95% full.
              runbook: docs/operate/alerts.md#quoratepoolnearlyfull

  - name: nodes take nearly all subnets, and one fills its own; those of a rail are always full
    interval: 1m
    input_series:
      - { series: 'quorate_pool_subnets_capacity{space="s", pool="p"}', values: 100x20 }
      - { series: 'quorate_pool_subnets_assigned{space="s", pool="p"}', values: 90x9 95x10 }
      - { series: 'quorate_pool_subnet_addresses{space="s", pool="p"}', values: 20x20 }
      - { series: 'quorate_pool_fullest_subnet_used{space="s", pool="p"}', values: 18x9 19x10 }
      - { series: 'quorate_pool_subnet_addresses{space="s", pool="rail"}', values: 1x20 }
      - { series: 'quorate_pool_fullest_subnet_used{space="s", pool="rail"}', values: 1x20 }
    alert_rule_test:
      - { alertname: QuorateFewSubnetsLeft, eval_time: 14m, exp_alerts: [] }
      - { alertname: QuorateSubnetNearlyFull, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateFewSubnetsLeft
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, space: s, pool: p }
            exp_annotations:
              summary: Pool p has given 95% of its subnets to nodes.
              runbook: docs/operate/alerts.md#quoratefewsubnetsleft
      - alertname: QuorateSubnetNearlyFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, space: s, pool: p }
            exp_annotations:
              summary: The subnet of a node in pool p is 95% full.
              runbook: docs/operate/alerts.md#quoratesubnetnearlyfull

  - name: a pool without addresses is not full
    interval: 1m
    input_series:
      - { series: 'quorate_pool_capacity{instance="0", space="s", pool="p"}', values: 0x10 }
      - { series: 'quorate_pool_free{instance="0", space="s", pool="p"}', values: 0x10 }
    alert_rule_test:
      - { alertname: QuoratePoolNearlyFull, eval_time: 10m, exp_alerts: [] }

  - name: a pool has 20 hours left, and its replica changes its address
    interval: 1m
    input_series:
      - { series: 'quorate_pool_free{instance="0", space="s", pool="p"}', values: 1200-1x99 stale }
      - { series: 'quorate_pool_free{instance="1", space="s", pool="p"}', values: _x100 1100-1x60 }
    alert_rule_test:
      - { alertname: QuoratePoolFillingUp, eval_time: 149m, exp_alerts: [] }
      - alertname: QuoratePoolFillingUp
        eval_time: 150m
        exp_alerts:
          - exp_labels: { severity: warning, space: s, pool: p }
            exp_annotations:
              summary: Pool p will be full within a day if its trend continues.
              runbook: docs/operate/alerts.md#quoratepoolfillingup

  - name: a pool has 30 hours left
    interval: 1m
    input_series:
      - { series: 'quorate_pool_free{instance="0", space="s", pool="p"}', values: 1800-1x300 }
    alert_rule_test:
      - { alertname: QuoratePoolFillingUp, eval_time: 150m, exp_alerts: [] }
      - { alertname: QuoratePoolFillingUp, eval_time: 300m, exp_alerts: [] }

  - name: one large deployment is not a trend
    interval: 1m
    input_series:
      - { series: 'quorate_pool_free{instance="0", space="s", pool="p"}', values: 1000x119 200x180 }
    alert_rule_test:
      - { alertname: QuoratePoolFillingUp, eval_time: 150m, exp_alerts: [] }
      - { alertname: QuoratePoolFillingUp, eval_time: 180m, exp_alerts: [] }
      - { alertname: QuoratePoolFillingUp, eval_time: 220m, exp_alerts: [] }
      - { alertname: QuoratePoolFillingUp, eval_time: 300m, exp_alerts: [] }

  - name: a pool is exhausted once, then all the time, through an election
    interval: 1m
    input_series:
      - { series: 'quorate_allocation_failures_total{instance="0", pool="p", reason="POOL_EXHAUSTED"}', values: 0 9x8 10+1x2 12x20 }
      - { series: 'quorate_allocation_failures_total{instance="1", pool="p", reason="POOL_EXHAUSTED"}', values: 0x12 1+1x5 6x10 }
      - { series: 'quorate_allocation_failures_total{instance="0", pool="p", reason="NO_LEADER"}', values: 0+1x30 }
      - { series: 'quorate_allocation_failures_total{instance="0", pool="p", reason="FENCED"}', values: 0+1x30 }
    alert_rule_test:
      - { alertname: QuorateAllocationsFailing, eval_time: 6m, exp_alerts: [] }
      - { alertname: QuorateAllocationsFailing, eval_time: 14m, exp_alerts: [] }
      - alertname: QuorateAllocationsFailing
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, pool: p, reason: POOL_EXHAUSTED }
            exp_annotations:
              summary: Allocations in pool p keep failing with POOL_EXHAUSTED.
              runbook: docs/operate/alerts.md#quorateallocationsfailing
      - { alertname: QuorateAllocationsFailing, eval_time: 22m, exp_alerts: [] }

  - name: a series without a pool appears with its first failure
    interval: 1m
    input_series:
      - { series: 'quorate_allocation_failures_total{instance="0", reason="POOL_NOT_FOUND"}', values: _x5 1+1x10 }
    alert_rule_test:
      - { alertname: QuorateAllocationsFailing, eval_time: 10m, exp_alerts: [] }
      - alertname: QuorateAllocationsFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, reason: POOL_NOT_FOUND }
            exp_annotations:
              summary: Allocations keep failing with POOL_NOT_FOUND.
              runbook: docs/operate/alerts.md#quorateallocationsfailing
