// SPDX-License-Identifier: Apache-2.0
// Handlers: attributes and extended attributes, the flags of chattr(1), and statfs.
#include <linux/fs.h>
#include <unistd.h>
#include "client/mount.h"
#include "common/admin/figures.h"
#include "common/admin/mount_control.h"
#include "common/admin/mount_upgrade.h"
#include "common/admin/mount_warmup.h"
#include "common/base/cluster_id.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "fuse/callers/callers.h"
#include "fuse/ops/cache.h"
#include "fuse/ops/clones.h"
#include "fuse/serving/control_channel.h"

namespace lumeofs::fusefs {
namespace {

void tell_attr(const RequestPtr& request, const client::Attr& attr, bool asked) {
    Session& s = request->session();
    if (!S_ISREG(attr.mode)) return request->attr(attr);
    if (ChangeEvents* events = s.events();
        events && events->delays_attributes(attr.ino, [=] { tell_attr(request, attr, asked); }))
        return;
    if (!s.notifier()) {
        client::Attr shown = attr;
        if (s.vfs().parts().pages.may_be_mapped(attr.ino)) client::show_at_least_one_block(&shown);
        return request->attr(shown);
    }
    // The kernel never drops the answer to a change. No earlier raise may come after it.
    const uint64_t size = asked ? s.vfs().size_to_raise(attr) : 0;
    const Task reply = [=, &s] {
        if (!asked || s.stopping()) return request->attr(attr);
        s.vfs().parts().appends.before_attributes(attr.ino, size > 0, [=] { request->attr(attr); });
    };
    s.notifier()->raise_size(s.number(attr.ino), size, size > 0 ? s.after_earlier(reply) : reply);
}

// The attributes of `ino`, also of a directory or FIFO that is gone but that somebody here has. A
// file that is gone was looked up too late: see done_with_inode().
client::Done<client::Attr> done_with_attr(const RequestPtr& request, InodeId ino, bool asked) {
    return [=](const Result<client::Attr>& attr) {
        if (attr.is_ok()) return tell_attr(request, *attr, asked);
        const bool gone = attr.code() == Errc::noent || attr.code() == Errc::stale;
        const auto removed = request->session().known_nodes().removed(ino);
        if (gone && removed && (asked || S_ISDIR(removed->mode))) return request->attr(*removed);
        request->error(gone ? Status(Errc::stale) : attr.status());
    };
}

void get_attributes(fuse_req_t req, fuse_ino_t ino, fuse_file_info* info) {
    Session& s = session_of(req);
    const client::HandleId handle = info ? info->fh : 0;
    s.run_at(req, "getattr", {ino}, [=, &s](RequestPtr r) {
        s.after_first_try(r, {s.node(ino), ""}, [=, &s] {
            s.getattr(r, s.inode(ino), handle, [=, &s](Result<client::Attr> attr) {
                if (attr && KnownNodes::is_stand_in(s.node(ino))) attr->attr_time = 0;
                s.note_attributes(s.node(ino), attr);
                done_with_attr(r, s.inode(ino), true)(attr);
            });
        });
    });
}

// A user who sets an ACL, the size or the group, and is not in the group of the file, clears its
// setgid bit.
void set_attributes(
    fuse_req_t req, fuse_ino_t ino, struct stat* attr, int to_set, fuse_file_info* info) {
    Session& s = session_of(req);
    const client::HandleId handle = info ? info->fh : 0;
    s.run_change(
        req, "setattr", {ino}, [=, &s, wanted = to_set_attrs(*attr, to_set)](RequestPtr r) {
            const auto set = [=, &s](bool kill_suid) {
                client::SetAttrs attrs = wanted;
                attrs.kill_suid = kill_suid;
                const bool clears = attrs.size || attrs.uid || attrs.gid || attrs.kill_suid;
                const auto caller = clears ? with_groups(*r) : r->caller();
                auto done = done_with_attr(r, s.inode(ino), false);
                // A truncation holds back the pages that a flush may wait for.
                if (!attrs.size) done = s.sync().committed_if_late(std::move(done));
                s.vfs().setattr(caller, s.inode(ino), handle, attrs, std::move(done));
            };
            if (r->facts().clear_suid || to_set != 0) return set(r->facts().clear_suid);
            // Nothing is set by chown(2) with -1, -1, or before a write that has taken capabilities
            // away.
            if (r->local_uid() != 0) return set(true);
            s.with_call(r, [=] { set(!changes_data(*r->call)); });
        });
}

void sync_file_system(fuse_req_t req) {
    Session& s = session_of(req);
    s.run(req, "syncfs", [&s](const RequestPtr& r) {
        s.options().syncfs ? s.sync().run_barrier(r->caller(), done_status(r)) : r->ok();
    });
}

// umount(8) takes the type from this answer, which says "fuse" and no more. Without an answer it
// reads the table of mounts, and so finds our helper (mount-helper/umount.cc).
void file_system_info(fuse_req_t req, fuse_ino_t ino) {
    Session& s = session_of(req);
    if (s.raw().syncfs) return sync_file_system(req);
    s.run(req, "statfs", [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        if (command_of(caller.pid) == "umount") return r->error(Status(Errc::opnotsupp));
        s.vfs().statfs(
            caller, s.inode(ino), done_with<client::StatFs>(r, [](Request& q, auto& info) {
                q.statfs(info);
            }));
    });
}

constexpr std::pair<uint32_t, uint32_t> kXflags[] = {{InodeFlags::kImmutable, FS_XFLAG_IMMUTABLE},
                                                     {InodeFlags::kAppendOnly, FS_XFLAG_APPEND},
                                                     {InodeFlags::kNoDump, FS_XFLAG_NODUMP},
                                                     {InodeFlags::kNoAtime, FS_XFLAG_NOATIME}};

uint32_t as_xflags(uint32_t flags) {
    uint32_t xflags = 0;
    for (const auto& [ours, theirs] : kXflags) xflags |= (flags & ours) != 0 ? theirs : 0;
    return xflags;
}

std::optional<uint32_t> flags_of(const fsxattr& wanted) {
    uint32_t flags = 0;
    for (const auto& [ours, theirs] : kXflags)
        flags |= (wanted.fsx_xflags & theirs) != 0 ? ours : 0;
    if (as_xflags(flags) != wanted.fsx_xflags || wanted.fsx_projid != 0) return std::nullopt;
    return flags;
}

void control_request(fuse_req_t req, fuse_ino_t ino, client::HandleId handle, View message) {
    Session& s = session_of(req);
    s.run(req, "ioctl", [&](const RequestPtr& r) {
        r->hide_from_activity();
        if (!s.control()) return r->error(Status(Errc::io));
        s.control()->receive(r, s.inode(ino), handle, message);
    });
}

// The kernel has checked who may set which. It has them in the form of XFS, too.
void file_flags(fuse_req_t req,
                fuse_ino_t ino,
                unsigned command,
                void* /*argument*/,
                fuse_file_info* info,
                unsigned ioctl_flags,
                const void* in,
                size_t in_bytes,
                size_t out_bytes) {
    Session& s = session_of(req);
    const auto* bytes = static_cast<const uint8_t*>(in);
    if (command == kControlCommand && (ioctl_flags & FUSE_IOCTL_DIR) != 0)
        return control_request(req, ino, info->fh, {bytes, in_bytes});
    if (command == kWarmupCommand && (ioctl_flags & FUSE_IOCTL_DIR) == 0)
        return warmup_request(req, info->fh, {bytes, in_bytes});
    if (command == kPrepareCloneCommand && (ioctl_flags & FUSE_IOCTL_DIR) == 0)
        return prepare_clone(req, info->fh);
    s.run_at(req, "ioctl", {ino}, [=, &s, given = Bytes(bytes, bytes + in_bytes)](RequestPtr r) {
        auto answer = done_with<client::Attr>(r, [=](Request& q, const client::Attr& attr) {
            uint32_t flags = attr.flags & InodeFlags::kOfChattr;
            if (command == FS_IOC_FSGETXATTR) flags = as_xflags(flags);
            Bytes out(out_bytes);
            if (out_bytes >= sizeof flags) put_le(out.data(), flags);
            q.ioctl(out);
        });
        if (command == FS_IOC_GETFLAGS || command == FS_IOC_FSGETXATTR)
            return s.vfs().getattr(r->caller(), s.inode(ino), 0, answer);
        client::SetAttrs attrs;
        if (command == FS_IOC_SETFLAGS && in_bytes >= 4) {
            attrs.flags = get_le<uint32_t>(given.data());
        } else if (command == FS_IOC_FSSETXATTR && in_bytes >= sizeof(fsxattr)) {
            attrs.flags = flags_of(*reinterpret_cast<const fsxattr*>(given.data()));
        } else {
            return r->error(Status(Errc::notty));
        }
        if (!attrs.flags) return r->error(Status(Errc::opnotsupp));
        s.vfs().setattr(r->caller(), s.inode(ino), 0, attrs, answer);
    });
}

bool is_refused_acl(const Session& s, std::string_view name) {
    return !s.options().acl && (name == kAclName || name == kDefaultAclName);
}

void set_xattr(
    fuse_req_t req, fuse_ino_t ino, const char* name, const char* value, size_t size, int flags) {
    Session& s = session_of(req);
    const auto* bytes = reinterpret_cast<const uint8_t*>(value);
    s.run_change(
        req,
        "setxattr",
        {ino},
        [=, &s, name = std::string(name), value = Bytes(bytes, bytes + size)](RequestPtr r) {
            if (is_refused_acl(s, name)) return r->error(Status(Errc::opnotsupp));
            if (name == kWriteCheckAttribute && s.control()) {
                s.control()->write_checked(*r, s.inode(ino));
                return r->ok();
            }
            const std::optional<bool> keeps = r->facts().keeps_setgid;
            auto caller = name == kAclName && !keeps ? with_groups(*r) : r->caller();
            caller.keeps_setgid = name == kAclName && keeps == true && !caller.is_squashed;
            s.vfs().setxattr(
                caller, s.inode(ino), name, value, static_cast<uint32_t>(flags), done_status(r));
        });
}

// size 0 asks how large the answer would be.
auto sized_answer(size_t size) {
    return [size](Request& q, const Bytes& value) {
        if (size == 0) {
            q.size(value.size());
        } else if (value.size() > size) {
            q.error(Status(Errc::range));
        } else {
            q.bytes(value);
        }
    };
}

// Those of `uid`, or all for root. Only so many are listed that an attribute can hold them.
std::vector<Json> fences_json(const std::vector<client::FenceStatus>& fences, uid_t uid) {
    constexpr size_t kFencesListed = 20;
    std::vector<Json> listed;
    for (const client::FenceStatus& fence : fences) {
        if (listed.size() == kFencesListed) break;
        if (uid != 0 && fence.author.uid != uid) continue;
        std::vector<Json> inodes;
        for (const InodeId ino : fence.inodes) inodes.emplace_back(ino.to_string());
        listed.push_back({{"uid", fence.author.uid},
                          {"group", Json::unless_empty(fence.group_text())},
                          {"count", fence.count},
                          {"inodes", inodes},
                          {"text", fence.text()}});
    }
    return listed;
}

// An overlay forwards the request with the credentials of its mounter, so /proc must agree.
void accept_loss(Request& request, size_t size) {
    const uid_t uid = request.caller().author.uid;
    const std::optional<FileUser> user = file_user_of(request.caller().pid);
    if (user && user->uid != uid) return request.error(Status(Errc::perm));
    client::Vfs& vfs = request.session().vfs();
    const std::vector<client::FenceStatus> fences = vfs.status().fences;
    const std::string text = Json(fences_json(fences, uid)).compact();
    if (text.size() > size) return request.error(Status(Errc::range));
    for (const client::FenceStatus& fence : fences) {
        if (uid == 0 || fence.author.uid == uid)
            LFS_LOG(warn, "user {} accepts this loss: {}", uid, fence.text());
    }
    vfs.parts().losses().accept(uid);
    request.bytes(Bytes(text.begin(), text.end()));
}

Bytes figures_of(Session& session) {
    const client::Vfs& vfs = session.vfs();
    const Status& obstacle = session.sync().obstacle();
    const client::ClientStatus status = vfs.status();
    const auto explained = std::ranges::find_if(
        status.waiting, [](const client::OpStatus& op) { return !op.waits_for.empty(); });
    const std::string text =
        stats_json(vfs.requests())
            .merge({{"dirty_bytes", status.dirty_bytes},
                    {"disk_cache", disk_cache_json(session)},
                    {"changes_logged", status.changes_logged},
                    {"changes_lost", status.changes_lost},
                    {"fences", fences_json(status.fences, 0)},
                    {"recovery_pending", status.recovery_pending},
                    {"recalls_waited_out", status.recalls_waited_out},
                    {"lease_valid", status.lease_valid},
                    {"refusal", Json::unless_empty(status.refusal)},
                    {"ignores_syncfs",
                     obstacle.text().empty() ? Json() : Json(std::string(obstacle.text()))},
                    {"waiting", status.waiting.size()},
                    {"waits_for",
                     explained == status.waiting.end() ? Json() : Json(explained->waits_for)}})
            .compact();
    return {text.begin(), text.end()};
}

void upgrade_mount(const RequestPtr& request, const std::string& name, size_t size, Bytes raw) {
    const bool by_owner = name.starts_with(kUpgradeByOwner);
    // An overlay forwards the request with the credentials of its mounter, so /proc must agree.
    const std::optional<FileUser> user = file_user_of(request->caller().pid);
    const bool is_owner = request->local_uid() == geteuid() && user && user->uid == geteuid();
    if (by_owner && !(is_owner && shares_our_files(request->caller().pid)))
        return request->error(Status(Errc::perm));
    if (size == 0) return request->error(Status(Errc::range));  // asking for the size must not act
    const std::string options = name.substr(name.find(':') + 1);
    request->session().upgrade().start(
        options, std::move(raw), [request, size](const Json& result) {
            const std::string text = result.compact();
            sized_answer(size)(*request, Bytes(text.begin(), text.end()));
        });
}

void get_xattr(fuse_req_t req, fuse_ino_t ino, const char* name, size_t size) {
    Session& s = session_of(req);
    if (const std::string_view asked = name;
        asked.starts_with(kUpgradeByAdministrator) || asked.starts_with(kUpgradeByOwner)) {
        const Bytes raw(s.dispatched().begin(), s.dispatched().end());
        return s.run_at(req, "getxattr", {ino}, [=, name = std::string(name)](const RequestPtr& r) {
            upgrade_mount(r, name, size, raw);
        });
    }
    s.run_at(req, "getxattr", {ino}, [=, &s, name = std::string(name)](RequestPtr r) {
        if (name == kStatsAttribute) return sized_answer(size)(*r, figures_of(s));
        if (name == kAcceptLossAttribute) return accept_loss(*r, size);
        if (name == kSyncAttribute) {
            return s.vfs().sync_all(r->caller(), [=](const Status& status) {
                status.is_ok() ? sized_answer(size)(*r, {}) : r->error(status);
            });
        }
        if (name == kClusterAttribute) {
            const std::string id = cluster_id_text(s.vfs().parts().meta().hello());
            return sized_answer(size)(*r, Bytes(id.begin(), id.end()));
        }
        if (name == kSnapshotMountAttribute && s.vfs().is_snapshot_mount())
            return sized_answer(size)(*r, Bytes(1, '1'));
        if (name == kVolumeAttribute) {
            const std::string group = std::to_string(s.vfs().parts().meta().group());
            return sized_answer(size)(*r, Bytes(group.begin(), group.end()));
        }
        if (name == kOptionsAttribute) {
            const std::string lines = options_in_force(s.options());
            return sized_answer(size)(*r, Bytes(lines.begin(), lines.end()));
        }
        const auto& caller = r->caller();
        if (is_refused_acl(s, name)) return r->error(Status(Errc::opnotsupp));
        s.vfs().getxattr(caller, s.inode(ino), name, done_with<Bytes>(r, sized_answer(size)));
    });
}

void list_xattr(fuse_req_t req, fuse_ino_t ino, size_t size) {
    Session& s = session_of(req);
    s.run_at(req, "listxattr", {ino}, [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().listxattr(caller, s.inode(ino), done_with<Bytes>(r, sized_answer(size)));
    });
}

void remove_xattr(fuse_req_t req, fuse_ino_t ino, const char* name) {
    Session& s = session_of(req);
    s.run_change(req, "removexattr", {ino}, [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        if (is_refused_acl(s, name)) return r->error(Status(Errc::opnotsupp));
        s.vfs().removexattr(caller, s.inode(ino), name, done_status(r));
    });
}

}  // namespace

client::Caller with_groups(Request& request) {
    client::Caller caller = request.caller();
    if (caller.uid == 0 || caller.is_squashed || client::is_unidentified(caller.pid)) return caller;
    constexpr int kGroupsMax = 1'024;
    caller.groups.resize(kGroupsMax);
    const int count = fuse_req_getgroups(request.raw(), kGroupsMax, caller.groups.data());
    caller.groups.resize(static_cast<size_t>(std::clamp(count, 0, kGroupsMax)));
    return caller;
}

void add_attribute_operations(fuse_lowlevel_ops* table) {
    table->getattr = get_attributes;
    table->setattr = set_attributes;
    table->statfs = file_system_info;
    table->ioctl = file_flags;
    table->setxattr = set_xattr;
    table->getxattr = get_xattr;
    table->listxattr = list_xattr;
    table->removexattr = remove_xattr;
}

}  // namespace lumeofs::fusefs
