// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/gateway.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

std::vector<Gateway> Gateway::load_all(const Records& records) {
    std::vector<Gateway> found;
    for (const DirectiveRow& row : rows_of(records, Kind::gateway)) {
        const size_t tab = row.word.find('\t');
        found.push_back({row.word.substr(0, tab), row.word.substr(tab + 1), row.amount != 0});
    }
    return found;
}

RecordChange Gateway::save() const {
    return RecordChange(
        {.kind = Kind::gateway, .word = host + "\t" + url, .amount = has_stopped ? 1U : 0U});
}

}  // namespace lumeofs::metad::record
