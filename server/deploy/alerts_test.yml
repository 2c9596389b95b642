# Shows when each alert fires, and when not: `promtool test rules server/deploy/alerts_test.yml`.
rule_files:
  - alerts.yml

evaluation_interval: 15s

tests:
  - name: a healthy group raises no alert
    interval: 15s
    input_series:
      - {series: 'up{job="shardlab", instance="a:1"}', values: 1x120}
      - {series: 'shardlab_server_has_leader{node="g1-1", role="group 1"}', values: 1x120}
      - {series: 'shardlab_server_leader_changes_seen_total{node="g1-1", role="group 1"}', values: 1x120}
      - {series: 'shardlab_raft_commit_index{node="g1-1", role="group 1"}', values: 20000+1000x120}
      - {series: 'shardlab_raft_applied_index{node="g1-1", role="group 1"}', values: 19900+1000x120}
      - {series: 'shardlab_disk_wal_fsync_duration_seconds_bucket{node="g1-1", role="group 1", le="0.008"}', values: 0+100x120}
      - {series: 'shardlab_disk_wal_fsync_duration_seconds_bucket{node="g1-1", role="group 1", le="+Inf"}', values: 0+100x120}
      - {series: 'shardlab_disk_available_bytes{node="g1-1", role="group 1"}', values: 50000000000x120}
      - {series: 'shardlab_disk_size_bytes{node="g1-1", role="group 1"}', values: 100000000000x120}
      - {series: 'shardlab_requests_total{node="g1-1", role="group 1", interface="http", outcome="ok"}', values: 0+1000x120}
      - {series: 'shardlab_requests_total{node="g1-1", role="group 1", interface="http", outcome="unknown"}', values: 0+1x120}
      - {series: 'shardlab_server_proposals_failed_total{node="g1-1", role="group 1"}', values: 7x120}
      - {series: 'shardlab_shards{node="g1-1", role="group 1", state="incoming"}', values: 3x20 0x100}
      - {series: 'process_open_fds{job="shardlab", node="g1-1"}', values: 100x120}
      - {series: 'process_max_fds{job="shardlab", node="g1-1"}', values: 1024x120}
    promql_expr_test:
      - expr: count(ALERTS) or vector(0)
        eval_time: 29m
        exp_samples: [{labels: "{}", value: 0}]

  - name: a node that is down, and a group without a leader
    interval: 15s
    input_series:
      - {series: 'up{job="shardlab", instance="a:1"}', values: 0x20}
      - {series: 'up{job="shardlab", instance="b:1"}', values: 1x20}
      - {series: 'shardlab_server_has_leader{node="g1-2", role="group 1"}', values: 0x20}
      - {series: 'shardlab_server_has_leader{node="g2-1", role="group 2"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, instance, role) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="ShardlabNodeDown", instance="a:1"}', value: 1}
          - {labels: '{alertname="ShardlabNoLeader", role="group 1"}', value: 1}

  - name: a node that is cut off from a working group
    interval: 15s
    input_series:
      - {series: 'shardlab_server_has_leader{node="g1-1", role="group 1"}', values: 1x20}
      - {series: 'shardlab_server_has_leader{node="g1-2", role="group 1"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="ShardlabNodeCutOff", node="g1-2"}', value: 1}]

  - name: leaders that change, and a replica that lags
    interval: 15s
    input_series:
      - {series: 'shardlab_server_leader_changes_seen_total{node="g1-1", role="group 1"}', values: 0+1x40}
      - {series: 'shardlab_raft_commit_index{node="g1-1", role="group 1"}', values: 50000+10x40}
      - {series: 'shardlab_raft_applied_index{node="g1-1", role="group 1"}', values: 50000+10x40}
      - {series: 'shardlab_raft_commit_index{node="g1-2", role="group 1"}', values: 30000x40}
      - {series: 'shardlab_raft_applied_index{node="g1-2", role="group 1"}', values: 30000x40}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="ShardlabLeaderChanges"}', value: 1}
          - {labels: '{alertname="ShardlabReplicaLags", node="g1-2"}', value: 1}

  - name: a disk that is slow and nearly full
    interval: 15s
    input_series:
      - {series: 'shardlab_disk_wal_fsync_duration_seconds_bucket{node="g1-1", role="group 1", le="0.256"}', values: 0+90x80}
      - {series: 'shardlab_disk_wal_fsync_duration_seconds_bucket{node="g1-1", role="group 1", le="0.512"}', values: 0+100x80}
      - {series: 'shardlab_disk_wal_fsync_duration_seconds_bucket{node="g1-1", role="group 1", le="+Inf"}', values: 0+100x80}
      - {series: 'shardlab_disk_available_bytes{node="g1-1", role="group 1"}', values: 400000000x80}
      - {series: 'shardlab_disk_size_bytes{node="g1-1", role="group 1"}', values: 10000000000x80}
      - {series: 'shardlab_disk_available_bytes{node="g1-2", role="group 1"}', values: 5000000000x80}
      - {series: 'shardlab_disk_room_bytes{node="g1-2", role="group 1"}', values: 200000000x80}
      - {series: 'shardlab_disk_size_bytes{node="g1-2", role="group 1"}', values: 10000000000x80}
      # Two disks of 252 GB with 12 GB for new data. One of them loses 1 MB a second.
      - {series: 'shardlab_disk_room_bytes{node="g2-1", role="group 2"}', values: 12000000000x80}
      - {series: 'shardlab_disk_size_bytes{node="g2-1", role="group 2"}', values: 252000000000x80}
      - {series: 'shardlab_disk_room_bytes{node="g2-2", role="group 2"}', values: 12000000000-15000000x80}
      - {series: 'shardlab_disk_size_bytes{node="g2-2", role="group 2"}', values: 252000000000x80}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="ShardlabSlowDisk", node="g1-1"}', value: 1}
          - {labels: '{alertname="ShardlabDiskNearlyFull", node="g1-2"}', value: 1}
          - {labels: '{alertname="ShardlabDiskNearlyFull", node="g1-1"}', value: 1}
          - {labels: '{alertname="ShardlabDiskFillsUp", node="g2-2"}', value: 1}

  - name: requests that fail, writes that are refused, shards that do not arrive, no descriptors left
    interval: 15s
    input_series:
      - {series: 'shardlab_requests_total{interface="http", outcome="ok"}', values: 0+90x80}
      - {series: 'shardlab_requests_total{interface="http", outcome="unknown"}', values: 0+10x80}
      - {series: 'shardlab_requests_total{interface="native", outcome="ok"}', values: 0+90x80}
      - {series: 'shardlab_requests_total{interface="native", outcome="redirected"}', values: 0+10x80}
      - {series: 'shardlab_server_proposals_failed_total{node="g1-1", role="group 1"}', values: 0+2x80}
      - {series: 'shardlab_shards{node="g1-1", role="group 1", state="incoming"}', values: 2x80}
      - {series: 'process_open_fds{job="shardlab", node="g1-1"}', values: 900x80}
      - {series: 'process_max_fds{job="shardlab", node="g1-1"}', values: 1024x80}
    promql_expr_test:
      - expr: count by (alertname, interface) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="ShardlabRequestsFail", interface="http"}', value: 1}
          - {labels: '{alertname="ShardlabOverload"}', value: 1}
          - {labels: '{alertname="ShardlabMoveStuck"}', value: 1}
          - {labels: '{alertname="ShardlabFileDescriptors"}', value: 1}

  - name: certificates that expire in 31 days, in 29 days and in 6 days, and one that has expired
    interval: 15s
    input_series:
      - {series: 'shardlab_certificate_expiry_timestamp_seconds{node="m1", certificate="node"}', values: 2678400x20}
      - {series: 'shardlab_certificate_expiry_timestamp_seconds{node="m1", certificate="authority"}', values: 2505600x20}
      - {series: 'shardlab_certificate_expiry_timestamp_seconds{node="m2", certificate="node"}', values: 518400x20}
      - {series: 'shardlab_certificate_expiry_timestamp_seconds{node="m3", certificate="node"}', values: 1x20}
    promql_expr_test:
      - expr: count by (severity, node, certificate) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{severity="warning", node="m1", certificate="authority"}', value: 1}
          - {labels: '{severity="critical", node="m2", certificate="node"}', value: 1}
          - {labels: '{severity="critical", node="m3", certificate="node"}', value: 1}

  - name: a ring in which S1 is stuck, and S2 makes progress
    interval: 15s
    input_series:
      - {series: 'shardlab_ring_members{node="S1", state="dead"}', values: 1x80}
      - {series: 'shardlab_ring_hints{node="S1"}', values: 500+1x80}
      - {series: 'shardlab_ring_hints{node="S2"}', values: 500-1x80}
      - {series: 'shardlab_ring_tombstones{node="S1"}', values: 20000x80}
      - {series: 'shardlab_ring_tombstones{node="S2"}', values: 20000-10x80}
    promql_expr_test:
      - expr: count by (alertname, node) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="ShardlabRingMemberDead"}', value: 1}
          - {labels: '{alertname="ShardlabRingHandoffStuck", node="S1"}', value: 1}
          - {labels: '{alertname="ShardlabRingTombstonesStay", node="S1"}', value: 1}
