// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/client_table.h"

namespace lumeofs::metad {

std::vector<wire::OrphanHold> ClientTable::files() {
    std::vector<wire::OrphanHold> found;
    late_.select("SELECT ino, session FROM session_file ORDER BY session, ino",
                 [&](const Statement::Cursor& row) { found.emplace_back(row.u64(0), row.u64(1)); });
    return found;
}

void ClientTable::add_file(const wire::OrphanHold& file) {
    late_.change("INSERT OR IGNORE INTO session_file VALUES(?1,?2)", file.session(), file.ino());
}

void ClientTable::remove_file(const wire::OrphanHold& file) {
    late_.change(
        "DELETE FROM session_file WHERE session=?1 AND ino=?2", file.session(), file.ino());
}

std::vector<wire::ClientProcessT> ClientTable::processes() {
    std::vector<wire::ClientProcessT> found;
    const auto add = [&](const Statement::Cursor& row) {
        wire::ClientProcessT& process = found.emplace_back();
        process.session = row.u64(0);
        process.origin = row.u64(1);
        process.machine = row.u64(2);
        process.boot = row.u64(3);
        process.pid_namespace = row.u64(4);
        process.pid = row.u32(5);
        process.exited = row.flag(6);
    };
    late_.select("SELECT * FROM session_process ORDER BY session", add);
    return found;
}

void ClientTable::save_process(const wire::ClientProcessT& process) {
    if (process.origin == 0)
        return late_.change("DELETE FROM session_process WHERE session=?1", process.session);
    late_.change("INSERT OR REPLACE INTO session_process VALUES(?1,?2,?3,?4,?5,?6,?7)",
                 process.session,
                 process.origin,
                 process.machine,
                 process.boot,
                 process.pid_namespace,
                 process.pid,
                 process.exited);
}

}  // namespace lumeofs::metad
