// SPDX-License-Identifier: Apache-2.0
#include "cli/ops/replacement_journal.h"

#include "cli/call.h"
#include "cli/host.h"

namespace lumeofs::cli {
namespace {

constexpr std::pair<ReplacementStep, const char*> kDoneKeys[] = {
    {ReplacementStep::lock_out, "locked_out"},
    {ReplacementStep::install_certificate, "certificate_installed"},
    {ReplacementStep::join_chunkd, "chunkd_joined"},
    {ReplacementStep::join_metad, "metad_joined"},
    {ReplacementStep::host_volumes, "volumes_hosted"},
    {ReplacementStep::retire, "removed"},
    {ReplacementStep::revoke_token, "token_revoked"},
};

}  // namespace

Result<ReplacementJournal> ReplacementJournal::parse(std::string_view text) {
    const Json json = Json::parse(text);
    ReplacementJournal journal;
    journal.host = json["host"].text();
    journal.typed_host = json["typed"].text();
    if (json["metad"].flag())
        journal.metad = json["learner"].flag() ? Metad::learner : Metad::voter;
    journal.hosts_volumes = json["hosts_volumes"].flag();
    journal.has_chunkd = json["chunkd"].flag();
    journal.zone = json["zone"].text();
    for (const Json& dir : json["data_dirs"].items()) journal.data_dirs.push_back(dir.text());
    // Release 0.4.0 recorded the value for --disks instead.
    for (const std::string& disk : list_items(json["old_disks"]))
        journal.data_dirs.push_back(data_directory_on(disk));
    journal.serves_https = json["https"].flag();
    journal.has_same_address = json["same_address"].flag();
    journal.is_stolen = json["stolen"].flag();
    journal.token_id = json["token"].text();
    for (const auto& [step, key] : kDoneKeys) {
        if (json[key].flag()) journal.done.insert(step);
    }
    if (journal.host.empty() || (journal.metad == Metad::none && !journal.has_chunkd))
        return Status(Errc::corrupt, "it names no host with a server");
    return journal;
}

std::string ReplacementJournal::text() const {
    Json json = {{"typed", typed_host},
                 {"host", host},
                 {"metad", metad != Metad::none},
                 {"learner", metad == Metad::learner},
                 {"hosts_volumes", hosts_volumes},
                 {"chunkd", has_chunkd},
                 {"zone", zone},
                 {"data_dirs", std::vector<Json>(data_dirs.begin(), data_dirs.end())},
                 {"https", serves_https},
                 {"same_address", has_same_address},
                 {"stolen", is_stolen},
                 {"token", Json::unless_empty(token_id)}};
    for (const auto& [step, key] : kDoneKeys) {
        if (done.contains(step)) json.set(key, true);
    }
    return json.indented() + "\n";
}

std::vector<ReplacementStep> ReplacementJournal::pending_steps() const {
    const std::pair<ReplacementStep, bool> order[] = {
        {ReplacementStep::lock_out, is_stolen},
        {ReplacementStep::retire, has_same_address},
        {ReplacementStep::install_certificate, serves_https},
        {ReplacementStep::join_chunkd, has_chunkd},
        {ReplacementStep::join_metad, metad != Metad::none},
        {ReplacementStep::host_volumes, hosts_volumes},
        {ReplacementStep::retire, !has_same_address},
        {ReplacementStep::revoke_token, !token_id.empty()},
    };
    std::vector<ReplacementStep> steps;
    for (const auto& [step, is_needed] : order) {
        if (is_needed && !done.contains(step)) steps.push_back(step);
    }
    return steps;
}

}  // namespace lumeofs::cli
