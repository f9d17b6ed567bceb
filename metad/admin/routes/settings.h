// SPDX-License-Identifier: Apache-2.0
// Cluster-wide settings as administrators see them: `lumeofs config`, and the account that each
// daemon gives of its own values in GET /status. That account has, for each key:
//
//   value    in effect on this daemon
//   target   in effect once a restart or the change of replicas is complete
//   file     in its configuration file; null if the file does not name the key
//   is_set   `lumeofs config set` has given the target
//
// single-thread: the metad loop.
#pragma once

#include "common/admin/json.h"
#include "common/base/settings.h"

namespace lumeofs::metad {

struct Here;

struct LocalSettings {
    SettingValues given;     // by the file
    SettingValues at_start;  // with the stored settings that this metad had then
};

Json own_settings(Here& here);

}  // namespace lumeofs::metad
