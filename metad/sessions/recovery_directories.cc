// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/recovery_directories.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/wire/footprint.h"
#include "common/wire/id_map.h"
#include "common/wire/recovery.h"
#include "metad/namespace/records/sessions.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kRegisteredMax = 1'000;

bool is_own_name(const wire::CallerT& caller, const std::string& name) {
    constexpr size_t kSuffixMax = 3;  // up to ~99
    const uint32_t uid = caller.ids ? wire::at_client(*caller.ids, caller.uid, false) : caller.uid;
    const std::string own = std::string(wire::kRecoveryPrefix) + std::to_string(uid);
    return name == own ||
           (name.starts_with(own + "~") && name.size() <= own.size() + kSuffixMax &&
            name.find_first_not_of("0123456789", own.size() + 1) == std::string::npos);
}

InodeId root_of(Clients& clients, const wire::MutationT& mutation) {
    const LiveSession* session = clients.sessions.active(SessionId{mutation.session});
    return session && session->exported ? InodeId{session->exported->root} : kRootInode;
}

// By name, because the register may be full.
bool is_in_recovery_directory(LeaderCore& leader, InodeId root, InodeId ino) {
    for (auto place = leader.state.place_of(leader.state.directory_of(ino)); place;
         place = leader.state.place_of(place->parent)) {
        if (place->parent == root) return place->name.starts_with(wire::kRecoveryPrefix);
    }
    return false;
}

// 0 if it is gone or has no files.
InodeId if_occupied(LeaderCore& leader, const record::RecoveryDirectory& row) {
    const auto dir = leader.state.resolve(row.parent, row.name);
    return dir && leader.state.sums_below(*dir).files > 0 ? *dir : InodeId{};
}

// False if the register is full of directories that `status` reports.
bool make_room_in_register(LeaderCore& leader) {
    const auto rows = record::RecoveryDirectory::load_all(leader.records());
    if (rows.size() < kRegisteredMax) return true;
    for (const auto& row : rows) {
        if (if_occupied(leader, row)) continue;
        leader.propose(row.erase());
        return rows.size() == kRegisteredMax;
    }
    return false;
}

}  // namespace

void register_recovery_directory(Clients& clients,
                                 wire::MutationT* mutation,
                                 const std::function<void(Status)>& done) {
    wire::MakeT& make = *mutation->op.AsMake();
    make.recovery = false;
    const uint64_t root = root_of(clients, *mutation).value;
    if (!mutation->caller || make.parent != root || !is_own_name(*mutation->caller, make.name) ||
        make.mode != (S_IFDIR | wire::kRecoveryMode) || make.open_flags != 0)
        return done(Status(Errc::inval, "this is not a valid recovery directory"));
    mutation->caller->ids.reset();
    mutation->caller->check = false;
    if (record::RecoveryDirectory::exists(clients.leader.records(), InodeId{root}, make.name) ||
        !make_room_in_register(clients.leader))
        return done({});
    clients.leader.propose(record::RecoveryDirectory{InodeId{root}, make.name}.save(), done);
}

void confine_quota_exemption(Clients& clients, wire::MutationT* mutation) {
    if (!mutation->caller || !mutation->caller->recovers) return;
    const InodeId root = root_of(clients, *mutation);
    std::vector<InodeId> changed;
    if (const wire::MakeT* make = mutation->op.AsMake()) {
        if (make->parent == root.value && S_ISDIR(make->mode) &&
            is_own_name(*mutation->caller, make->name))
            return;
        changed.emplace_back(make->parent);
    } else {
        const wire::Footprint print = wire::footprint_of(mutation->op);
        changed = print.inodes;
        for (const wire::Footprint::Name& name : print.names) changed.push_back(name.parent);
    }
    mutation->caller->recovers = !changed.empty() && std::ranges::all_of(changed, [&](InodeId ino) {
        return is_in_recovery_directory(clients.leader, root, ino);
    });
}

std::vector<InodeId> recovery_directories_with_files(LeaderCore& leader) {
    std::vector<InodeId> found;
    for (const auto& row : record::RecoveryDirectory::load_all(leader.records())) {
        if (const InodeId dir = if_occupied(leader, row)) found.push_back(dir);
    }
    return found;
}

}  // namespace lumeofs::metad
