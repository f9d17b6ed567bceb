# SPDX-License-Identifier: Apache-2.0
"""The packaged lumeofs-notify.service, set up by the manual."""
import re
from pathlib import Path

from hosts import Site

TOP = Path(__file__).resolve().parents[3]


def mail_by_its_manual(site: Site) -> None:
    _, two, three = site.hosts[:3]
    manual = (TOP / "docs/MONITORING.md").read_text("utf-8")
    setup = re.findall(r"(?s)```sh\n(cat > /usr/local/bin/lumeofs-mail.*?)```", manual)[0]
    server = (TOP / "tests/system/alerts/mail_server.py").read_text("utf-8")
    two.sh(f"cat > mail_server.py <<'END'\n{server}END\n"
           "systemd-run -u mail python3 /root/mail_server.py 25 /root/mails")
    two.sh(setup.replace("mail.example.org", "127.0.0.1"))
    two.soon("cat mails", r"(?s)Subject: LumeoFS is healthy.*Seen from node2\.")
    two.sh("systemd-analyze verify --man=no lumeofs-notify.service", r"\A\Z")

    two.sh("""echo 'OPTIONS=--delay 3s' >> /etc/default/lumeofs-notify; rm mails
              systemctl restart lumeofs-notify""")
    three.sh("systemctl stop lumeofs-metad")
    two.soon("cat mails", "(?s)Subject: LumeoFS is degraded.*METAD_DOWN: master-3")
    three.sh("systemctl start lumeofs-metad")
    two.soon("cat mails", "(?s)Subject: LumeoFS is healthy.*Ended: METAD_DOWN")
    two.sh("systemctl disable --now lumeofs-notify; systemctl stop mail")
