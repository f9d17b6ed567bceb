# SPDX-License-Identifier: Apache-2.0
# Put in the addresses of your metads. Each names all daemons, so new nodes are scraped by themselves.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yml]
alerting:
  alertmanagers:
    - static_configs: [{targets: ["localhost:9093"]}]
scrape_configs:
  - job_name: lumeofs
    http_sd_configs:
      - url: http://10.0.0.1:9000/api/v1/prometheus/targets
      - url: http://10.0.0.2:9000/api/v1/prometheus/targets
      - url: http://10.0.0.3:9000/api/v1/prometheus/targets
