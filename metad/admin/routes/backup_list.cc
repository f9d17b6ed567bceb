// SPDX-License-Identifier: Apache-2.0
// The backups that the metads have written on their hosts, for all volumes in one list.
#include "common/base/words.h"
#include "metad/admin/admin_service.h"
#include "metad/admin/routes.h"
#include "metad/backup/keeper.h"

namespace lumeofs::metad {
namespace {

struct BackupList {
    std::multimap<std::string, Json, std::greater<>> files;  // by date
    std::vector<Json> writers;

    void add_own(const Here& replica, std::string_view volume) {
        if (replica.backups == nullptr) return;
        const Json origin = {{"node_id", metad_name(replica.self())}, {"volume", volume}};
        writers.push_back(Json(origin).set("backup", replica.backups->status()));
        for (const backup::Stored& one : replica.backups->full_backups()) {
            add_file(Json(origin).merge({{"file", one.path},
                                         {"taken_at", date_text(one.head.taken_at)},
                                         {"size_bytes", one.bytes},
                                         {"inodes", one.head.inodes}}));
        }
    }
    void add_file(const Json& file) { files.emplace(file["taken_at"].text(), file); }
};

}  // namespace

// Needs no leader: that is when backups matter most.
void list_backup_files(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    BackupList list;
    list.add_own(here, kDefaultVolume);
    if (here.volumes != nullptr) {
        for (const auto& [group, own] : here.volumes->all()) {
            const Volume* volume = here.service.settings().cluster->map().find(group);
            if (volume && own.admin) list.add_own(own.admin->here(), volume->name);
        }
    }
    std::vector<std::string> names, addresses;
    for (const auto& member : here.consensus.status().members) {
        if (member.node == here.self() || request.arguments["own"].flag()) continue;
        names.push_back(metad_name(member.node));
        addresses.push_back(member.address);
    }
    const auto schedule = backup::schedule_in(here.state.records());
    const Json plan = schedule ? schedule->json() : Json();
    const ApiRequest own{"GET", "/backups", {{"limit", limit}, {"own", true}}};
    here.asker.ask_all(addresses, own, kSecond, [=](const std::vector<ApiAnswer>& answers) mutable {
        std::vector<Json> silent, items;
        for (size_t i = 0; i < answers.size(); ++i) {
            if (!answers[i].is_ok()) silent.emplace_back(names[i]);
            for (const Json& file : answers[i].json["items"].items()) list.add_file(file);
            for (const Json& one : answers[i].json["writers"].items()) list.writers.push_back(one);
        }
        for (auto at = list.files.begin(); at != list.files.end() && items.size() < limit; ++at)
            items.push_back(at->second);
        done({200,
              api_list(items).json.merge(
                  {{"schedule", plan}, {"writers", list.writers}, {"silent_nodes", silent}})});
    });
}

}  // namespace lumeofs::metad
