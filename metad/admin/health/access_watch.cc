// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/access_watch.h"

#include "common/base/words.h"
#include "metad/admin/health/export_watch.h"
#include "metad/leader/porter.h"

namespace lumeofs::metad {

std::vector<Json> export_rules_json(const ExportRules& rules) {
    std::vector<Json> items;
    for (const ExportRule& rule : rules) {
        items.push_back({{"network", rule.network},
                         {"path", rule.path},
                         {"access", rule.read_only ? "ro" : "rw"},
                         {"squash", squash_name(rule.squash)}});
        if (!rule.volume.empty()) items.back().set("volume", rule.volume);
    }
    return items;
}

Json export_file_json(const MetadService& service, const ConsensusStatus& group) {
    const auto self =
        std::ranges::find(group.members, service.settings().self, &ConsensusStatus::Member::node);
    return {{"disk", self == group.members.end() ? "" : self->disk},
            {"rules", export_rules_json(service.file_exports())}};
}

std::vector<ExportFile> export_files(const Leader& leader,
                                     const std::map<std::string, Seen>& seen) {
    std::vector<ExportFile> files;
    for (const auto& member : leader.consensus.status().members) {
        const auto found = seen.find(metad_name(member.node));
        if (found == seen.end() || !found->second.fresh) continue;
        const Json reported = found->second.status.json["exports"];
        if (reported.is_null() || reported["disk"].text() != member.disk) continue;
        ExportFile file{member.node, member.disk, {}};
        for (const Json& rule : reported["rules"].items()) {
            file.rules.push_back({rule["network"].text(),
                                  rule["path"].text(),
                                  rule["access"].text() != "rw",
                                  squash_named(rule["squash"].text()),
                                  rule["volume"].text()});
        }
        files.insert(member.node == leader.settings.self ? files.begin() : files.end(),
                     std::move(file));
    }
    return files;
}

void ask_export_files(Leader& leader,
                      Asker& asker,
                      const std::map<std::string, Seen>& seen,
                      const std::function<void(const std::vector<ExportFile>&)>& done) {
    std::vector<std::string> addresses;
    for (const ExportFile& file : export_files(leader, seen))
        addresses.push_back(leader.cluster->address_of(file.metad));
    if (addresses.empty()) return done({});
    const auto answered = [&leader, done](const std::vector<ApiAnswer>& answers) {
        std::map<std::string, Seen> now;
        for (const ApiAnswer& one : answers) now[one.json["id"].text()].status.json = one.json;
        done(export_files(leader, now));
    };
    asker.ask_all(addresses, {"GET", "/status"}, kRpcTimeout, leader.guarded(answered));
}

void record_former_metad(Leader& leader, NodeId metad) {
    const std::string address = leader.cluster->address_of(metad);
    if (address.empty() || !leader.settings.keys) return;
    const uint16_t newest = std::max(generation_called(leader.state, record::KeyStage::newest),
                                     leader.settings.keys->current().generation);
    leader.propose(record::FormerMetad{metad, host_of(address), newest}.save());
}

std::vector<record::FormerMetad> former_metads_with_key(const Leader& leader) {
    if (!leader.settings.keys) return {};
    auto former = record::FormerMetad::load_all(leader.records());
    std::erase_if(former, [&leader](const record::FormerMetad& one) {
        const auto is_there = [&one](const auto& member) {
            return host_of(member.address) == one.host;
        };
        return one.generation < leader.settings.keys->oldest().generation ||
               std::ranges::any_of(leader.consensus.status().members, is_there);
    });
    return former;
}

void AccessWatch::tick(const std::map<std::string, Seen>& seen, const Facts* last_report) {
    if (is_saving_) return;
    const auto stored = record::ExportTable::load(leader_.records());
    if (follow_files(stored, export_files(leader_, seen)) == stored) return save({}, last_report);
    is_saving_ = true;
    const auto answered = [=, this, before = *leader_.settings.exports](const auto& files) {
        is_saving_ = false;
        // After a reload of this metad's file, the answers could bring back what it has deleted.
        if (*leader_.settings.exports == before) save(files, last_report);
    };
    ask_export_files(leader_, asker_, seen, answered);
}

void AccessWatch::save(const std::vector<ExportFile>& files, const Facts* last_report) {
    const auto stored = record::ExportTable::load(leader_.records());
    record::ExportTable table = stored;
    std::erase_if(table.files, [this](const auto& file) {
        return leader_.cluster->address_of(file.metad).empty();
    });
    table = follow_files(std::move(table), files);
    const bool differs = digest_of(table.rules) != digest_of(stored.rules);
    follow_volumes(table.rules, leader_.cluster->map());
    if (last_report) pin_rules(table.rules, *last_report, Repin::removed);
    if (table == stored) return;
    is_saving_ = true;
    const auto saved = [this, count = table.rules.size(), differs](const Status& status) {
        is_saving_ = false;
        if (std::exchange(last_save_, status.code()) != Errc::toobig && last_save_ == Errc::toobig)
            LFS_LOG(error, "{} export rules are too many to replicate", count);
        if (!status.is_ok() || !differs) return;
        report_event_(LogLevel::info,
                      "EXPORTS",
                      "",
                      "the configuration files now give " + count_text(count, "export rule"));
    };
    leader_.propose(table.save(), saved);
}

std::vector<ExpiringKey> AccessWatch::expiring_keys(const Facts& facts) {
    // The sessions of an expired key end, so its last use is remembered.
    std::erase_if(mounted_, [this](uint64_t id) { return !leader_.passes.has_ended(id); });
    for (const auto& [id, session] : leader_.clients.sessions) mounted_.insert(session.credential);
    for (const VolumeFacts& volume : facts.volumes) {
        for (const Json& key : volume.share["keys"].items()) mounted_.insert(key["id"].number());
    }
    std::vector<ExpiringKey> keys;
    std::set<uint64_t> replaced;
    std::set<std::pair<uint64_t, std::string_view>> newer_names;  // with their issuers
    const Credentials& all = leader_.state.credentials();
    for (auto at = all.rbegin(); at != all.rend(); ++at) {
        const wire::CredentialT& key = at->second;
        if (key.revoked_ns != 0 || Role{key.role} == Role::join) continue;
        replaced.insert(key.replaces);
        const bool is_replaced =
            !newer_names.emplace(key.issuer, key.name).second || replaced.contains(key.id);
        if (key.expires_ns == 0) continue;
        keys.push_back({key.id,
                        key.name,
                        key.made_ns,
                        key.expires_ns,
                        mounted_.contains(key.id),
                        is_replaced});
    }
    std::ranges::stable_sort(keys, {}, &ExpiringKey::expires);
    return keys;
}

AccessFacts AccessWatch::gather(const Facts& facts) {
    AccessFacts found;
    found.now = leader_.loop.wall_now();
    found.keys = expiring_keys(facts);
    found.former_metads = former_metads_with_key(leader_);
    const auto table = record::ExportTable::load(leader_.records());
    const ExportRules& in_force = *leader_.settings.exports;
    for (const ExportFile& file : export_files(leader_, facts.seen)) {
        if (digest_of(file.rules.empty() ? table.rules : file.rules) != digest_of(in_force))
            found.other_exports.push_back(metad_name(file.metad));
    }
    found.exports_by_command = table.by_command;
    if (checked_ != in_force) shadowed_ = describe_shadowed_rule(checked_ = in_force);
    found.shadowed_export = shadowed_;
    return found;
}

}  // namespace lumeofs::metad
