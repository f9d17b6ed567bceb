// SPDX-License-Identifier: Apache-2.0
// ClientTable: the open files and the process of each session, for a leader that the session does
// not reach. The leader removes the rows of ended sessions. Rows only, no policy.
// single-thread: the metad loop.
#pragma once

#include <vector>

#include "common/wire/messages.h"
#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class ClientTable {
public:
    explicit ClientTable(LateTables& late) : late_(late) {}

    std::vector<wire::OrphanHold> files();
    void add_file(const wire::OrphanHold& file);
    void remove_file(const wire::OrphanHold& file);

    std::vector<wire::ClientProcessT> processes();
    void save_process(const wire::ClientProcessT& process);  // origin 0 removes it

private:
    LateTables& late_;
};

}  // namespace lumeofs::metad
