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

std::string inodes_text(const WriterFacts::Client& client) {
    return fmt::format(
        "{} {}", client.count, client.count == 1 ? "file or directory" : "files or directories");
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
            fmt::format("the client of {} crashed and may have lost unsynced changes to {}",
                        client.name,
                        inodes_text(client)),
            {{"check what was written there; on that host", "journalctl -t lumeofs-fuse"},
             {"this notice stays for an hour; to hide it", "lumeofs mute CHANGES_LOST --for 1h"}},
            "Files and directories that were changed just before the crash may lack those changes.",
            client.count};
}

Problem fenced_author(const WriterFacts::Fence& fence) {
    const std::string author =
        fmt::format("user {}{}{}", fence.uid, fence.group.empty() ? "" : " in ", fence.group);
    const bool binds_group = fence.uid == 0 && !fence.group.empty();
    Problem problem{"CHANGES_LOST",
                    author,
                    fmt::format("{} has lost changes to {} on {}",
                                author,
                                inodes_text(fence.client),
                                fence.client.name),
                    {{"check what was written there; then on that host, as this user or root",
                      "lumeofs sync --accept-loss " + fence.mount_point}},
                    fmt::format("On that mount, {}{}renames and links by {} fail with EIO.",
                                fence.stops_creation ? "creations, " : "",
                                fence.stops_removal ? "removals, truncations, " : "",
                                fence.binds_all ? "all users"
                                : binds_group   ? "this control group"
                                                : "this user"),
                    fence.client.count,
                    fence.paths};
    if (!fence.binds_all && !fence.group.empty())
        problem.next.push_back({"or restart that service or container, or log in again", ""});
    return problem;
}

const WriterFacts::Client& client_of(const WriterFacts::Client& client) { return client; }
const WriterFacts::Client& client_of(const WriterFacts::Fence& fence) { return fence.client; }

template <typename Fact>
void add_client_problems(const std::vector<Fact>& facts,
                         Problem (*describe)(const Fact&),
                         std::vector<Problem>& found) {
    for (const Fact& fact : std::span(facts).first(std::min(facts.size(), kWritersNamed))) {
        Problem& problem = found.emplace_back(describe(fact));
        problem.about = fmt::format("session {}{}{}",
                                    client_of(fact).session.to_string(),
                                    problem.about.empty() ? "" : ", ",
                                    problem.about);
        problem.age = client_of(fact).age;
    }
    if (facts.size() > kWritersNamed)
        found.back().title += fmt::format(" (and {} more like it)", facts.size() - kWritersNamed);
}

}  // namespace

void diagnose_writers(const WriterFacts& facts, std::vector<Problem>& found) {
    add_client_problems(facts.stuck, stuck_write_back, found);
    add_client_problems(facts.dormant_writers, dormant_writer, found);
    add_client_problems(facts.dormant_unknown, dormant_client, found);
    add_client_problems(facts.fences, fenced_author, found);
    // The notice of a crash advises a mute, which would hide a fence too.
    std::vector<WriterFacts::Client> crashed = facts.crashed;
    std::erase_if(crashed, [&facts](const WriterFacts::Client& client) {
        return std::ranges::any_of(facts.fences, [&client](const WriterFacts::Fence& fence) {
            return fence.client.session == client.session;
        });
    });
    add_client_problems(crashed, lost_changes, found);
    const WriterFacts::Files& files = facts.incomplete;
    if (files.count == 0) return;
    found.push_back({"FILES_INCOMPLETE",
                     "",
                     fmt::format("{}{} whose writer did not store all data",
                                 files.whole ? "" : "at least ",
                                 count_text(files.count, "file")),
                     {{"if the writer is dormant, reconnect it", "lumeofs client list"},
                      {"otherwise rewrite or delete the files", "lumeofs rm FILE"},
                      {"to use a file as it is, in a mount", "touch FILE"}},
                     "",
                     files.count,
                     files.first});
}

}  // namespace lumeofs::metad
