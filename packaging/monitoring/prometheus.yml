# SPDX-License-Identifier: Apache-2.0
# Put in the addresses of your metads. Each lists all daemons, so new servers are found automatically.
# Run `lumeofs certificate` on every server, and put two files from a metad host beside this one:
#   lumeofs-ca.crt   a copy of /etc/lumeofs/https-ca.crt
#   lumeofs.token    the output of: lumeofs token create --role metrics --name prometheus
# For a cluster without authentication, use http and remove `authorization` and `tls_config`.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yml]
alerting:
  alertmanagers:
    - static_configs: [{targets: ["localhost:9093"]}]
scrape_configs:
  - job_name: lumeofs
    scheme: https
    authorization: &token {type: Bearer, credentials_file: lumeofs.token}  # discovery has no default type
    tls_config: &tls {ca_file: lumeofs-ca.crt}
    http_sd_configs:
      - {url: "https://10.0.0.1:9000/api/v1/prometheus/targets", authorization: *token, tls_config: *tls}
      - {url: "https://10.0.0.2:9000/api/v1/prometheus/targets", authorization: *token, tls_config: *tls}
      - {url: "https://10.0.0.3:9000/api/v1/prometheus/targets", authorization: *token, tls_config: *tls}
