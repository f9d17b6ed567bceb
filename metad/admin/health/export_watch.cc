// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/export_watch.h"

#include "common/base/words.h"
#include "metad/admin/health/gather.h"
#include "metad/leader/export_rules.h"
#include "metad/leader/exports.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/service/old_metadata.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kExportPlacesPerReport = 200;
constexpr size_t kDisplacedExportsMax = 100;
constexpr size_t kHeldMountsNamed = 5;

ExportPlaces::key_type place_key(uint32_t group, const ExportRule& rule) {
    return {group, rule.path, rule.group == group ? rule.directory : InodeId{}};
}

ExportPlace look_up_place(StateMachine& state, const ExportRule& rule) {
    ExportPlace place;
    if (const Result<InodeId> at_path = directory_at(state, rule.path)) place.at_path = *at_path;
    if (const Result<NamedDirectory> found = directory_of_rule(state, rule)) {
        place.directory = found->directory;
        place.current_path = found->path;
    }
    return place;
}

}  // namespace

// New rules come first; the others take turns.
void ExportWatch::look_up(const std::vector<const ExportRule*>& rules) {
    Leader& leader = parts_.leader;
    const uint32_t group = leader.settings.group;
    ExportPlaces before = std::exchange(places_, {});
    size_t left = kExportPlacesPerReport;
    for (const ExportRule* rule : rules) {
        const auto key = place_key(group, *rule);
        places_.insert(before.extract(key));
        if (left == 0 || places_.contains(key)) continue;
        places_[key] = look_up_place(leader.state, *rule);
        --left;
    }
    for (left = std::min(left, rules.size()); left > 0; --left) {
        next_rule_ = (next_rule_ + 1) % rules.size();
        const ExportRule& rule = *rules[next_rule_];
        places_[place_key(group, rule)] = look_up_place(leader.state, rule);
    }
}

void ExportWatch::add_mounts(const std::string& volume, Facts* facts) const {
    Leader& leader = parts_.leader;
    std::vector<DisplacedExport>& displaced = facts->exports.displaced;
    const auto count = [&leader](SessionId id, HeldMounts& held) {
        if (++held.count <= kHeldMountsNamed) held.first.push_back(client_name(leader.state, id));
    };
    const auto add = [&](SessionId id, const std::string& address) {
        const ExportRule* rule = matching_rule(*leader.settings.exports, address, volume);
        if (!rule) return;
        const auto held = std::ranges::find(displaced, *rule, &DisplacedExport::rule);
        if (held != displaced.end() && held->current_path.empty()) count(id, held->mounts);
    };
    const auto& waiting = parts_.sessions.exports().waiting();
    if (displaced.empty() && waiting.empty()) return;
    for (const auto& [id, one] : waiting) {
        one.conflict.empty() ? add(id, one.address)
                             : count(id, facts->exports.conflicts[one.conflict]);
    }
    std::set<uint64_t> removed;
    for (const DisplacedExport& one : displaced) {
        if (one.current_path.empty()) removed.insert(one.rule.directory.value);
    }
    for (const auto& [id, session] : leader.clients.sessions) {
        if (session.attached && session.peer && session.exported &&
            removed.contains(session.exported->root))
            add(id, session.peer->address());
    }
    const auto waits = [&waiting](const auto& client) { return waiting.contains(client.session); };
    std::erase_if(facts->writers.dormant_writers, waits);
    std::erase_if(facts->writers.dormant_unknown, waits);
}

void ExportWatch::gather(Facts* facts) {
    Leader& leader = parts_.leader;
    const uint32_t group = leader.settings.group;
    const std::string volume = name_of_group(*leader.cluster, group);
    std::set<std::string, std::less<>> volumes = {std::string(kDefaultVolume)};
    for (const Volume& one : leader.cluster->map().living()) volumes.insert(one.name);
    std::vector<const ExportRule*> rules;
    for (const ExportRule& rule : *leader.settings.exports) {
        if (!needs_pin(rule)) continue;
        if (volume_opened_by(rule) == volume) rules.push_back(&rule);
        if (group == 0 && !volumes.contains(volume_opened_by(rule)))
            facts->exports.without_volume.push_back(rule);
    }
    // Outdated metadata and a half-applied cut may lack directories that exist.
    if (!parts_.old.stops_clients() && !record::MirrorApplying::exists(leader.records()))
        look_up(rules);
    facts->exports.places = places_;
    std::vector<DisplacedExport>& displaced = facts->exports.displaced;
    for (const bool missing : {true, false}) {
        for (const ExportRule* rule : rules) {
            const ExportPlace* place = find_place(places_, group, *rule);
            if (place && place->current_path != rule->path &&
                place->current_path.empty() == missing && displaced.size() < kDisplacedExportsMax)
                displaced.push_back({*rule, place->current_path});
        }
    }
    add_mounts(volume, facts);
}

Json export_places_json(const ExportFacts& facts) {
    std::vector<Json> items;
    for (const auto& [key, place] : facts.places) {
        items.push_back({{"path", std::get<std::string>(key)},
                         {"pinned", std::get<InodeId>(key).value},
                         {"at_path", place.at_path.value},
                         {"directory", place.directory.value},
                         {"current_path", place.current_path}});
    }
    return items;
}

ExportPlaces places_of_all_volumes(const Facts& facts) {
    ExportPlaces places = facts.exports.places;
    for (const VolumeFacts& one : facts.volumes) {
        for (const Json& said : one.share["exports"].items()) {
            places[{one.volume.group, said["path"].text(), InodeId{said["pinned"].number()}}] = {
                InodeId{said["at_path"].number()},
                InodeId{said["directory"].number()},
                said["current_path"].text()};
        }
    }
    return places;
}

std::optional<uint32_t> group_of_rule(const ExportRule& rule, const Facts& facts) {
    if (volume_opened_by(rule) == kDefaultVolume) return 0U;
    for (const VolumeFacts& one : facts.volumes) {
        if (one.volume.name == rule.volume && !one.volume.is_deleted()) return one.volume.group;
    }
    return std::nullopt;
}

const ExportPlace* find_place(const ExportPlaces& places, uint32_t group, const ExportRule& rule) {
    const auto found = places.find(place_key(group, rule));
    return found == places.end() ? nullptr : &found->second;
}

void pin_rules(ExportRules& rules, const Facts& facts, Repin repin) {
    if (rules.empty()) return;
    const ExportPlaces places = places_of_all_volumes(facts);
    for (ExportRule& rule : rules) {
        const auto group = needs_pin(rule) ? group_of_rule(rule, facts) : std::nullopt;
        const ExportPlace* place = group ? find_place(places, *group, rule) : nullptr;
        if (!place || !place->at_path) continue;
        if (place->directory != place->at_path && repin != Repin::moved) continue;
        rule.group = *group;
        rule.directory = place->at_path;
    }
}

}  // namespace lumeofs::metad
