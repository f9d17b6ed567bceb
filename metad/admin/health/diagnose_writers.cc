// SPDX-License-Identifier: Apache-2.0
// Acknowledged changes that are stuck, at risk or lost (writer_facts.h).
#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "common/base/words.h"
#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kWritersNamed = 10;  // for each code

std::string unwritten_text(const WriterFacts::Client& client) {
    return client.count == 0 ? "" : fmt::format(" ({} unwritten)", size_text(client.count));
}

Problem::Step evict_step(const WriterFacts::Client& client) {
    return {"if it will not return", "lumeofs client evict " + client.session.to_string()};
}

Problem stuck_write_back(const WriterFacts::Client& client) {
    return {
        "WRITEBACK_STUCK",
        "",
        fmt::format("the write-back of {} has made no progress for {}{}{}{}",
                    client.name,
                    time_text(client.age),
                    unwritten_text(client),
                    client.waits_for.empty() ? "" : "; it waits for ",
                    client.waits_for),
        {{"keep it mounted, and check that its host reaches every chunk server", "lumeofs nodes"}}};
}

Problem dormant_writer(const WriterFacts::Client& client) {
    return {"WRITER_DORMANT",
            "",
            client.name + " stopped responding while it was writing" + unwritten_text(client),
            {{"resume or reconnect its host, and keep it mounted", ""}, evict_step(client)}};
}

Problem dormant_client(const WriterFacts::Client& client) {
    return {"CLIENT_DORMANT",
            "",
            client.name + " does not respond, and may have unwritten changes",
            {evict_step(client)}};
}

Problem lost_changes(const WriterFacts::Client& client) {
    return {"CHANGES_LOST",
            "",
            fmt::format("the client of {} crashed and may have lost unsynced changes to {} {}",
                        client.name,
                        client.count,
                        client.count == 1 ? "file or directory" : "files or directories"),
            {{"check what was written there; on that host", "journalctl -t lumeofs-fuse"},
             {"this notice stays for an hour; to hide it", "lumeofs mute CHANGES_LOST --for 1h"}},
            "",
            client.count};
}

void add_client_problems(const std::vector<WriterFacts::Client>& clients,
                         Problem (*describe)(const WriterFacts::Client&),
                         std::vector<Problem>& found) {
    for (const WriterFacts::Client& client :
         std::span(clients).first(std::min(clients.size(), kWritersNamed))) {
        found.push_back(describe(client));
        found.back().about = "session " + client.session.to_string();
        found.back().age = client.age;
    }
    if (clients.size() > kWritersNamed)
        found.back().title += fmt::format(" (and {} more like it)", clients.size() - kWritersNamed);
}

}  // namespace

void diagnose_writers(const WriterFacts& facts, std::vector<Problem>& found) {
    add_client_problems(facts.stuck, stuck_write_back, found);
    add_client_problems(facts.dormant_writers, dormant_writer, found);
    add_client_problems(facts.dormant_unknown, dormant_client, found);
    add_client_problems(facts.crashed, lost_changes, found);
    const WriterFacts::Files& files = facts.incomplete;
    if (files.count == 0) return;
    found.push_back({"FILES_INCOMPLETE",
                     "",
                     fmt::format("{}{} whose writer did not store all data",
                                 files.whole ? "" : "at least ",
                                 count_text(files.count, "new file")),
                     {{"if the writer is dormant, reconnect it", "lumeofs client list"},
                      {"otherwise overwrite or delete the files", "lumeofs rm FILE"}},
                     "",
                     files.count,
                     files.first});
}

}  // namespace lumeofs::metad
