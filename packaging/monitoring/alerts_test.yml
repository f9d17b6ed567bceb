# SPDX-License-Identifier: Apache-2.0
# promtool test rules alerts_test.yml
# For ten minutes all is well, muted or planned. Then everything breaks.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: lumeofs_raft_is_leader{node_id="master-1"}
        values: 1x10 stale
      - series: lumeofs_problem{code="NODE_DOWN", severity="warning", muted="false"}
        values: 0x10 1x10
      - series: lumeofs_problem{code="CHUNKS_SHORT", severity="warning", muted="false"}
        values: 0x10 1x10
      - series: lumeofs_problem{code="KEY_EXPIRING", severity="warning", muted="false"}
        values: 0x10 1x10
      - series: lumeofs_problem{code="LEADER_UNSTABLE", severity="warning", muted="false"}
        values: 0x10 1x10
      - series: lumeofs_problem{code="CHUNKS_MISSING", severity="critical", muted="false"}
        values: 0x10 1x10
      - series: lumeofs_problem{code="NODE_DOWN", severity="warning", muted="true"}
        values: 1x20
      - series: lumeofs_problem{code="CHUNKS_LOST", severity="critical", muted="true"}
        values: 1x20
      - series: lumeofs_problem{code="MAINTENANCE", severity="info", muted="false"}
        values: 1x20
      - series: lumeofs_problem{code="GATEWAY_DOWN", severity="info", muted="false"}
        values: 0x10 1x10
      - series: up{job="lumeofs", instance="10.0.0.7:10001"}
        values: 1x10 0x10
      - series: lumeofs_target_online{instance="10.0.0.1:9000", target="10.0.0.7:10001"}
        values: 1x20
      - series: up{job="lumeofs", instance="10.0.0.8:10001"}
        values: 0x20
      - series: lumeofs_target_online{instance="10.0.0.1:9000", target="10.0.0.8:10001"}
        values: 0x20
      - series: up{job="lumeofs", instance="retired:9000"}
        values: 0x20
      - series: lumeofs_disk_usage_percent{node_id="datanode-1", disk="/a"}
        values: 89x10 91x10
      - series: lumeofs_api_latency_ms{node_id="master-1"}
        values: 900x10 1100x10
      - series: lumeofs_raft_last_index{node_id="master-1"}
        values: 1+1x20
      - series: lumeofs_raft_commit_index{node_id="master-1"}
        values: 0+1x10 10x10
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: []}
    alert_rule_test:
      - alertname: LumeoFSNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "No metadata leader: all file operations are blocked. Run lumeofs status"}
      - alertname: DataNodeDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, code: NODE_DOWN}
            exp_annotations: {summary: "A chunk server is offline outside maintenance. Run lumeofs status"}
      - alertname: LumeoFSNotScraped
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: lumeofs, instance: "10.0.0.7:10001"}
            exp_annotations: {summary: "10.0.0.7:10001 cannot be scraped, so its alerts cannot fire. See the error under Targets in Prometheus"}
      - alertname: LumeoFSGatewayDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, code: GATEWAY_DOWN}
            exp_annotations: {summary: "An S3 gateway is down. Run lumeofs status"}
      - alertname: DiskSpaceLow
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, node_id: datanode-1, disk: /a}
            exp_annotations: {summary: "/a of datanode-1 is over 90 % full"}
      - alertname: HighAPILatency
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, node_id: master-1}
            exp_annotations: {summary: "Requests to master-1 take over a second. Run lumeofs slow"}
      - alertname: LumeoFSDamaged
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, code: CHUNKS_MISSING}
            exp_annotations: {summary: "File operations are blocked or failing. Run lumeofs explain CHUNKS_MISSING"}
      - alertname: LumeoFSDegraded
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, code: CHUNKS_SHORT}
            exp_annotations: {summary: "The cluster is degraded. Run lumeofs explain CHUNKS_SHORT"}
      - alertname: LumeoFSLeaderUnstable
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, code: LEADER_UNSTABLE}
            exp_annotations: {summary: "The metadata leader keeps failing. Run lumeofs doctor"}
      - alertname: LumeoFSExpiresSoon
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, code: KEY_EXPIRING}
            exp_annotations: {summary: "A key or certificate expires soon. Run lumeofs status"}
      - alertname: LumeoFSCommitStalled
        eval_time: 14m
        exp_alerts:
          - exp_labels: {severity: warning, node_id: master-1}
            exp_annotations: {summary: "The log of master-1 is not being committed. Run lumeofs raft"}
  # The leader cannot be scraped. After ten minutes it is gone.
  - interval: 1m
    input_series:
      - series: lumeofs_raft_is_leader{node_id="master-2"}
        values: 0x20
      - series: lumeofs_raft_has_leader{node_id="master-2"}
        values: 1x10 0x10
    alert_rule_test:
      - {alertname: LumeoFSNoLeader, eval_time: 10m, exp_alerts: []}
      - alertname: LumeoFSLeaderNotScraped
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "The leader cannot be scraped, so no problem raises an alert. See Targets in Prometheus"}
      - alertname: LumeoFSNoLeader
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "No metadata leader: all file operations are blocked. Run lumeofs status"}
