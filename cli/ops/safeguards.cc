// SPDX-License-Identifier: Apache-2.0
#include "cli/ops/safeguards.h"

#include "cli/format.h"

namespace lumeofs::cli {
namespace {

void look_at_backups(Call& call, std::vector<MissingSafeguard>& missing) {
    const ApiAnswer backup = call.ask("GET /backup");
    if (!backup.is_ok() || !backup.json["schedule"].is_null()) return;
    missing.push_back({"no metadata backups are scheduled",
                       "If the metadata is lost or damaged, all files are lost.",
                       "schedule them",
                       "lumeofs backup schedule --to /var/backups/lumeofs"});
}

void look_at_trash(Call& call, std::vector<MissingSafeguard>& missing) {
    std::vector<std::string> volumes{""};
    for (const Json& one : call.ask("GET /volumes").json["items"].items()) {
        if (one["group"].number() != 0) volumes.push_back(one["name"].text());
    }
    for (const std::string& volume : volumes) {
        ApiRequest request{"GET", "/trash/time", {{"path", "/"}}};
        if (!volume.empty()) request.arguments.set("volume", volume);
        // A volume without a leader is a finding already.
        const ApiAnswer root = call.admin().ask_leader(request, 0);
        if (!root.is_ok() || root.json["keep_seconds"].number() != 0) continue;
        missing.push_back(
            {volume.empty() ? "the trash is off" : "the trash is off in the volume " + volume,
             "Removed files cannot be restored from it, except below directories that have their "
             "own trash time.",
             "keep removed files for a day",
             "lumeofs trash time / 1d" + (volume.empty() ? "" : " --volume " + volume)});
    }
}

void look_at_key_copy(Call& call, std::vector<MissingSafeguard>& missing) {
    const ApiAnswer answer = call.ask("GET /keys/copy");
    const Json& copy = answer.json;
    if (!answer.is_ok() || copy["confirmed"].number() == copy["current"].number()) return;
    missing.push_back(
        {copy["confirmed"].is_null()
             ? "no saved copy of the cluster key has been confirmed"
             : format("the cluster key has changed since it was last saved: it is of generation "
                      "{}, and the copy confirmed on {} is of generation {}",
                      copy["current"].number(),
                      copy["confirmed_at"].text(),
                      copy["confirmed"].number()),
         "Backups do not contain the key. After a restore without it, every server and client "
         "needs a new key.",
         "copy a metad's /etc/lumeofs/cluster.key to a safe place, and confirm the copy",
         "lumeofs key confirm COPY"});
}

}  // namespace

std::vector<MissingSafeguard> missing_safeguards(Call& call) {
    std::vector<MissingSafeguard> missing;
    look_at_backups(call, missing);
    look_at_trash(call, missing);
    look_at_key_copy(call, missing);
    return missing;
}

}  // namespace lumeofs::cli
