# SPDX-License-Identifier: Apache-2.0
# The leader judges what is wrong, and gives it as lumeofs_problem. So two rules tell of every code
# (CHUNKS_SHORT, CHUNKS_MISSING …), and `lumeofs mute` and a maintenance silence them.
groups:
  - name: lumeofs
    rules:
      - alert: LumeoFSNoLeader
        # The followers vouch for a leader that cannot be scraped.
        expr: (sum(lumeofs_raft_is_leader) or vector(0)) == 0 unless max(lumeofs_raft_has_leader) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No metadata leader: all file operations are blocked. Run lumeofs status"
      - alert: DataNodeDown
        expr: max by (code) (lumeofs_problem{code="NODE_DOWN", muted="false"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A chunk server is offline outside maintenance. Run lumeofs status"
      - alert: LumeoFSNotScraped
        # An offline server has its own problem, and a retired one can linger among the targets.
        # Every target counts if the leader's list is missing, or spells all addresses differently.
        expr: >-
          (up{job="lumeofs"} == 0 and on (instance)
           label_replace(lumeofs_target_online == 1, "instance", "$1", "target", "(.*)"))
          or (up{job="lumeofs"} == 0 unless on () (up{job="lumeofs"} and on (instance)
           label_replace(lumeofs_target_online, "instance", "$1", "target", "(.*)")))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped, so its alerts cannot fire. See the error under Targets in Prometheus"
      - alert: LumeoFSLeaderNotScraped
        expr: max(lumeofs_raft_has_leader) == 1 unless sum(lumeofs_raft_is_leader) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader cannot be scraped, so no problem raises an alert. See Targets in Prometheus"
      - alert: LumeoFSGatewayDown
        expr: max by (code) (lumeofs_problem{code="GATEWAY_DOWN", muted="false"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "An S3 gateway is down. Run lumeofs status"
      - alert: DiskSpaceLow
        expr: lumeofs_disk_usage_percent > 90
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.disk }} of {{ $labels.node_id }} is over 90 % full"
      - alert: HighAPILatency
        expr: lumeofs_api_latency_ms > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Requests to {{ $labels.node_id }} take over a second. Run lumeofs slow"
      - alert: LumeoFSDamaged
        expr: max by (code) (lumeofs_problem{severity="critical", muted="false"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "File operations are blocked or failing. Run lumeofs explain {{ $labels.code }}"
      - alert: LumeoFSDegraded
        expr: max by (code) (lumeofs_problem{severity="warning", muted="false", code!~"NODE_DOWN|LEADER_UNSTABLE|.*_EXPIRING"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is degraded. Run lumeofs explain {{ $labels.code }}"
      - alert: LumeoFSLeaderUnstable
        expr: max by (code) (lumeofs_problem{code="LEADER_UNSTABLE", muted="false"}) > 0
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: "The metadata leader keeps failing. Run lumeofs doctor"
      - alert: LumeoFSExpiresSoon
        expr: max by (code) (lumeofs_problem{code=~".*_EXPIRING", muted="false"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A key or certificate expires soon. Run lumeofs status"
      - alert: LumeoFSCommitStalled
        expr: lumeofs_raft_last_index > lumeofs_raft_commit_index and changes(lumeofs_raft_commit_index[2m]) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The log of {{ $labels.node_id }} is not being committed. Run lumeofs raft"
