// SPDX-License-Identifier: Apache-2.0
#include "client/ops/view_files.h"

#include <sys/stat.h>

#include "client/cache/disk_cache.h"
#include "client/inode/admission.h"
#include "client/rpc/convert.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"

namespace lumeofs::client {
namespace {

constexpr uint32_t kChunksWithOpen = 16;  // as Held::adopt_layout() expects
constexpr Nanos kStatusPatience = 5 * kSecond;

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
    wire::GetLayoutT op;
    op.ino = number.value;
    op.count = kChunksWithOpen;
    meta_.query(caller, op, [=, this](MetaAnswer answer) {
        if (const Result<Attr> attr = attr_of(answer); !attr) return done(attr.status());
        if (Status whole = check_complete(answer.reply, flags); !whole.is_ok()) return done(whole);
        Opened opened = add_handle(std::move(answer.reply));
        opened.direct_io = opens_direct(flags);
        opened.keep_cache = wire::is_snapshot(seen.view);
        done(opened);
    });
}

// Its size is not known before: the kernel must not go by it.
void ViewFiles::open_control(InodeId number, uint64_t which, const Done<Opened>& done) {
    const Done<Bytes> with_text = [=, this](const Result<Bytes>& text) {
        if (!text) return done(text.status());
        wire::MetaReplyT layout;
        layout.data = *text;
        if (!text->empty() && text->back() != '\n') layout.data.push_back('\n');
        layout.attr = std::make_unique<wire::AttrT>();
        layout.attr->ino = number.value;
        layout.attr->mode = S_IFREG;
        layout.attr->size = layout.data.size();
        layout.attr->is_inline = true;
        Opened opened = add_handle(std::move(layout));
        opened.direct_io = true;
        done(opened);
    };
    if (which == wire::Control::kStatus) return ask_status(meta_.leader_link(), with_text);
    std::string text = status_().text();
    if (const DiskCache* cache = reader_.disk_cache()) text += cache->status().text();
    with_text(Bytes(text.begin(), text.end()));
}

Opened ViewFiles::add_handle(wire::MetaReplyT layout) {
    const auto file = std::make_shared<Handle>();
    file->ino = InodeId{layout.attr->ino};
    file->inode = inodes_.unlisted(file->ino);
    layout.lease = wire::LeaseMode::read;
    file->inode->adopt_grant(layout, false);
    file->inode->held->view_session = meta_.session();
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
        wire::GetAttrT op;
        op.ino = file->ino.value;
        meta_.query(caller, op, [=](const MetaAnswer& still) {
            still.status.is_ok() ? done(data) : done(still.status);
        });
    });
}

}  // namespace lumeofs::client
