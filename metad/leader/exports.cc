// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/exports.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include "common/base/words.h"
#include "common/wire/id_map.h"
#include "common/wire/views.h"
#include "metad/leader/export_rules.h"
#include "metad/leader/porter.h"
#include "metad/leader/volume_map.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {
namespace {

Status no_directory_at(std::string_view path) {
    return Status(Errc::noent, fmt::format("there is no directory {} in the file system", path));
}

std::optional<ExportRoot> subdirectory_of(StateMachine& state,
                                          const ExportRoot& parent,
                                          std::string_view name) {
    if (parent.snapshot == wire::kLiveView) {
        const std::optional<InodeId> ino = state.resolve(parent.directory, name);
        if (!ino && name == ".snap") return ExportRoot{parent.directory, wire::kSnapshotsView};
        if (!ino || state.directory_of(*ino) != *ino) return std::nullopt;
        return ExportRoot{*ino};
    }
    wire::LookupT op;
    op.parent = parent.directory.value;
    op.name = name;
    wire::QueryT query;
    query.view = parent.snapshot;
    query.op.Set(std::move(op));
    const wire::MetaReplyT found = state.query(query);
    if (found.errc != 0 || !found.attr || !S_ISDIR(found.attr->mode)) return std::nullopt;
    return ExportRoot{InodeId{found.attr->ino}, found.attr->view};
}

bool is_export_below(StateMachine& state, const wire::ExportT& exported, InodeId top) {
    std::map<InodeId, bool> known;
    const InodeId root{exported.root};
    if (exported.snapshot == 0) return state.is_below(root, top, &known);
    const std::vector<SnapshotRow> rows = state.snapshots(exported.snapshot - 1, 1);
    if (rows.empty() || rows[0].id != exported.snapshot) return true;  // it shows nothing
    return state.is_below(rows[0].root, top, &known) ||
           state.was_below(root, top, exported.snapshot);
}

// Nothing if the directory, or one above it, was removed.
std::optional<std::string> current_path_of(StateMachine& state, InodeId directory) {
    std::string path;
    while (directory != kRootInode) {
        const std::optional<Place> place = state.place_of(directory);
        if (!place) return std::nullopt;
        path.insert(0, "/" + place->name);
        directory = place->parent;
    }
    return path.empty() ? "/" : path;
}

bool is_pinned_in(StateMachine& state, const ExportRule& rule) {
    return rule.directory && rule.group == state.group();
}

Status narrow(StateMachine& state,
              const ExportRule& rule,
              SessionAge age,
              wire::ExportT* exported) {
    const std::string of = "the export for " + rule.network;
    const Result<NamedDirectory> found = directory_of_rule(state, rule);
    if (!found && (age == SessionAge::fresh || !is_pinned_in(state, rule)))
        return found.status().with_context(of);
    const NamedDirectory root = found ? *found : NamedDirectory{rule.directory, rule.path};
    std::map<InodeId, bool> outer;
    if (!is_export_below(state, *exported, root.directory)) {
        if (exported->snapshot != 0 ||
            !state.is_below(root.directory, InodeId{exported->root}, &outer)) {
            const auto path = exported->snapshot == 0
                                  ? current_path_of(state, InodeId{exported->root})
                                  : std::nullopt;
            const bool waits = age == SessionAge::attaching && (path || exported->snapshot != 0);
            return Status(waits ? Errc::conflict : Errc::acces,
                          fmt::format("{} gives access to {}, but {} only to {}",
                                      exported->of,
                                      path.value_or(exported->path),
                                      of,
                                      root.path));
        }
        exported->root = root.directory.value;
        exported->path = root.path;
        exported->of = of;
    }
    if (exported->of.empty()) exported->of = of;
    exported->read_only |= rule.read_only;
    // The map of a key never lets root in.
    if (rule.squash == wire::Squash::everybody) {
        exported->ids =
            std::make_unique<wire::IdMap>(wire::squashing_all(wire::kNobodyId, wire::kNobodyId));
    } else if (rule.squash != wire::Squash::nobody && !exported->ids) {
        exported->ids = std::make_unique<wire::IdMap>(wire::squashing_root());
    }
    return ok_status();
}

// A rule for this address that names no volume may mean this one, by a former name.
Status check_named_volumes(const VolumeMap& map,
                           const ExportRules& rules,
                           const std::string& address) {
    for (const ExportRule& rule : rules) {
        if (rule.group != 0 || rule.volume.empty() || rule.volume == kDefaultVolume) continue;
        const auto network = Network::parse(rule.network);
        if (!network || !network->contains(address) || map.named(rule.volume)) continue;
        return Status(
            Errc::conflict,
            fmt::format(
                "the export for {} names {}, which is not a volume", rule.network, rule.volume));
    }
    return ok_status();
}

}  // namespace

std::string name_of_group(ClusterView& cluster, uint32_t group) {
    if (group == 0) return std::string(kDefaultVolume);
    const Volume* volume = cluster.map().find(group);
    if (!volume) return fmt::format("of group {}", group);
    return volume->name + (volume->is_deleted() ? " (deleted)" : "");
}

Result<uint32_t> group_for(ClusterView& cluster, const Hello& caller, const std::string& volume) {
    if (volume == kDefaultVolume) return 0u;
    const wire::CredentialT* key = cluster.state.credential(caller.login.credential);
    uint32_t group = key && key->exported ? key->exported->group.value_or(0) : 0;
    if (!volume.empty()) {
        LFS_ASSIGN(const Volume named, cluster.map().named(volume));
        group = named.group;
    }
    const Volume* found = cluster.map().find(group);
    if (!found || found->state != wire::VolumeState::creating) return group;
    return Status(Errc::unavailable, "the volume " + found->name + " is being created");
}

Result<InodeId> directory_at(StateMachine& state, std::string_view path) {
    LFS_ASSIGN(const ExportRoot found, export_root_at(state, kRootInode, path));
    if (found.snapshot != 0) return no_directory_at(path);
    return found.directory;
}

Result<NamedDirectory> directory_of_rule(StateMachine& state, const ExportRule& rule) {
    if (is_pinned_in(state, rule)) {
        if (auto path = current_path_of(state, rule.directory))
            return NamedDirectory{rule.directory, std::move(*path)};
    }
    LFS_ASSIGN(const InodeId directory, directory_at(state, rule.path));
    return NamedDirectory{directory, rule.path};
}

Result<ExportRoot> export_root_at(StateMachine& state, InodeId top, std::string_view path) {
    std::optional<ExportRoot> place = ExportRoot{top};
    for (size_t at = 0; place && (at = path.find_first_not_of('/', at)) != path.npos;) {
        const std::string_view name = path.substr(at, path.find('/', at) - at);
        place = subdirectory_of(state, *place, name);
        at += name.size();
    }
    if (place && path.starts_with('/') && place->snapshot != wire::kSnapshotsView) return *place;
    return no_directory_at(path);
}

Result<std::unique_ptr<wire::ExportT>> export_for(StateMachine& state,
                                                  ClusterView& cluster,
                                                  const ExportRules& rules,
                                                  const Hello& caller,
                                                  const std::string& address,
                                                  SessionAge age) {
    auto exported = std::make_unique<wire::ExportT>();
    exported->root = kRootInode.value;
    exported->path = "/";
    const uint32_t group = state.group();
    const std::string volume = name_of_group(cluster, group);
    const wire::CredentialT* key = cluster.state.credential(caller.login.credential);
    if (key && key->gateway)
        return Status(Errc::acces, name_of(*key) + " is a gateway key, which opens no files");
    if (key && key->exported) {
        *exported = *key->exported;
        exported->of = name_of(*key);
        const uint32_t opens = exported->group.value_or(exported->path == "/" ? group : 0);
        if (opens != group) {
            return Status(Errc::acces,
                          fmt::format("{} gives access to the volume {}, not {}",
                                      exported->of,
                                      name_of_group(cluster, opens),
                                      volume));
        }
    }
    if (!rules.empty() && !(caller.login.is_set() && caller.role == Role::admin)) {
        const ExportRule* rule = matching_rule(rules, address, volume);
        if (rule == nullptr) {
            if (age == SessionAge::attaching && group != 0)
                LFS_TRY(check_named_volumes(cluster.map(), rules, address));
            return Status(Errc::acces,
                          fmt::format("nothing{} is exported to {}: see `lumeofs export list`",
                                      group == 0 ? "" : " of " + volume,
                                      host_of(address)));
        }
        LFS_TRY(narrow(state, *rule, age, exported.get()));
    }
    if (exported->root == kRootInode.value && !exported->read_only && !exported->ids &&
        !exported->no_manage)
        exported.reset();
    return exported;
}

bool are_same_ids(const wire::IdMap* a, const wire::IdMap* b) {
    const auto fields = [](const wire::IdMap& m) {
        return std::tuple(m.first(), m.last(), m.to(), m.other_uid(), m.other_gid());
    };
    return a && b ? fields(*a) == fields(*b) : a == b;
}

bool gives_same_access(const wire::ExportT* a, const wire::ExportT* b) {
    if (!a || !b) return a == b;
    return a->root == b->root && a->snapshot == b->snapshot && a->read_only == b->read_only &&
           a->no_manage == b->no_manage && are_same_ids(a->ids.get(), b->ids.get());
}

}  // namespace lumeofs::metad
