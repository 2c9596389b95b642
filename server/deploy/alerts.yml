# Alerts for Prometheus. Each description says what to do. `promtool test rules
# server/deploy/alerts_test.yml` shows when each alert fires.
groups:
  - name: shardlab
    rules:
      - alert: ShardlabNodeDown
        expr: up{job="shardlab"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          description: >-
            The group keeps working as long as a majority is up. Read the end of the node's log, and
            restart the node with `shardlab cluster restart`. If it cannot start from its disk, use
            `shardlab cluster replace`. In a ring, use `ring start` and `ring replace`.

      - alert: ShardlabNoLeader
        expr: max by (role) (shardlab_server_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.role }} has no leader"
          description: >-
            The group's shards are unavailable. A majority of its servers is down, or they cannot
            reach each other. Run `shardlab cluster status`, start the servers that are down, and
            check the network between the others.

      - alert: ShardlabNodeCutOff
        expr: >-
          shardlab_server_has_leader == 0
          and on (role) max by (role) (shardlab_server_has_leader) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has lost contact with its leader"
          description: >-
            The group works, but tolerates fewer failures. The node's log names the peers that it
            cannot reach, and why: check the network, the certificates and the shared secret.

      - alert: ShardlabLeaderChanges
        expr: max by (role) (increase(shardlab_server_leader_changes_seen_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.role }} changes leaders frequently"
          description: >-
            Each change interrupts the group. Usual causes are a slow disk (see
            `shardlab_disk_wal_fsync_duration_seconds`), an overloaded machine, or a network that
            loses messages. The logs report processes that were paused.

      - alert: ShardlabReplicaLags
        expr: >-
          max by (role) (shardlab_raft_commit_index)
          - on (role) group_right () shardlab_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is {{ $value }} entries behind its group"
          description: >-
            If the leader fails, the node cannot replace it soon. If the lag is shrinking, the node
            is catching up, and you can wait. Otherwise its disk, CPU or network is too slow:
            compare it with the other servers of the group.

      - alert: ShardlabSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (le, node, role)
          (rate(shardlab_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} takes {{ $value | humanizeDuration }} to sync its log"
          description: >-
            Every write waits for the disks of a majority. Find out which process uses the disk, or
            move the data directory to a faster one. Syncs that exceed the election timeout cause
            leader changes.

      - alert: ShardlabDiskNearlyFull
        # Below 5% of the disk, within the bounds of 8 MiB and 1 GiB, as in `cluster status`. A node
        # that reports no room counts with its free space.
        expr: >-
          (shardlab_disk_room_bytes or shardlab_disk_available_bytes)
          < clamp(shardlab_disk_size_bytes / 20, 8 * 2^20, 2^30)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} has only {{ $value | humanize1024 }}B left for new data"
          description: >-
            A store with a full disk refuses writes. Delete keys or free some space, but delete
            nothing in the data directory. If the data has grown, add a group with
            `shardlab cluster join` to take over shards. In a ring, use `shardlab ring join`.

      - alert: ShardlabDiskFillsUp
        expr: predict_linear(shardlab_disk_room_bytes[1h], 6 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "At the current rate, {{ $labels.node }} runs out of disk space within six hours"
          description: >-
            Find out whether the store or another program is filling the disk. Then free up space,
            or add capacity with `shardlab cluster join` or `shardlab ring join`.

      - alert: ShardlabRequestsFail
        expr: >-
          sum by (interface) (rate(shardlab_requests_total{outcome=~"unavailable|unknown"}[5m]))
          / sum by (interface) (rate(shardlab_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the {{ $labels.interface }} requests fail"
          description: >-
            Look at the other alerts first: a group without a leader or a slow disk is the usual
            cause. The outcome `unknown` means that a write may have been executed, so clients must
            check before they retry.

      - alert: ShardlabOverload
        expr: sum by (role) (rate(shardlab_server_proposals_failed_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.role }} is refusing writes"
          description: >-
            More writes arrive than the group can commit, or some are too large. Reduce the load, or
            add a group with `shardlab cluster join` to take over shards.

      - alert: ShardlabMoveStuck
        expr: min by (role) (shardlab_shards{state="incoming"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.role }} is still waiting for {{ $value }} shards"
          description: >-
            Until the shards arrive, their keys can be neither read nor written. Their previous
            owner must be running and reachable, even if it has left the configuration. The log of
            the group's leader names the shards and the owner.

      - alert: ShardlabFileDescriptors
        expr: process_open_fds{job="shardlab"} / process_max_fds{job="shardlab"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} uses {{ $value | humanizePercentage }} of its descriptors"
          description: >-
            The node will soon refuse connections. Raise its limit (`ulimit -n`, or `LimitNOFILE` in
            systemd), or find the clients that open too many connections.

      - alert: ShardlabCertificateExpires
        expr: shardlab_certificate_expiry_timestamp_seconds - time() < 30 * 86400 >= 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: >-
            The {{ $labels.certificate }} certificate of {{ $labels.node }} expires in
            {{ $value | humanizeDuration }}
          description: >-
            Renew the certificate and restart the node, which reads its files only when it starts.
            A new authority needs three restarts of all nodes: see docs/reference/certificates.md.

      - alert: ShardlabCertificateExpiresNow
        expr: shardlab_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: {severity: critical}
        annotations:
          summary: >-
            The {{ $labels.certificate }} certificate of {{ $labels.node }} expires within a week,
            or has expired
          description: >-
            Open connections outlive a certificate, so the cluster can seem healthy until a node
            restarts or reconnects. Renew the certificate now, and restart the nodes one by one.

      - alert: ShardlabRingMemberDead
        expr: max(shardlab_ring_members{state="dead"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A ring node has lost contact with {{ $value }} of the members"
          description: >-
            Some keys have fewer copies, and hints and tombstones pile up. `shardlab ring status`
            names the members. Start them, or use `ring replace` for a lost disk and `ring remove`
            for a lost machine.

      - alert: ShardlabRingHandoffStuck
        expr: >-
          min_over_time(shardlab_ring_hints[10m]) > 0 and delta(shardlab_ring_hints[10m]) >= 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot hand off its keys"
          description: >-
            Strict reads miss these writes, and no move can finish. Check that all members are up,
            and that their disks and links keep up with the writes.

      - alert: ShardlabRingTombstonesStay
        expr: >-
          min_over_time(shardlab_ring_tombstones[10m]) > 10000
          and delta(shardlab_ring_tombstones[10m]) >= 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} cannot garbage-collect its tombstones"
          description: >-
            Tombstones take up space and slow down scans. Collecting them requires a reply from
            every member within a second, so look for a dead or slow one with
            `shardlab ring status`.
