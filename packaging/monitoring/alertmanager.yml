# SPDX-License-Identifier: Apache-2.0
# An example: warnings go by mail, and what is critical also to a pager.
global: {smtp_smarthost: "localhost:25", smtp_from: lumeofs@example.com}
route:
  receiver: mail
  group_by: [severity]
  routes:
    - {matchers: [severity = critical], receiver: pager}
receivers:
  - name: mail
    email_configs: [{to: storage@example.com}]
  - name: pager
    email_configs: [{to: storage@example.com}]
    webhook_configs: [{url: "http://localhost:5001/"}]
