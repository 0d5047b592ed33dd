# Unit tests for the alerting rules. Run them with: promtool test rules alerts-test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: all nodes of one cluster are down, while another cluster is healthy
    interval: 1m
    input_series:
      - { series: 'up{job="a",instance="n1"}', values: '1x9 0x600' }
      - { series: 'quorate_has_leader{job="a",instance="n1"}', values: '1x9 stale' }
      - { series: 'up{job="b",instance="n1"}', values: '1x610' }
      - { series: 'quorate_has_leader{job="b",instance="n1"}', values: '1x610' }
      - { series: 'quorate_is_leader{job="b",instance="n1"}', values: '1x610' }
      - { series: 'up{job="something else",instance="s1"}', values: '0x610' }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuorateNoLeader }
      - &down
        eval_time: 12m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: { severity: page, job: a }
            exp_annotations:
              summary: The cluster has no leader, or no node can be scraped.
              action: Start the nodes that "quorate status" shows as down.
      - { <<: *down, eval_time: 10h }

  - name: Prometheus cannot reach the leader, the only node that exports the number of voters
    interval: 1m
    input_series:
      - { series: 'quorate_has_leader{job="a",instance="n1"}', values: '1x40' }
      - { series: 'quorate_has_leader{job="a",instance="n2"}', values: '1x40' }
      - { series: 'quorate_is_leader{job="a",instance="n1"}', values: '0x40' }
      - { series: 'quorate_is_leader{job="a",instance="n2"}', values: '0x20 1x20' }
      - { series: 'quorate_voters{job="a",instance="n2"}', values: '_x20 2x20' }
    alert_rule_test:
      - eval_time: 15m
        alertname: QuorateNotScraped
        exp_alerts:
          - exp_labels: { severity: warning, job: a }
            exp_annotations:
              summary: Prometheus is not scraping all nodes.
              action: Start the missing node, or add it to the scrape targets.
      - { eval_time: 25m, alertname: QuorateNotScraped }
