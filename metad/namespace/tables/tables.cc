// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/tables.h"

#include <utility>

#include "common/base/log.h"

namespace lumeofs::metad {

void Tables::complain(std::string sentence) {
    constexpr size_t kKept = 100;
    if (db.failed()) return;
    LFS_LOG(error, "entry {}: {}", state.applied, sentence);
    if (complaints.size() < kKept) complaints.push_back(std::move(sentence));
}

void Tables::write_memory() {
    state_row.save(state);
    tree.write();
}

}  // namespace lumeofs::metad
