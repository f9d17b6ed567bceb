// SPDX-License-Identifier: Apache-2.0
#include "client/ops/xattrs.h"

#include "common/base/acl.h"
#include "common/base/log.h"
#include "common/base/rule_values.h"

namespace lumeofs::client {
namespace {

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

// Nothing if the inode's attributes do not tell.
std::optional<Result<Bytes>> xattr_in(const Attr& attr, std::string_view name) {
    const std::optional<View> value = attr.xattrs.find(name);
    if (!value && attr.xattrs.is_complete()) return Result<Bytes>(Errc::nodata);
    if (!value) return std::nullopt;
    const std::optional<Acl> acl = name == kAclName ? Acl::parse(*value) : std::nullopt;
    return acl ? acl->with_mode(attr.mode).bytes() : Bytes(value->begin(), value->end());
}

}  // namespace

// The commit of earlier writes takes capabilities away, and sets the mode that goes with them.
void Xattrs::after_own_changes(InodeId ino, bool matter, const Task& then) {
    const InodePtr inode = inodes_.find(ino);
    if (!matter || !inode) return then();
    flusher_.flush(inode, [then](const Status&) { then(); });
}

// `question` is the key of the answer in the cache.
template <typename Query>
void Xattrs::ask(const Caller& caller,
                 const Query& op,
                 const std::string& question,
                 Done<Bytes> done) {
    const InodeId ino{op.ino};
    const std::optional<Attr> now = attributes_.known(caller, ino);
    const bool has_capability = now && (now->flags & InodeFlags::kCapability) != 0;
    const InodePtr inode = inodes_.find(ino);
    after_own_changes(
        ino, (has_capability && inode && inode->dirty()) || question == kChunksName, [=, this] {
            const bool is_cacheable = !caller.check && !question.starts_with(kVirtualPrefix);
            const auto attr = is_cacheable ? attributes_.known(caller, ino) : std::nullopt;
            if (const auto* kept = attr ? answers_.find(*attr, question) : nullptr)
                return done(*kept);
            meta_.query(caller, op, [=, this](const MetaAnswer& answer) {
                const Errc code = answer.status.code();
                if (attr && (code == Errc::ok || code == Errc::nodata))
                    answers_.keep(*attr, question, data_of(answer));
                // A program that stands in a directory that is gone has no ACL to pass.
                if (code == Errc::noent && InodeFlags::of_xattr(question) != 0)
                    return done(Errc::nodata);
                done(data_of(answer));
            });
        });
}

void Xattrs::get(const Caller& caller, InodeId ino, const std::string& name, Done<Bytes> done) {
    if (const Status status = check_xattr(name); !status.is_ok()) return done(status);
    if (is_acl_name(name) && !meta_.views.is_in_snapshot(ino)) {
        done = [this, caller, ino, done = std::move(done)](Result<Bytes> acl) {
            const bool is_leased =
                names_.counts(caller) && names_.attr(ino) && !ViewNumbers::is_view(ino);
            names_.kernel().tell_acl(ino, is_leased);
            done(std::move(acl));
        };
    }
    const uint32_t flag = InodeFlags::of_xattr(name);
    if (flag != 0 && attributes_.lacks_flag(caller, ino, flag)) return done(Errc::nodata);
    if (is_acl_name(name) || (!caller.check && !name.starts_with(kVirtualPrefix))) {
        const std::optional<Attr> attr = attributes_.known(caller, ino);
        if (auto value = attr ? xattr_in(*attr, name) : std::nullopt)
            return done(std::move(*value));
    }
    if (const auto attr = is_acl_name(name) ? attributes_.permissions(caller, ino) : std::nullopt) {
        if ((attr->flags & flag) == 0) return done(Errc::nodata);
        if (auto value = xattr_in(*attr, name)) return done(std::move(*value));
    }
    wire::GetXattrT op;
    op.ino = ino.value;
    op.name = name;
    ask(caller, op, name, std::move(done));
}

void Xattrs::list(const Caller& caller, InodeId ino, Done<Bytes> done) {
    const std::optional<Attr> attr = attributes_.known(caller, ino);
    if (!attr || !attr->xattrs.is_complete()) {
        wire::ListXattrT op;
        op.ino = ino.value;
        // No attribute has these names: they lack a namespace.
        return ask(caller, op, caller.uid == 0 ? "list for root" : "list", std::move(done));
    }
    Bytes names;
    for (const std::string_view name : attr->xattrs.names()) {
        if (caller.uid != 0 && name.starts_with("trusted.")) continue;
        names.insert(names.end(), name.begin(), name.end());
        names.push_back(0);
    }
    done(std::move(names));
}

// A logged ACL may overtake unwritten data, unless that brings a mode of its own.
bool Xattrs::must_follow_data(const Caller& caller, const wire::SetXattrT& op) const {
    if (!is_acl_name(op.name)) return op.name == kCapabilityName;
    const InodePtr inode = inodes_.find(InodeId{op.ino});
    return inode &&
           (!inode->held || inode->held->gathered.mode || (inode->held->attr.mode & 06000) != 0 ||
            !changes_.logs_acls_of(caller, inode->ino));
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
    after_own_changes(ino, must_follow_data(caller, op), [=, this] {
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
