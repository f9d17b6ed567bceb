// SPDX-License-Identifier: Apache-2.0
#include "client/ops/xattrs.h"

#include "common/base/acl.h"
#include "common/base/log.h"
#include "common/base/rule_values.h"

namespace lumeofs::client {
namespace {

constexpr size_t kAclsKept = 16 * 1024;

// `ls` asks once for each mount for a label that is refused, and for each file for one that is
// missing.
Status check_xattr(std::string_view name) {
    if (name.size() > kMaxXattrNameBytes) return Status(Errc::range);
    if (name.find('\0') != std::string_view::npos) return Status(Errc::inval);
    if (InodeFlags::of_xattr(name) != 0 || name.starts_with(kVirtualPrefix)) return Status();
    for (std::string_view kind : {"user.", "trusted.", "security."}) {
        if (name == kind) return Status(Errc::inval);
        if (name.starts_with(kind) && name != "security.selinux") return Status();
    }
    return Status(Errc::opnotsupp);
}

}  // namespace

// The commit of earlier writes takes capabilities away, and sets the mode that goes with them.
void Xattrs::after_own_changes(InodeId ino, bool matter, const Task& then) {
    const InodePtr inode = inodes_.find(ino);
    if (!matter || !inode) return then();
    flusher_.flush(inode, [then](const Status&) { then(); });
}

void Xattrs::get(const Caller& caller, InodeId ino, const std::string& name, Done<Bytes> done) {
    if (const Status status = check_xattr(name); !status.is_ok()) return done(status);
    const uint32_t flag = InodeFlags::of_xattr(name);
    const bool is_acl = flag == InodeFlags::kAcl || flag == InodeFlags::kDefaultAcl;
    if (is_acl && !meta_.views.is_in_snapshot(ino)) {
        done = [this, caller, ino, done = std::move(done)](Result<Bytes> acl) {
            names_.kernel().tell_acl(ino, names_.counts(caller) && names_.attr(ino));
            done(std::move(acl));
        };
    }
    const std::optional<Attr> attr = flag != 0 ? attributes_.known(caller, ino) : std::nullopt;
    if (flag != 0 && attributes_.lacks_flag(caller, ino, flag)) return done(Errc::nodata);
    const auto kept = kept_.find({ino, flag});
    if (attr && kept != kept_.end() && kept->second.version == attr->version)
        return done(kept->second.value);
    wire::GetXattrT op;
    op.ino = ino.value;
    op.name = name;
    const bool capability = flag == InodeFlags::kCapability;
    after_own_changes(ino, (capability && attr) || name == kChunksName, [=, this] {
        meta_.query(caller, op, [=, this](const MetaAnswer& answer) {
            if (kept_.size() >= kAclsKept) kept_.clear();
            if (flag != 0 && !capability && answer.reply.attr)
                kept_[{ino, flag}] = {answer.reply.attr->version, answer.reply.data};
            // A program that stands in a directory that is gone has no ACL to pass.
            if (flag != 0 && answer.status.code() == Errc::noent) return done(Errc::nodata);
            done(data_of(answer));
        });
    });
}

void Xattrs::list(const Caller& caller, InodeId ino, Done<Bytes> done) {
    wire::ListXattrT op;
    op.ino = ino.value;
    const std::optional<Attr> attr = attributes_.known(caller, ino);
    after_own_changes(ino, attr && (attr->flags & InodeFlags::kCapability) != 0, [=, this] {
        meta_.query(caller, op, [done](const MetaAnswer& answer) { done(data_of(answer)); });
    });
}

void Xattrs::set(const Caller& caller, const wire::SetXattrT& op, StatusDone done) {
    if (caller.keeps_setgid) {
        // The leader decides by the caller's groups, which the kernel does not send.
        return attributes_.getattr(caller, InodeId{op.ino}, [=, this](const Result<Attr>& attr) {
            Caller member = caller;
            member.keeps_setgid = false;
            if (attr) member.groups = {attr->gid};
            if (caller.waits()) set(member, op, done);
        });
    }
    if (const Status status = check_xattr(op.name); !status.is_ok()) return done(status);
    if (op.value.size() > kMaxXattrValueBytes) return done(Status(Errc::toobig));
    if (op.name.starts_with(kVirtualPrefix)) {
        // An invalid value is sent as it is: the metad may have a prior error, such as EPERM.
        wire::SetXattrT rule = op;
        if (const auto value = canonical_rule_value(op.name, as_text(op.value))) {
            rule.value.assign(value->begin(), value->end());
        } else {
            LFS_LOG(warn, "setxattr: {}", value.status().text());
        }
        return changes_.carry_out(caller, rule, changed(std::move(done)));
    }
    const InodeId ino{op.ino};
    // `cp -p` sets the mode of each file in this way, and a mode can go with the data.
    const std::optional<Acl> acl = op.name == kAclName ? Acl::parse(op.value) : std::nullopt;
    const std::optional<Attr> attr = attributes_.known(caller, ino);
    if (acl && acl->is_only_mode() && attr && attr->flags == 0 && (attr->mode & 07000) == 0) {
        SetAttrs chmod;
        chmod.mode = acl->mode();
        return attributes_.setattr(
            caller, ino, chmod, [done](const Result<Attr>& now) { done(now.status()); });
    }
    after_own_changes(ino, InodeFlags::of_xattr(op.name) != 0, [=, this] {
        changes_.carry_out(caller, op, changed(done));
    });
}

void Xattrs::remove(const Caller& caller, const wire::RemoveXattrT& op, StatusDone done) {
    if (const Status status = check_xattr(op.name); !status.is_ok()) return done(status);
    changes_.carry_out(caller, op, changed(std::move(done)));
}

MetaDone Xattrs::changed(StatusDone done) {
    return [this, done = std::move(done)](const MetaAnswer& answer) {
        if (answer.status.is_ok()) inodes_.learn(answer.reply);
        // An errno has no words.
        if (answer.status.code() == Errc::inval && !answer.reply.text.empty())
            LFS_LOG(warn, "setxattr: {}", answer.reply.text);
        done(answer.status);
    };
}

}  // namespace lumeofs::client
