// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/export_rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "common/base/network.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "metad/leader/volume_map.h"

namespace lumeofs::metad {
namespace {

using KnownExportFile = record::ExportTable::File;

bool opens_volume(const ExportRule& rule, std::string_view volume) {
    return volume_opened_by(rule).empty() || volume_opened_by(rule) == volume;
}

bool covers_network(const ExportRule& wide, const ExportRule& other) {
    const auto outer = Network::parse(wide.network), inner = Network::parse(other.network);
    return outer && inner && outer->covers(*inner);
}

bool shadows_rule(const ExportRule& first, const ExportRule& later) {
    return opens_volume(first, volume_opened_by(later)) && covers_network(first, later);
}

}  // namespace

std::optional<std::string> normal_export_path(std::string_view path) {
    if (!path.starts_with('/') || path.size() > kMaxPathBytes || path.find('\0') != path.npos)
        return std::nullopt;
    std::string normal;
    for (size_t at = 0; (at = path.find_first_not_of('/', at)) != path.npos;) {
        const std::string_view name = path.substr(at, path.find('/', at) - at);
        if (name == "..") return std::nullopt;
        if (name != ".") normal.append("/").append(name);
        at += name.size();
    }
    return normal.empty() ? "/" : normal;
}

std::string_view squash_name(wire::Squash squash) {
    if (squash == wire::Squash::nobody) return "none";
    return squash == wire::Squash::everybody ? "all" : "root";
}

wire::Squash squash_named(std::string_view name) {
    if (name == "none") return wire::Squash::nobody;
    return name == "all" ? wire::Squash::everybody : wire::Squash::root;
}

std::string_view volume_opened_by(const ExportRule& rule) {
    return rule.volume.empty() && rule.path != "/" ? kDefaultVolume : std::string_view(rule.volume);
}

bool needs_pin(const ExportRule& rule) {
    return rule.path != "/" || (!rule.volume.empty() && rule.volume != kDefaultVolume);
}

void inherit_pins(ExportRules& rules, const ExportRules& earlier) {
    using Key = std::tuple<std::string_view, std::string_view, std::string_view>;
    const auto key_of = [](const ExportRule& rule) {
        return Key(rule.network, volume_opened_by(rule), rule.path);
    };
    std::map<Key, const ExportRule*> known;
    for (const ExportRule& rule : earlier) known.emplace(key_of(rule), &rule);
    std::set<Key> written;
    for (const ExportRule& rule : rules) written.insert(key_of(rule));
    for (const ExportRule& rule : earlier) {
        if (!rule.former_volume.empty() && !written.contains(key_of(rule)))
            known.emplace(Key(rule.network, rule.former_volume, rule.path), &rule);
    }
    for (ExportRule& rule : rules) {
        const auto same = known.find(key_of(rule));
        if (same == known.end()) continue;
        rule.group = same->second->group;
        rule.directory = same->second->directory;
    }
}

void follow_volumes(ExportRules& rules, const VolumeMap& map) {
    for (ExportRule& rule : rules) {
        const Volume* volume = rule.group == 0 ? nullptr : map.find(rule.group);
        if (!volume || volume->is_deleted() || volume->name == rule.volume) continue;
        if (rule.former_volume.empty()) rule.former_volume = rule.volume;
        rule.volume = volume->name;
    }
}

const ExportRule* matching_rule(const ExportRules& rules,
                                std::string_view address,
                                std::string_view volume) {
    for (const ExportRule& rule : rules) {
        const auto network = Network::parse(rule.network);
        if (opens_volume(rule, volume) && network && network->contains(address)) return &rule;
    }
    return nullptr;
}

std::vector<std::optional<size_t>> shadowing_rules(const ExportRules& rules) {
    std::vector<std::optional<size_t>> found(rules.size());
    std::vector<Network> networks;
    for (size_t later = 0; later < rules.size(); ++later) {
        networks.push_back(Network::parse(rules[later].network).value_or(Network()));
        for (size_t i = 0; i < later && !found[later]; ++i) {
            if (networks[i].covers(networks[later]) &&
                opens_volume(rules[i], volume_opened_by(rules[later])))
                found[later] = i;
        }
    }
    return found;
}

std::string describe_shadowed_rule(const ExportRules& rules) {
    const auto shadowing = shadowing_rules(rules);
    for (size_t i = 0; i < rules.size(); ++i) {
        if (const auto first = shadowing[i]) {
            return fmt::format("export rule {} ({}) has no effect: rule {} ({}) matches first",
                               i + 1,
                               rules[i].network,
                               *first + 1,
                               rules[*first].network);
        }
    }
    return "";
}

bool has_same_clients(const ExportRule& one, const ExportRule& other) {
    return one.volume == other.volume && covers_network(one, other) && covers_network(other, one);
}

void put_rule(ExportRules& rules, const ExportRule& rule) {
    const auto is_replaced = [&rule](const ExportRule& one) { return has_same_clients(one, rule); };
    auto place = std::ranges::find_if(rules,
                                      [&](const ExportRule& one) {
                                          return is_replaced(one) || shadows_rule(one, rule);
                                      }) -
                 rules.begin();
    // A wider network that is limited to one volume would still match first in that volume.
    for (auto at = place; at-- > 0;) {
        const ExportRule& earlier = rules.begin()[at];
        if (shadows_rule(rule, earlier)) break;
        if (covers_network(rule, earlier) && opens_volume(earlier, volume_opened_by(rule))) break;
        if (covers_network(earlier, rule) && opens_volume(rule, volume_opened_by(earlier)))
            place = at;
    }
    std::erase_if(rules, is_replaced);
    rules.insert(rules.begin() + place, rule);
}

ExportRules rules_in_force(const record::ExportTable& table, NodeId self, const ExportRules& file) {
    if (planted_bug("metad.stored_exports_ignored")) return file;
    if (table.by_command || file.empty()) return table.rules;
    const auto known = std::ranges::find(table.files, self, &KnownExportFile::metad);
    const bool is_edited = known != table.files.end() && known->digest != digest_of(file);
    if (!is_edited && !table.rules.empty()) return table.rules;
    ExportRules edited = file;
    inherit_pins(edited, table.rules);
    return edited;
}

record::ExportTable follow_files(record::ExportTable table, const std::vector<ExportFile>& files) {
    if (table.by_command) return table;
    bool is_one_emptied = false;
    // The file of a replaced host may be an old copy, and is no edit. If all disks are new, the
    // table is the old copy: it comes from a backup.
    const auto has_same_disk = [before = table.files](const ExportFile& file) {
        const auto known = std::ranges::find(before, file.metad, &KnownExportFile::metad);
        return known != before.end() && known->disk == file.disk;
    };
    const bool is_restored = std::ranges::none_of(files, has_same_disk);
    for (const ExportFile& file : files) {
        if (is_restored || has_same_disk(file))
            table.rules = rules_in_force(table, file.metad, file.rules);
        const KnownExportFile now{file.metad, file.disk, digest_of(file.rules)};
        const auto known = std::ranges::find(table.files, file.metad, &KnownExportFile::metad);
        if (known == table.files.end()) {
            table.files.push_back(now);
            continue;
        }
        is_one_emptied |= known->disk == now.disk && known->digest != 0 && now.digest == 0;
        *known = now;
    }
    if (is_one_emptied && std::ranges::none_of(table.files, &KnownExportFile::digest))
        table.rules.clear();
    if (table.rules.empty()) table.files.clear();
    return table;
}

}  // namespace lumeofs::metad
