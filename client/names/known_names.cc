// SPDX-License-Identifier: Apache-2.0
#include "client/names/known_names.h"

#include <algorithm>

#include "common/wire/footprint.h"

namespace lumeofs::client {

uint64_t KnownNames::mutate(Change change,
                            const Caller& caller,
                            wire::MutationOpUnion op,
                            MetaDone done) {
    NameChange names = cache_.begin(op);
    for (const NameChange::Name& name : names.names) kernel_.close_gate(name.parent);
    // The kernel knows which attributes these change.
    const bool is_plain = op.AsMake() || op.AsLink() || op.AsUnlink() || op.AsRename();
    const int32_t pid = is_plain ? caller.pid : 0;
    return meta_.mutate(
        change,
        caller,
        std::move(op),
        [this, pid, fate = caller.fate, names = std::move(names), done = std::move(done)](
            MetaAnswer answer) {
            const int32_t thread = is_waited_for(fate) ? pid : 0;
            cache_.end(names, answer);
            if (names.names.size() == 2)
                kernel_.renamed_between(names.names[0].parent, names.names[1].parent);
            for (InodeId ino : names.inodes) kernel_.changes(ino, thread);
            for (const auto& attr : answer.reply.changed) {
                kernel_.changes(InodeId{attr->ino}, thread);
                // The log has changed it meanwhile, before or after this.
                if (log_.position_of(InodeId{attr->ino}) != 0) cache_.forget(InodeId{attr->ino});
            }
            done(std::move(answer));
        });
}

void KnownNames::write_back_in_log(wire::MutationOpUnion op, MetaDone done) {
    NameLog::Entry entry;
    entry.touched.emplace_back(wire::footprint_of(op).write_lease, nullptr);
    entry.op.op = std::move(op);
    entry.op.caller = std::make_unique<wire::CallerT>();
    entry.op.time_ns = log_.next_time();
    entry.done = [this, done = std::move(done)](MetaAnswer answer) {
        const Errc code = answer.status.code();
        if (code == Errc::nospc || !is_answer(code)) answer.status = Status(Errc::recall);
        if (wire::AttrT* attr = answer.status.is_ok() ? answer.reply.attr.get() : nullptr) {
            // The outcomes of a batch lack extended attributes, and a write-back changes none.
            if (const std::optional<Attr> known = cache_.attr(InodeId{attr->ino}))
                attr->xattrs = known->xattrs.encoded();
            cache_.update(*attr);
        }
        done(std::move(answer));
    };
    log_.append(std::move(entry));
}

// A name keeps its time in the new directory, so that needs a read lease, however contended.
void KnownNames::before_rename(const wire::RenameT& op, const Task& then) {
    const InodeId from{op.parent}, to{op.new_parent};
    std::vector<InodeId> unleased;
    const auto move = [&](InodeId dir, const auto& name, InodeId new_dir, const auto& new_name) {
        const bool lent = kernel_.lend_as(dir, name, new_dir, new_name);
        if (dir == new_dir) return;
        // Else each further rename would keep a recall of the new one waiting.
        kernel_.hold_back_as(dir, new_dir);
        if (cache_.has(new_dir)) return;
        kernel_.hold_back(dir);
        if (lent && !kernel_.is_taken_back(new_dir)) unleased.push_back(new_dir);
    };
    move(from, op.name, to, op.new_name);
    if ((op.flags & wire::kRenameExchange) != 0) move(to, op.new_name, from, op.name);
    if (unleased.empty()) return then();
    const auto left = std::make_shared<size_t>(unleased.size());
    for (InodeId dir : unleased) {
        wire::SharePagesT share;
        share.ino = dir.value;
        meta_.session_request(share, [left, then](const MetaAnswer&) {
            if (--*left == 0) then();
        });
    }
}

// An answer may be older than the log. Only an unbroken memory of the log's names can tell.
bool KnownNames::may_learn_names(InodeId dir) const {
    return log_.position_of(dir) == 0 || cache_.is_written(dir);
}

void KnownNames::lookup(const Caller& caller,
                        InodeId parent,
                        const std::string& name,
                        MetaDone done) {
    wire::LookupT op;
    op.parent = parent.value;
    op.name = name;
    auto learn = [this, parent, name](const MetaAnswer& answer, uint64_t epoch) {
        const bool found = answer.status.is_ok() && answer.reply.attr;
        const InodeId child{found ? answer.reply.attr->ino : 0};
        if (!found && answer.status.code() != Errc::noent) return;
        if (may_learn_names(parent)) cache_.learn_name(answer.reply, epoch, parent, name, child);
        if (!found) return;
        cache_.learn(answer.reply, epoch);
        cache_.keep_link_target(child, as_text(answer.reply.data));
    };
    // The cache knows each name that the log has changed.
    const bool ahead = cache_.writes(parent) && !cache_.child(parent, name);
    ask(caller, std::move(op), learn, std::move(done), ahead);
}

void KnownNames::getattr(const Caller& caller, InodeId ino, MetaDone done) {
    wire::GetAttrT op;
    op.ino = ino.value;
    ask(caller, op, std::bind_front(&KnownNames::learn_attr, this), std::move(done));
}

void KnownNames::layout(const Caller& caller, const wire::GetLayoutT& op, MetaDone done) {
    ask(caller, op, std::bind_front(&KnownNames::learn_attr, this), std::move(done));
}

void KnownNames::learn_attr(const MetaAnswer& answer, uint64_t epoch) {
    if (answer.status.is_ok()) cache_.learn(answer.reply, epoch);
}

void KnownNames::list(const Caller& caller, const wire::ReadDirT& op, MetaDone done) {
    auto learn = [this, op](const MetaAnswer& answer, uint64_t epoch) {
        if (!answer.status.is_ok()) return;
        const InodeId dir{op.ino};
        cache_.learn(answer.reply, epoch);
        cache_.learn_listing(answer.reply, epoch, dir, may_learn_names(dir));
        if (epoch == cache_.epoch()) keep_listing(answer, op.cookie);
    };
    ask(caller, op, learn, std::move(done));
}

// Attributes need the leader's page anyway.
bool KnownNames::list_additions(const Caller& caller, const wire::ReadDirT& op, ListedDone done) {
    const InodeId dir{op.ino};
    const KeptListing* recalled = cache_.recalled_listing(dir);
    if (!recalled || op.plus || !counts(caller)) return false;
    wire::ReadDirT rest = op;
    rest.cookie = recalled->last_cookie();
    rest.max_bytes = kMaxReaddirBytes;
    meta_.query(caller, rest, [=, this, epoch = cache_.epoch()](const MetaAnswer& answer) {
        if (answer.status.is_ok()) cache_.learn(answer.reply, epoch);
        const bool may_keep = epoch == cache_.epoch() && log_.position_of(dir) == 0;
        done(cache_.catch_up(dir, answer.reply, op.cookie, may_keep));
    });
    return true;
}

// With changes in the log, the attributes of the answer are newer than its names.
void KnownNames::keep_listing(const MetaAnswer& page, uint64_t cookie) {
    const InodeId dir{page.reply.attr ? page.reply.attr->ino : 0};
    if (!cache_.has(dir) || log_.position_of(dir) != 0) return;
    cache_.learn_order(page.reply, cookie);
    if (on_listing_kept) on_listing_kept(page.reply, cookie);
}

std::optional<ListedNames> KnownNames::listed(const Caller& caller,
                                              const wire::ReadDirT& op) const {
    const KeptListing* listing = counts(caller) ? cache_.listing(InodeId{op.ino}) : nullptr;
    if (!listing || listing_awaits(InodeId{op.ino}) != 0) return std::nullopt;
    bool has_gap = false;
    std::optional<ListedNames> names = listing->behind(op.cookie, [&](InodeId ino) {
        has_gap = op.plus && !cache_.has_attr(ino);
        return !has_gap;
    });
    // Missing attributes need a request anyway, and must not shorten the caller's page.
    constexpr size_t kLeastEntryBytes = 160;  // struct fuse_direntplus with a short name
    if (names && has_gap && names->entries.size() < op.max_bytes / kLeastEntryBytes)
        return std::nullopt;
    return names;
}

uint64_t KnownNames::listing_awaits(InodeId dir) const {
    const uint64_t position = log_.position_of(dir);
    const KeptListing* listing = position != 0 ? cache_.listing(dir) : nullptr;
    return listing && listing->has_logged_cookies() ? position : 0;
}

Nanos KnownNames::lend_attr(const Caller& caller, const Attr& attr, Nanos most) {
    const std::optional<Attr> known = counts(caller) ? cache_.attr(attr.ino) : std::nullopt;
    if (!known || known->version != attr.version || ViewNumbers::is_view(attr.ino)) return 0;
    return kernel_.lend_attr(attr.ino, meta_.lease_until(), caller.pid, most);
}

Nanos KnownNames::lend_name(const Caller& caller,
                            InodeId parent,
                            const std::string& name,
                            InodeId child) {
    if (!counts(caller) || ViewNumbers::is_view(parent) || cache_.child(parent, name) != child)
        return 0;
    return kernel_.lend_name(parent, name, meta_.lease_until());
}

void KnownNames::recall(InodeId ino, uint64_t last_grant, Task obeyed) {
    eviction_.before_recall(ino);
    cache_.recall(ino, last_grant);
    kernel_.take_back(ino, std::move(obeyed));
    if (cache_.has_changing_names(ino)) kernel_.close_gate(ino);
}

void KnownNames::forget_all() {
    cache_.clear();
    for (InodeId ino : kernel_.lent()) cache_.grants().surplus().insert(ino);  // Attach keeps these
    kernel_.forget_acls();
}

}  // namespace lumeofs::client
