// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/encryption.h"

#include <fmt/format.h>

#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

struct EncryptionCount {
    uint64_t total = 0, encrypted = 0, unknown = 0;

    void add(const Json& result) {
        ++total;
        unknown += result.is_null() ? 1 : 0;
        encrypted += result.is_null() || result.text() == "none" ? 0 : 1;
    }
    Json json() const { return {{"total", total}, {"encrypted", encrypted}, {"unknown", unknown}}; }
};

Json fresh_status_of(const Facts& facts, const std::string& name) {
    const auto found = facts.seen.find(name);
    return found != facts.seen.end() && found->second.fresh ? found->second.status.json : Json();
}

}  // namespace

bool requires_encryption(const Facts& facts) {
    return std::ranges::any_of(facts.seen, [](const auto& one) {
        return one.second.status.json["encryption"]["required"].flag();
    });
}

Json encryption_json(const Facts& facts) {
    EncryptionCount metadata, data, backups;
    for (const auto& member : facts.group.members) {
        const Json status = fresh_status_of(facts, metad_name(member.node));
        metadata.add(status["encryption"]["data_dir"]);
        backups.add(status["backup"]["encryption"]);
    }
    for (const ChunkdFacts& node : facts.chunkds) {
        std::vector<Json> disks = fresh_status_of(facts, chunkd_name(node.id))["disks"].items();
        // A leader that has never heard of a server's disks knows that it has one at least.
        if (disks.empty()) disks.resize(std::max<size_t>(node.disks.size(), 1));
        for (const Json& disk : disks) data.add(disk["encryption"]);
    }
    return {{"required", requires_encryption(facts)},
            {"metadata_disks", metadata.json()},
            {"data_disks", data.json()},
            {"backups", backups.unknown == backups.total ? Json() : backups.json()}};
}

void diagnose_encryption(const Facts& facts, std::vector<Problem>& found) {
    if (!requires_encryption(facts)) return;
    for (const auto& [name, seen] : facts.seen) {
        const Json& status = seen.status.json;
        // With the setting it writes nothing there, and another problem says so.
        if (!seen.fresh || status["encryption"]["required"].flag()) continue;
        std::vector<std::string> plain;
        if (status["encryption"]["data_dir"].text() == "none") plain.emplace_back("its metadata");
        if (status["backup"]["encryption"].text() == "none") plain.emplace_back("its backups");
        for (const Json& disk : status["disks"].items()) {
            if (disk["encryption"].text() != "none") continue;
            const std::string store = disk["path"].text();
            plain.push_back(store.substr(0, store.rfind('/')));
        }
        if (plain.empty()) continue;
        found.push_back({"DISK_UNENCRYPTED",
                         name,
                         fmt::format("{} does not encrypt {}", name, fmt::join(plain, ", "))});
        found.back().count = plain.size();
    }
}

}  // namespace lumeofs::metad
