// SPDX-License-Identifier: Apache-2.0
// The files of a mirror on a host that runs lumeofs-mirror, in /etc/lumeofs:
//   mirror-VOLUME.sites  two lines: the metads of this site, and those of the other
//   mirror-VOLUME.key    the token of the other site, which renews itself; none if that has no keys
// The key for this site is the host's own: the cluster key, or an administrator's.
// Blocking; single-thread: main.
#pragma once

#include "common/auth/key_file.h"

namespace lumeofs::mirror {

struct Settings {
    std::string etc{auth::kKeyDirectory};
    std::string volume = "default";
    std::string home_key_file;  // "": the host's
    std::vector<std::string> home, away;
    std::shared_ptr<auth::TokenKeys> home_keys, away_keys;  // null: in clear

    std::string file(std::string_view ending) const;
    // These two fill in the keys, too.
    Status read();
    Status take(const std::string& own_metads, const std::string& token);
    Status write() const;
    std::string as_on_disk() const;  // it changes with any of the files
    bool enable_unit() const;        // and starts it, with systemctl

private:
    Status read_home_key();
};

}  // namespace lumeofs::mirror
