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

  - name: two followers cannot connect to each other, and later a member is down
    interval: 1m
    input_series:
      - { series: 'quorate_peer_connected{job="a",instance="n2",member="n3"}', values: '0x40' }
      - { series: 'quorate_peer_connected{job="a",instance="n2",member="n1"}', values: '1x40' }
      - { series: 'quorate_member_alive{job="a",instance="n1",member="n1"}', values: '1x40' }
      - { series: 'quorate_member_alive{job="a",instance="n1",member="n3"}', values: '1x20 0x20' }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuoratePeersDisconnected }
      - eval_time: 11m
        alertname: QuoratePeersDisconnected
        exp_alerts:
          - exp_labels: { severity: warning, job: a, instance: n2, member: n3 }
            exp_annotations:
              summary: n2 cannot connect to n3, so they may elect no leader if the current one fails.
              action: Check the network between their peer ports.
      - { eval_time: 35m, alertname: QuoratePeersDisconnected }

  - name: a node stays stalled while the cause changes
    interval: 1m
    input_series:
      - { series: 'quorate_stalled{job="a",instance="n1",cause="log"}', values: '0 1 1 0 0 0' }
      - { series: 'quorate_stalled{job="a",instance="n1",cause="behind"}', values: '0 0 0 1 1 0' }
    alert_rule_test:
      - { eval_time: 2m, alertname: QuorateNodeStalled }
      - eval_time: 4m
        alertname: QuorateNodeStalled
        exp_alerts:
          - exp_labels: { severity: page, job: a, instance: n1 }
            exp_annotations:
              summary: n1 is running, but makes no progress.
              action: Run "quorate doctor", which names the slow part.
      - { eval_time: 5m, alertname: QuorateNodeStalled }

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

  - name: one store has no leader, while main and its own nodes can be scraped
    interval: 1m
    input_series:
      - { series: 'up{job="a",store="main",instance="n1:7700"}', values: '1x20' }
      - { series: 'quorate_has_leader{job="a",store="main",instance="n1:7700"}', values: '1x20' }
      - { series: 'quorate_is_leader{job="a",store="main",instance="n1:7700"}', values: '1x20' }
      - { series: 'quorate_voters{job="a",store="main",instance="n1:7700"}', values: '3x20' }
      - { series: 'quorate_has_leader{job="a",store="main",instance="n2:7700"}', values: '1x20' }
      - { series: 'quorate_has_leader{job="a",store="orders",instance="n1:7800"}', values: '1x4 0x16' }
      - { series: 'quorate_is_leader{job="a",store="orders",instance="n1:7800"}', values: '1x4 0x16' }
      # A store that was dropped is no longer a target.
      - { series: 'up{job="a",store="old",instance="n1:7900"}', values: '1x2 stale' }
      - { series: 'quorate_has_leader{job="a",store="old",instance="n1:7900"}', values: '1x2 stale' }
    alert_rule_test:
      - eval_time: 15m
        alertname: QuorateNoLeader
        exp_alerts:
          - exp_labels: { severity: page, job: a, store: orders }
            exp_annotations:
              summary: The cluster has no leader, or no node can be scraped.
              action: Start the nodes that "quorate status" shows as down.
      # The node of orders does not make up for the missing third node of main.
      - eval_time: 15m
        alertname: QuorateNotScraped
        exp_alerts:
          - exp_labels: { severity: warning, job: a, store: main }
            exp_annotations:
              summary: Prometheus is not scraping all nodes.
              action: Start the missing node, or add it to the scrape targets.

  - name: the writes of etcd clients time out among many reads, while only reads fail in another cluster
    interval: 1m
    input_series:
      - {
          series: 'quorate_http_requests_total{job="a",route="/v3/{call}",method="POST",code="TIMEOUT"}',
          values: '0+10x20',
        }
      - {
          series: 'quorate_http_requests_total{job="a",route="/v3/{call}",method="POST",access="read",code="OK"}',
          values: '0+9000x20',
        }
      - {
          series: 'quorate_http_requests_total{job="b",route="/etcdserverpb.KV/Put",method="POST",code="OK"}',
          values: '0+10x20',
        }
      - {
          series: 'quorate_http_requests_total{job="b",route="/etcdserverpb.KV/Range",method="POST",access="read",code="TIMEOUT"}',
          values: '0+10x20',
        }
    alert_rule_test:
      - &failing
        eval_time: 15m
        alertname: QuorateWritesFail
        exp_alerts:
          - exp_labels: { severity: page, job: a }
            exp_annotations:
              summary: More than 1% of writes are failing, or writes keep failing because disks are full.
              action: Check the "code" label of quorate_http_requests_total for the errors, and the node logs for their cause.

  - name: writes fail on a full disk among many renewals, while another cluster rejects only one burst
    interval: 1m
    input_series:
      - { series: 'quorate_http_requests_total{job="a",method="POST",code="NO_SPACE"}', values: '0+1x20 20x10' }
      - { series: 'quorate_http_requests_total{job="a",method="POST",code="OK"}', values: '0+9000x31' }
      - { series: 'quorate_http_requests_total{job="b",method="POST",code="NO_SPACE"}', values: '0x10 50x20' }
      - { series: 'quorate_http_requests_total{job="b",method="POST",code="OK"}', values: '0+9000x31' }
    alert_rule_test:
      - *failing
      - { <<: *failing, eval_time: 16m }
      - { eval_time: 30m, alertname: QuorateWritesFail }

  - name: the node restarts during an outage of the bucket, which ends after two hours
    interval: 1m
    input_series:
      - { series: 'quorate_backup_interval_seconds{job="a",instance="n1"}', values: '86400x140' }
      - { series: 'quorate_backup_last_verified_timestamp_seconds{job="a",instance="n1"}', values: '1x9 0x119 1x10' }
      - {
          series: 'quorate_backup_last_success_timestamp_seconds{job="a",instance="n1"}',
          values: '0+60x9 0x119 7800+60x10',
        }
    alert_rule_test:
      - { eval_time: 20m, alertname: QuorateBackupUnknown }
      - &unknown
        eval_time: 30m
        alertname: QuorateBackupUnknown
        exp_alerts:
          - exp_labels: { severity: warning, job: a }
            exp_annotations:
              summary: No running node has been able to complete or confirm a backup.
              action: Check the node logs for the reason. "quorate backup list" shows which backups exist.
      - { eval_time: 30m, alertname: QuorateBackupStale }
      - eval_time: 2h
        alertname: QuorateBackupStale
        exp_alerts:
          - exp_labels: { severity: warning, job: a }
            exp_annotations:
              summary: The last known complete backup is 1h 51m 0s old.
              action: Check the log of the node that writes the backups.
      - { eval_time: 135m, alertname: QuorateBackupUnknown }
      - { eval_time: 135m, alertname: QuorateBackupStale }

  - name: backups never work; another cluster has turned its backups off
    interval: 1m
    input_series:
      - { series: 'quorate_backup_interval_seconds{job="a",instance="n1"}', values: '600x120' }
      - { series: 'quorate_backup_interval_seconds{job="a",instance="n2"}', values: '600x120' }
      - { series: 'quorate_backup_last_verified_timestamp_seconds{job="a",instance="n2"}', values: '0x120' }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="a",instance="n2"}', values: '0x120' }
      - { series: 'quorate_backup_interval_seconds{job="b",instance="n1"}', values: '600x9 stale' }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="b",instance="n1"}', values: '0+60x9 stale' }
    alert_rule_test:
      - { <<: *unknown, eval_time: 2h }
      - { eval_time: 2h, alertname: QuorateBackupStale }

  - name: another node takes over the backups, and finds a gap
    interval: 1m
    input_series:
      - { series: 'quorate_backup_interval_seconds{job="a",instance="n1"}', values: '86400x120' }
      - { series: 'quorate_backup_interval_seconds{job="a",instance="n2"}', values: '86400x120' }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="a",instance="n1"}', values: '0+60x9 stale' }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="a",instance="n2"}', values: '_x12 720+60x108' }
      - { series: 'quorate_backup_last_gap_timestamp_seconds{job="a",instance="n2"}', values: '0x10 660x109' }
    alert_rule_test:
      - eval_time: 12m
        alertname: QuorateBackupGap
        exp_alerts:
          - exp_labels: { severity: warning, job: a }
            exp_annotations:
              summary: A part of the backups was missing or damaged. The cluster repairs the newest state automatically.
              action: Run "quorate backup verify", and find out what deletes or changes objects at --backup-to.
      - { eval_time: 2h, alertname: QuorateBackupGap }
      - { eval_time: 2h, alertname: QuorateBackupUnknown }
      - { eval_time: 2h, alertname: QuorateBackupStale }

  - name: one limit is reached in a burst, and another persistently
    interval: 1m
    input_series:
      - { series: 'quorate_rejections_total{job="a",instance="n1",limit="pending-writes"}', values: '0x8 5000x30' }
      - { series: 'quorate_rejections_total{job="a",instance="n1",limit="leases"}', values: '0+3x20 60x20' }
    alert_rule_test:
      - eval_time: 12m
        alertname: QuorateLimitReached
        exp_alerts:
          - exp_labels: { severity: warning, job: a, limit: leases }
            exp_annotations:
              summary: Requests keep failing with OVERLOADED at the limit leases.
              action: Run "quorate doctor", which gives the remedy for this limit.
      - { eval_time: 30m, alertname: QuorateLimitReached }

  - name: a token is about to expire, and is replaced
    interval: 1m
    input_series:
      - { series: 'quorate_tokens_expiring{job="a",instance="n1"}', values: '0x4 1x4 0x4' }
      - { series: 'quorate_tokens_expiring{job="a",instance="n2"}', values: '0x4 1x4 0x4' }
    alert_rule_test:
      - { eval_time: 4m, alertname: QuorateTokenExpires }
      - eval_time: 8m
        alertname: QuorateTokenExpires
        exp_alerts:
          - exp_labels: { severity: warning, job: a }
            exp_annotations:
              summary: The last token of an account expires soon, or has just expired.
              action: Run "quorate doctor", which names the account.
      - { eval_time: 12m, alertname: QuorateTokenExpires }

  - name: states differ before the first scrape, after a restart, and much later
    interval: 1m
    input_series:
      - { series: 'quorate_digest_checks_total{job="a",instance="n1",outcome="wrong"}', values: '1x50 2x20' }
      - { series: 'process_start_time_seconds{job="a",instance="n1"}', values: '0x19 1190x51' }
    alert_rule_test:
      - &differ
        eval_time: 1m
        alertname: QuorateStatesDiffer
        exp_alerts:
          - exp_labels: { severity: page, job: a }
            exp_annotations:
              summary: The members hold different data.
              action: The leader logs which member differs. It is repaired automatically if a majority agrees; see docs/operations/disaster-recovery.md.
      - { eval_time: 15m, alertname: QuorateStatesDiffer }
      - { <<: *differ, eval_time: 21m }
      - { eval_time: 45m, alertname: QuorateStatesDiffer }
      - { <<: *differ, eval_time: 53m }
      - { eval_time: 65m, alertname: QuorateStatesDiffer }

  - name: a restart does not hide that states differed
    interval: 1m
    input_series:
      - { series: 'quorate_digest_checks_total{job="a",instance="n1",outcome="wrong"}', values: '0x20 1 1 0x10' }
      - { series: 'process_start_time_seconds{job="a",instance="n1"}', values: '0x22 1350x10' }
    alert_rule_test:
      - { <<: *differ, eval_time: 25m }

  - name: retained versions fill up, are compacted, and then deletions fill up
    interval: 1m
    input_series:
      - { series: 'quorate_retained_room_bytes{job="a",instance="n1"}', values: '2e8x9 9e7x9 4e8x19' }
      - { series: 'quorate_deletion_room_bytes{job="a",instance="n1"}', values: '6e7x29 2e6x9' }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuorateRetentionFills }
      - &retention
        eval_time: 19m
        alertname: QuorateRetentionFills
        exp_alerts:
          - exp_labels: { severity: info, job: a }
            exp_annotations:
              summary: The space for retained versions, or its part for deletions, is nearly full.
              action: Move queues and bulk data to a separate store. "quorate compact" frees the space, but discards the history.
      - { eval_time: 29m, alertname: QuorateRetentionFills }
      - { <<: *retention, eval_time: 39m }

  - name: three limits of one store are nearly reached, while another store has only a burst
    interval: 1m
    input_series:
      - { series: 'quorate_leases{job="a",store="main",instance="n1"}', values: '79999x9 80000x9 100x9' }
      - { series: 'quorate_leases{job="a",store="main",instance="n2"}', values: '79999x9 80000x9 100x9' }
      - { series: 'quorate_sessions{job="a",store="main",instance="n1"}', values: '10x9 90000x9 10x9' }
      - { series: 'quorate_idempotency_keys{job="a",store="main",instance="n1"}', values: '0x9 95000x9 0x9' }
      - { series: 'quorate_sessions{job="a",store="other",instance="n1"}', values: '10x15 90000x3 10x9' }
    alert_rule_test:
      - { eval_time: 9m, alertname: QuorateLimitNear }
      - eval_time: 19m
        alertname: QuorateLimitNear
        exp_alerts:
          - exp_labels: { severity: warning, job: a, store: main, limit: leases }
            exp_annotations:
              summary: The store has used 80% of the limit leases.
              action: &near Attach several keys to one lease, reuse clients and close them, or send fewer idempotency keys; see docs/reference/limits.md.
          - exp_labels: { severity: warning, job: a, store: main, limit: sessions }
            exp_annotations:
              summary: The store has used 90% of the limit sessions.
              action: *near
          - exp_labels: { severity: warning, job: a, store: main, limit: idempotency-keys }
            exp_annotations:
              summary: The store has used 95% of the limit idempotency-keys.
              action: *near
      - { eval_time: 21m, alertname: QuorateLimitNear }

  - name: expiry is late in one store, while another only has a member that lags
    interval: 1m
    input_series:
      - { series: 'quorate_ttl_overdue_seconds{job="a",store="main",instance="n1"}', values: '0x9 120x9 0x9' }
      - { series: 'quorate_ttl_overdue_seconds{job="a",store="other",instance="n1"}', values: '0x29' }
      - { series: 'quorate_ttl_overdue_seconds{job="a",store="other",instance="n2"}', values: '120x29' }
    alert_rule_test:
      - { eval_time: 12m, alertname: QuorateExpiryLate }
      - eval_time: 19m
        alertname: QuorateExpiryLate
        exp_alerts:
          - exp_labels: { severity: warning, job: a, store: main }
            exp_annotations:
              summary: Keys with a TTL expire 2m 0s late.
              action: Check the free disk space. Otherwise very many keys have expired together, and the backlog is being deleted.
      - { eval_time: 21m, alertname: QuorateExpiryLate }

  - name: a purge fails briefly, and later for a quarter of an hour
    interval: 1m
    input_series:
      - { series: 'quorate_purge_failing{job="a",instance="n1"}', values: '1x4 0x4 1x14 0x4' }
    alert_rule_test:
      - { eval_time: 4m, alertname: QuoratePurgeFails }
      - eval_time: 22m
        alertname: QuoratePurgeFails
        exp_alerts:
          - exp_labels: { severity: warning, job: a, instance: n1 }
            exp_annotations:
              summary: A purge keeps failing on n1, so its files may still contain the purged values.
              action: Run "quorate doctor", which names the cause.
      - { eval_time: 27m, alertname: QuoratePurgeFails }

  - name: one disk lacks space for the largest state of one store, and another only while it receives a snapshot
    interval: 1m
    input_series:
      - { series: 'quorate_state_bytes{job="a",store="big",instance="n1"}', values: '6e9x80' }
      - { series: 'quorate_state_bytes{job="a",store="big",instance="n2"}', values: '6e9x80' }
      - { series: 'quorate_state_bytes{job="a",store="big",instance="n3"}', values: '1e6x80' }
      - { series: 'quorate_disk_free_bytes{job="a",store="big",instance="n1"}', values: '6.04e9x80' }
      - { series: 'quorate_disk_free_bytes{job="a",store="big",instance="n2"}', values: '7e9x30 2e9x39 7e9x9' }
      - { series: 'quorate_disk_free_bytes{job="a",store="big",instance="n3"}', values: '6.03e9x70 9e9x9' }
      - { series: 'quorate_state_bytes{job="a",store="main",instance="n1"}', values: '1e6x80' }
      - { series: 'quorate_state_bytes{job="a",store="main",instance="n3"}', values: '1e6x80' }
      - { series: 'quorate_disk_free_bytes{job="a",store="main",instance="n3"}', values: '6.03e9x80' }
      - { series: 'quorate_state_bytes{job="single",instance="n1"}', values: '6e9x80' }
      - { series: 'quorate_disk_free_bytes{job="single",instance="n1"}', values: '1e9x80' }
    alert_rule_test:
      - { eval_time: 59m, alertname: QuorateNoSpaceForSnapshot }
      - eval_time: 65m
        alertname: QuorateNoSpaceForSnapshot
        exp_alerts:
          - exp_labels: { severity: warning, job: a, store: big, instance: n3 }
            exp_annotations:
              summary: The disk of n3 has no space for a second state, so the node cannot catch up if it needs a snapshot.
              action: Free some space, or use a larger disk.
      - { eval_time: 75m, alertname: QuorateNoSpaceForSnapshot }
