// SPDX-License-Identifier: Apache-2.0
#include "client/ops/view_files.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/cache/disk_cache.h"
#include "client/inode/admission.h"
#include "client/rpc/convert.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::client {
namespace {

constexpr uint32_t kChunksWithOpen = 16;  // as Held::adopt_layout() expects
constexpr Nanos kStatusPatience = 5 * kSecond;
constexpr size_t kBytesPerGrant = 512;  // with its members and capability
constexpr size_t kPreparedMax = 32;
constexpr uint32_t kTicksPrepared = 20;

// As JSON. It is tried once: whoever asks wants to know now.
void ask_status(Connector* link, Done<Bytes> done) {
    if (link == nullptr) return done(Errc::timedout);
    wire::AdminRequestT request;
    request.method = "GET";
    request.path = "/cluster/status";
    request.arguments = "{}";
    link->call(static_cast<uint16_t>(Method::admin),
               wire::encode<wire::AdminRequest>(request),
               {},
               kStatusPatience,
               [done = std::move(done)](const RpcReply& reply) {
                   if (!reply.status.is_ok()) return done(Errc::timedout);
                   done(Bytes(reply.payload.view().begin(), reply.payload.view().end()));
               });
}

}  // namespace

void ViewFiles::open(const Caller& caller,
                     InodeId number,
                     uint32_t flags,
                     const Done<Opened>& done) {
    if ((flags & (OpenMode::kAccess | OpenMode::kTruncate)) != 0) return done(Errc::rofs);
    const Seen seen = meta_.views.find(number).value_or(Seen());
    if (seen.view == wire::kControlView) return open_control(number, seen.ino.value, done);
    if (const auto batch = requested_.find(number); batch != requested_.end())
        return batch->second.push_back([=, this] { open(caller, number, flags, done); });
    const ViewFile* cached = names_.counts({}) ? names_.cache().view_file(number) : nullptr;
    if (cached) return open_from(*cached, flags, done);
    wire::GetLayoutT op;
    op.ino = number.value;
    op.count = kChunksWithOpen;
    names_.layout(caller, op, [=, this](MetaAnswer answer) {
        if (const Result<Attr> attr = attr_of(answer); !attr) return done(attr.status());
        open_from(*keep(std::move(answer.reply)), flags, done);
    });
}

void ViewFiles::open_from(const ViewFile& file, uint32_t flags, const Done<Opened>& done) {
    if (Status whole = check_complete(&file.attr, flags); !whole.is_ok()) return done(whole);
    const InodeId number{file.attr.ino};
    const auto prepared = std::ranges::find(prepared_, number, &Inode::ino);
    const bool is_prepared = prepared != prepared_.end();
    Opened opened = add_handle(is_prepared ? *prepared : inode_of(file));
    if (is_prepared) prepared_.erase(prepared);
    opened.direct_io = opens_direct(flags);
    opened.keep_cache = meta_.views.is_in_snapshot(number);
    done(opened);
}

std::shared_ptr<const ViewFile> ViewFiles::keep(wire::MetaReplyT reply) {
    const size_t bytes = sizeof(ViewFile) + sizeof(wire::AttrT) + reply.attr->xattrs.size() +
                         reply.data.size() + reply.grants.size() * kBytesPerGrant;
    const auto file = std::make_shared<ViewFile>();
    file->layout.adopt(reply.grants);
    file->attr = std::move(*reply.attr);
    file->data = std::move(reply.data);
    names_.cache().keep_view_file(InodeId{file->attr.ino}, file, bytes);
    return file;
}

InodePtr ViewFiles::inode_of(const ViewFile& file) {
    wire::MetaReplyT grant;
    grant.lease = wire::LeaseMode::read;
    grant.attr = std::make_unique<wire::AttrT>(file.attr);
    grant.data = file.data;
    const InodePtr inode = inodes_.unlisted(InodeId{file.attr.ino});
    inode->adopt_grant(grant, false);
    inode->held->layout.chunks = file.layout.chunks;
    inode->held->view_session = meta_.session();
    return inode;
}

// --- prefetching

bool ViewFiles::tracks(InodeId number) const {
    return requested_.contains(number) || names_.cache().view_file(number);
}

void ViewFiles::open_ahead(const std::vector<InodeId>& numbers) {
    wire::GetLayoutT op;
    op.ino = numbers.front().value;
    op.count = kChunksWithOpen;
    for (const InodeId number : numbers) {
        requested_[number];
        const std::optional<Seen> seen = meta_.views.find(number);
        if (seen && number != numbers.front()) op.more.push_back(seen->ino.value);
    }
    names_.layout({}, op, [this, numbers](MetaAnswer answer) {
        for (const auto& outcome : answer.reply.outcomes) {
            if (outcome->attr && outcome->attr->size <= kChunkSize) keep(std::move(*outcome));
        }
        if (attr_of(answer)) keep(std::move(answer.reply));
        for (const InodeId number : numbers) {
            for (const Task& then : std::vector(std::move(requested_.extract(number).mapped())))
                then();
        }
    });
}

void ViewFiles::prepare(InodeId number, const std::function<void(const InodePtr&)>& prefetch) {
    if (const auto batch = requested_.find(number); batch != requested_.end())
        return batch->second.push_back([=, this] { prepare(number, prefetch); });
    const ViewFile* file = names_.cache().view_file(number);
    if (!file || file->layout.chunks.empty() ||
        std::ranges::count(prepared_, number, &Inode::ino) > 0)
        return;
    if (prepared_.size() == kPreparedMax) prepared_.pop_front();
    idle_ticks_ = 0;
    prefetch(prepared_.emplace_back(inode_of(*file)));
}

void ViewFiles::tick() {
    if (!prepared_.empty() && ++idle_ticks_ > kTicksPrepared) prepared_.clear();
}

// --- the control directory

// Its size is not known before: the kernel must not go by it.
void ViewFiles::open_control(InodeId number, uint64_t which, const Done<Opened>& done) {
    const Done<Bytes> with_text = [=, this](const Result<Bytes>& text) {
        if (!text) return done(text.status());
        ViewFile file;
        file.data = *text;
        if (!text->empty() && text->back() != '\n') file.data.push_back('\n');
        file.attr.ino = number.value;
        file.attr.mode = S_IFREG;
        file.attr.size = file.data.size();
        file.attr.is_inline = true;
        Opened opened = add_handle(inode_of(file));
        opened.direct_io = true;
        done(opened);
    };
    if (which == wire::Control::kStatus) return ask_status(meta_.leader_link(), with_text);
    std::string text = status_().text();
    if (const DiskCache* cache = reader_.disk_cache()) text += cache->status().text();
    with_text(Bytes(text.begin(), text.end()));
}

// --- handles

Opened ViewFiles::add_handle(InodePtr inode) {
    const auto file = std::make_shared<Handle>();
    file->ino = inode->ino;
    file->inode = std::move(inode);
    Opened opened;
    opened.attr = file->inode->shown();
    opened.handle = inodes_.open_handle(file);
    return opened;
}

// [89 a reader outlives the snapshot]
void ViewFiles::read(const Caller& caller,
                     const HandlePtr& file,
                     DataRange range,
                     Done<ReadData> done) {
    if (file->awaiting_reopen)
        return file->awaiting_reopen->push_back([=, this] { read(caller, file, range, done); });
    if (!admit(*file->inode, done)) return;
    if (file->inode->held->small()) return reader_.read(caller, file, range, std::move(done));
    reader_.read(caller, file, range, [=, this](const Result<ReadData>& data) {
        if (names_.counts({}) && names_.attr(file->ino)) return done(data);
        names_.getattr(caller, file->ino, [=](const MetaAnswer& still) {
            still.status.is_ok() ? done(data) : done(still.status);
        });
    });
}

}  // namespace lumeofs::client
