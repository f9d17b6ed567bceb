// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/files/names.h"

#include <algorithm>
#include <array>

#include "common/base/planted_bug.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/orphans.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/quotas/quotas.h"
#include "metad/namespace/retention/retention_clock.h"

namespace lumeofs::metad {
namespace {

// Compilers and editors remove their temporary files sooner. Younger files are purged first;
// before Feature::trash_keeps_young they are not kept.
constexpr Nanos kTrashedFromAge = kMinute;

// A young file is not temporary if it has replaced an older one, which is then in the trash under
// the same name, or was renamed to a backup. A young version gives way to its direct successor.
bool take_over_version(OpContext& ctx, const InodeRow& row, const DentryRow& name) {
    Tables& t = ctx.t;
    if (!t.format().has(Feature::trash_versions)) return false;
    if (const auto entry = t.trash.last_named(name.parent, name.name)) {
        const InodeRow before = t.inodes.load_any(entry->ino).value_or(InodeRow());
        const auto removed = static_cast<Nanos>(entry->entry);
        const bool was_replaced = before.uid == row.uid && row.btime_ns - removed < kSecond;
        if (was_replaced && !before.is_dir() && removed - before.btime_ns < kTrashedFromAge)
            purge_entry(ctx, *entry);
        return true;
    }
    return std::ranges::any_of(std::array{"~", ".bak"}, [&](const char* suffix) {
        const std::string backup = name.name + suffix;
        return t.trash.last_named(name.parent, backup) || t.dentries.load(name.parent, backup);
    });
}

// A restore takes the last entry of a name, so an empty directory would hide a removed tree.
bool has_trashed_tree(Tables& t, const DentryRow& name) {
    const auto entry = t.trash.last_named(name.parent, name.name);
    return entry && t.trash.names_kept_until(entry->ino) != 0;
}

// A directory is kept as long as the names that were in it, whatever its age and the rule above.
void put_in_trash(OpContext& ctx, const InodeRow& row, const DentryRow& name, FileTime dir_mtime) {
    const Nanos kept = ctx.t.rules.trash_of(name.parent).value_or(ctx.command->trash_ns);
    const Nanos now = ctx.t.state.now_ns;
    const Nanos age = ctx.now_ns - row.btime_ns;
    // A birth in the future says nothing of the age. Clients may be a minute ahead.
    bool young = age < kTrashedFromAge &&
                 (age > -2 * kMinute || !ctx.t.format().has(Feature::clock_corrections));
    const bool keeps_young = young && kept > 0 && ctx.t.format().has(Feature::trash_keeps_young);
    if (young && !keeps_young && kept > 0 && !row.is_dir())
        young = !take_over_version(ctx, row, name);
    const Nanos start = std::max<Nanos>(now - clock_offset(ctx.t), 0);
    Nanos until =
        kept <= 0 || (young && !keeps_young) ? 0 : start + std::min(kept, INT64_MAX - start);
    const Nanos contents_until = row.is_dir() ? ctx.t.trash.names_kept_until(row.ino) : 0;
    until = std::max(until, contents_until);
    if (until == 0) return;
    if (keeps_young && row.is_dir() && contents_until == 0 && has_trashed_tree(ctx.t, name)) return;
    ctx.t.trash.insert({static_cast<uint64_t>(now),
                        until,
                        row.ino,
                        name.parent,
                        name.name,
                        dir_mtime,
                        FileTime::of(ctx.now_ns)},
                       keeps_young && contents_until == 0);
}

}  // namespace

Errc check_name(std::string_view name) {
    if (name.empty()) return Errc::noent;
    if (name.size() > kMaxNameBytes) return Errc::nametoolong;
    if (name.find('/') != std::string_view::npos || name.find('\0') != std::string_view::npos) {
        return Errc::inval;
    }
    return Errc::ok;
}

Errc check_new_name(std::string_view name, Errc dots) {
    if (name == "." || name == "..") return dots;
    return check_name(name);
}

Errc load_dir(const Moment& at, InodeId ino, InodeRow* row) {
    std::optional<InodeRow> found = at.inode(ino);
    if (!found) return Errc::noent;
    if (!found->is_dir()) return Errc::notdir;
    *row = *found;
    return Errc::ok;
}

Errc load_regular(const Moment& at, InodeId ino, InodeRow* row) {
    std::optional<InodeRow> found = at.inode(ino);
    if (!found) return Errc::noent;
    if (found->is_dir()) return Errc::isdir;
    if (!found->is_regular()) return Errc::inval;
    *row = *found;
    return Errc::ok;
}

bool may_bypass_trash(const OpContext& ctx, const InodeRow& victim) {
    return may(ctx.caller, victim, kMayWrite) &&
           (!victim.is_dir() || ctx.t.trash.names_kept_until(victim.ino) == 0);
}

bool listed(const std::vector<uint64_t>& list, InodeId ino) {
    return std::find(list.begin(), list.end(), ino.value) != list.end();
}

bool foreseen(const OpContext& ctx, InodeId victim) {
    return ctx.logged ? ctx.logged->ino == victim.value : listed(ctx.command->recalled, victim);
}

void touch_since(InodeRow& row, int64_t ctime_ns, Nanos now_ns) {
    touch(row, std::clamp(ctime_ns, row.ctime_ns, std::max(row.ctime_ns, now_ns)));
}

InodeRow drop_name(OpContext& ctx, InodeRow row, const DentryRow& name, FileTime dir_mtime) {
    take_name_from(row, ctx.now_ns);
    if (!ctx.bypasses_trash) put_in_trash(ctx, row, name, dir_mtime);
    if (row.nlink > 0) {
        follow_names(ctx.t, row);
        ctx.t.inodes.update(row);
    } else if (ctx.logged ? ctx.logged->open : listed(ctx.command->openers, row.ino)) {
        orphan_unlinked(ctx, row);
        ctx.t.inodes.update(row);
    } else {
        free_inode(ctx, row);
    }
    return row;
}

void add_name(OpContext& ctx, InodeRow& row, InodeRow& dir, const std::string& name) {
    ctx.t.dentries.insert({dir.ino, name, row.ino, dentry_type(row), ++dir.last_cookie});
    if (row.is_dir()) ++dir.nlink;
    ctx.t.inodes.update(dir);
    count_name(ctx, row, dir.ino);
}

void count_name(OpContext& ctx, InodeRow& row, InodeId dir) {
    if (row.nlink == 0) {
        end_orphan(ctx.t, row);
        row.flags &= ~(InodeFlags::kLinkable | InodeFlags::kTrashed);
        row.parent = dir;
    }
    row.nlink += row.is_dir() ? 2u : 1u;
    if (takes_charge(ctx.t, row, dir)) row.parent = dir;
    touch(row, ctx.now_ns);
    ctx.t.inodes.update(row);
}

void follow_names(Tables& t, InodeRow& row, InodeId otherwise) {
    if (otherwise && takes_charge(t, row, otherwise)) row.parent = otherwise;
    if (!otherwise || (!row.is_dir() && row.nlink > 1)) {
        const auto there = t.dentries.place_of(row.ino, InodeId{row.parent.value - 1});
        if ((there && there->parent == row.parent) || planted_bug("ns.charge_stays")) return;
    }
    row.parent = otherwise ? otherwise : t.dentries.place_of(row.ino).value_or(Place()).parent;
    keep_charge_in_quota(t, row);
}

Errc check_empty(Tables& t, const InodeRow& dir) {
    return dir.has(InodeFlags::kSnapshots) || !t.dentries.empty(dir.ino) ? Errc::notempty
                                                                         : Errc::ok;
}

uint32_t dentry_type(const InodeRow& row) { return row.mode >> 12; }

}  // namespace lumeofs::metad
