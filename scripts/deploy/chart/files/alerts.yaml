# Prometheus alerting rules. Every alert requires action (see docs/operations/monitoring.md), and a rolling restart triggers none.
# Alerts with the severity `page` should page the on-call engineer.
# Each store is evaluated separately, by the label `store` from /v1/stores?format=prometheus. Static targets need no such label.
groups:
  - name: quorate
    rules:
      - alert: QuorateNoLeader
        # Nodes that are down export no metrics, so a Quorate job is recognized by its metrics of the last 7 days.
        expr: >-
          max by (job, store) (quorate_has_leader) == 0
          or max by (job, store) (up) == 0 and on (job, store) count by (job, store) (count_over_time(quorate_has_leader[7d]))
        for: 1m
        labels: { severity: page }
        annotations:
          summary: The cluster has no leader, or no node can be scraped.
          action: Start the nodes that "quorate status" shows as down.

      - alert: QuorateNextFailureIsAnOutage
        expr: min by (job, store) (quorate_failure_tolerance) == 0 and max by (job, store) (quorate_voters) >= 3
        for: 10m
        labels: { severity: page }
        annotations:
          summary: One more failure will cost the cluster its quorum.
          action: Start or replace the member that "quorate member list" shows as unavailable.

      - alert: QuoratePeersDisconnected
        # The leader still reaches the member, so the failure tolerance does not show this.
        expr: quorate_peer_connected == 0 and on (job, store, member) quorate_member_alive == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot connect to {{ $labels.member }}, so they may elect no leader if the current one fails.'
          action: Check the network between their peer ports.

      - alert: QuorateNodeStalled
        expr: max without (cause) (quorate_stalled) == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} is running, but makes no progress.'
          action: Run "quorate doctor", which names the slow part.

      - alert: QuorateWritesFail
        # Renewals, releases and deletes succeed on full disks, and can far outnumber other writes. So NO_SPACE has no threshold.
        expr: >-
          sum by (job, store) (rate(quorate_http_requests_total{method!~"GET|HEAD",access!="read",code=~"INTERNAL|NO_LEADER|NOT_READY|STATES_DIFFER|LEADERSHIP_LOST|TIMEOUT|NO_SPACE"}[5m]))
          / sum by (job, store) (rate(quorate_http_requests_total{method!~"GET|HEAD",access!="read"}[5m])) > 0.01
          or sum by (job, store) (increase(quorate_http_requests_total{access!="read",code="NO_SPACE"}[5m])) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: More than 1% of writes are failing, or writes keep failing because disks are full.
          action: Check the "code" label of quorate_http_requests_total for the errors, and the node logs for their cause.

      - alert: QuorateWritesSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, store, le)
          (rate(quorate_http_request_duration_seconds_bucket{method!~"GET|HEAD",access!="read",route=~"/v1/(kv.*|txn|batch)|/v3/.*|/etcdserverpb.KV/.*"}[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: p99 write latency is {{ $value | humanizeDuration }}.
          action: Check the node logs, which give the cause of each slow request.

      - alert: QuorateExpiryLate
        # A member that lags has not applied the latest expiry, so the lowest value is that of the store.
        expr: min by (job, store) (quorate_ttl_overdue_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Keys with a TTL expire {{ $value | humanizeDuration }} late.
          action: Check the free disk space. Otherwise very many keys have expired together, and the backlog is being deleted.

      - alert: QuorateLimitNear
        # Each limit is 100,000. The label has the same values as in QuorateLimitReached.
        expr: >-
          max by (job, store, limit) (
          label_replace(quorate_leases, "limit", "leases", "", "")
          or label_replace(quorate_sessions, "limit", "sessions", "", "")
          or label_replace(quorate_idempotency_keys, "limit", "idempotency-keys", "", "")) / 100000 >= 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The store has used {{ $value | humanizePercentage }} of the limit {{ $labels.limit }}.
          action: Attach several keys to one lease, reuse clients and close them, or send fewer idempotency keys; see docs/reference/limits.md.

      - alert: QuorateLimitReached
        # Clients retry after a burst, so only rejections that continue are reported.
        expr: sum by (job, store, limit) (rate(quorate_rejections_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Requests keep failing with OVERLOADED at the limit {{ $labels.limit }}.
          action: Run "quorate doctor", which gives the remedy for this limit.

      - alert: QuorateDiskFills
        expr: predict_linear(quorate_disk_free_bytes[1h], 6 * 3600) < quorate_disk_reserve_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is projected to fall below its space reserve within six hours.
          action: Free some space, or use a larger disk.

      - alert: QuorateNoSpaceForSnapshot
        # A node aborts a snapshot when 32 MiB are left. A single node receives none. The delay outlasts a transfer or a purge.
        expr: >-
          quorate_disk_free_bytes - 32 * 2^20 < on (job, store) group_left () max by (job, store) (quorate_state_bytes)
          and on (job, store) count by (job, store) (quorate_state_bytes) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} has no space for a second state, so the node cannot catch up if it needs a snapshot.
          action: Free some space, or use a larger disk.

      - alert: QuorateBackupStale
        # A restarted node exports 0 until it reaches the backups again, so the last known times are used.
        expr: >-
          (time() - max by (job, store) (max_over_time(quorate_backup_last_verified_timestamp_seconds[7d]) > 0) > 2 * max by (job, store) (quorate_backup_interval_seconds)
          or time() - max by (job, store) (max_over_time(quorate_backup_last_success_timestamp_seconds[7d]) > 0) > 3600)
          and on (job, store) quorate_backup_interval_seconds
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The last known complete backup is {{ $value | humanizeDuration }} old.
          action: Check the log of the node that writes the backups.

      - alert: QuorateBackupUnknown
        expr: >-
          max by (job, store) (quorate_backup_interval_seconds)
          unless on (job, store) quorate_backup_last_success_timestamp_seconds > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: No running node has been able to complete or confirm a backup.
          action: Check the node logs for the reason. "quorate backup list" shows which backups exist.

      - alert: QuorateBackupGap
        expr: time() - max by (job, store) (quorate_backup_last_gap_timestamp_seconds > 0) < 3600
        labels: { severity: warning }
        annotations:
          summary: A part of the backups was missing or damaged. The cluster repairs the newest state automatically.
          action: Run "quorate backup verify", and find out what deletes or changes objects at --backup-to.

      - alert: QuoratePurgeFails
        expr: quorate_purge_failing == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A purge keeps failing on {{ $labels.instance }}, so its files may still contain the purged values.
          action: Run "quorate doctor", which names the cause.

      - alert: QuorateStatesDiffer
        # increase() misses a mismatch before the first scrape, so a process that has just started counts in full.
        expr: >-
          sum by (job, store) (
          quorate_digest_checks_total{outcome=~"wrong|undecided"} > 0 and ignoring (outcome) time() - process_start_time_seconds < 600
          or increase(quorate_digest_checks_total{outcome=~"wrong|undecided"}[10m])) > 0
        labels: { severity: page }
        annotations:
          summary: The members hold different data.
          action: The leader logs which member differs. It is repaired automatically if a majority agrees; see docs/operations/disaster-recovery.md.

      - alert: QuorateCertificateExpires
        # Less than 30 days and less than a sixth of the lifetime remain.
        expr: quorate_tls_certificate_expiry_timestamp_seconds - time() < 30 * 86400 unless quorate_tls_certificate_expiry_timestamp_seconds - time() >= quorate_tls_certificate_lifetime_seconds / 6
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The certificate for {{ $labels.use }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          action: Renew it.

      - alert: QuorateTokenExpires
        expr: max by (job, store) (quorate_tokens_expiring) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The last token of an account expires soon, or has just expired.
          action: Run "quorate doctor", which names the account.

      - alert: QuorateNotScraped
        # Only the leader exports the number of voters. If a leader exists but is not among the scraped nodes, it counts as missing.
        expr: >-
          max by (job, store) (quorate_voters) > count by (job, store) (quorate_has_leader)
          or max by (job, store) (quorate_has_leader) == 1 unless on (job, store) quorate_is_leader == 1
          or absent(quorate_has_leader)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Prometheus is not scraping all nodes.
          action: Start the missing node, or add it to the scrape targets.

      - alert: QuorateRetentionFills
        # Each threshold is reached when about four fifths of its space are used.
        expr: >-
          min by (job, store) (quorate_retained_room_bytes) < 100 * 2^20
          or min by (job, store) (quorate_deletion_room_bytes) < 2.5 * 2^20
        for: 5m
        labels: { severity: info }
        annotations:
          summary: The space for retained versions, or its part for deletions, is nearly full.
          action: Move queues and bulk data to a separate store. "quorate compact" frees the space, but discards the history.

      - alert: QuorateUpgradeUnfinished
        expr: min by (job, store) (quorate_cluster_version_supported) > max by (job, store) (quorate_cluster_version)
        for: 7d
        labels: { severity: info }
        annotations:
          summary: All nodes run a newer release, but the upgrade is not finished.
          action: Run "quorate upgrade finish" once you no longer need to roll back.
