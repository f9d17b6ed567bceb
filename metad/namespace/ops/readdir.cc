// SPDX-License-Identifier: Apache-2.0
// Entries of a directory, ascending by cookie.
#include <algorithm>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

namespace {
// Size of an entry in the encoded reply, about.
constexpr size_t kEntryBytes = 64;
constexpr size_t kAttrBytes = 160;
constexpr uint32_t kMinBytes = 4096;
}  // namespace

Reply read_dir(const Moment& at, const wire::CallerT& caller, const wire::ReadDirT& op) {
    InodeRow dir;
    if (Errc e = load_dir(at, InodeId{op.ino}, &dir); e != Errc::ok) return reply_error(e);
    if (!may(caller, dir, kMayRead)) return reply_error(Errc::acces);
    const size_t bytes_max = std::clamp(op.max_bytes, kMinBytes, kMaxReaddirBytes);
    const size_t fixed = kEntryBytes + (op.plus ? kAttrBytes : 0);
    const auto limit = static_cast<uint32_t>(bytes_max / fixed + 1);
    Reply reply = reply_attr(dir);  // its parent is what ".." shows
    reply.at_end = true;
    reply.changes = dir.last_cookie;
    size_t bytes = 0;
    const std::vector<DentryTable::Entry> page = at.page(dir, op.cookie, limit, op.plus);
    if (page.size() == limit) reply.at_end = false;
    for (const DentryTable::Entry& found : page) {
        const bool has_target = found.inode && found.inode->is_symlink();
        bytes += fixed + found.dentry.name.size() + (has_target ? found.inode->size : 0);
        if (bytes > bytes_max && !reply.entries.empty()) {
            reply.at_end = false;
            break;
        }
        auto entry = std::make_unique<wire::DirEntryT>();
        entry->name = found.dentry.name;
        entry->ino = found.dentry.ino.value;
        entry->type = static_cast<uint8_t>(found.dentry.type);
        entry->cookie = found.dentry.cookie;
        if (found.inode) entry->attr = std::make_unique<wire::AttrT>(to_attr(*found.inode));
        if (has_target) entry->target = at.inline_data(found.dentry.ino);
        reply.entries.push_back(std::move(entry));
    }
    return reply;
}

}  // namespace lumeofs::metad
