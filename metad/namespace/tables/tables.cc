// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/tables.h"

#include <utility>

#include "common/base/log.h"

namespace lumeofs::metad {

void Tables::complain(std::string sentence) {
    constexpr size_t kKept = 100;
    if (db.failed() || db.is_void()) return;
    LFS_LOG(error, "entry {}: {}", state.applied, sentence);
    if (complaints.size() < kKept) complaints.push_back(std::move(sentence));
}

void Tables::restore(const Memory& earlier) {
    state = earlier.state;
    tree.restore(earlier.tree);
    sessions.restore(earlier.slots);
    late.set_exist(earlier.has_late_tables);
    change_log.restore(earlier.change_log);
    snapshots.reload();
    rules.look_for_any();
    credentials.forget();
    forget_derived();
}

void Tables::forget_derived() {
    rules.forget_derived();
    history.forget_derived();
    trash.forget_derived();
    crowding.servers.reset();
    change_log.known_places.clear();
}

void Tables::write_memory() {
    state_row.save(state);
    tree.write();
    sessions.write_slots();
    change_log.write_head();
}

}  // namespace lumeofs::metad
