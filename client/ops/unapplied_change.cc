// SPDX-License-Identifier: Apache-2.0
#include "client/ops/unapplied_change.h"

#include <fmt/format.h>
#include <sys/stat.h>

namespace lumeofs::client {
namespace {

std::string attribute_details(const wire::SetAttrT& op, Nanos now) {
    using Bits = wire::SetAttrBits;
    const auto has = [&op](Bits bit) { return (op.valid & static_cast<uint32_t>(bit)) != 0; };
    const auto seconds = [now](bool is_now, uint64_t bits) {
        return (is_now ? FileTime::of(now) : FileTime(bits)).seconds();
    };
    std::string text;
    if (has(Bits::mode)) text += fmt::format(" mode={:04o}", op.mode & 07777);
    if (has(Bits::uid)) text += fmt::format(" uid={}", op.uid);
    if (has(Bits::gid)) text += fmt::format(" gid={}", op.gid);
    if (has(Bits::atime) || has(Bits::atime_now))
        text += fmt::format(" atime=@{}", seconds(has(Bits::atime_now), op.atime));
    if (has(Bits::mtime) || has(Bits::mtime_now))
        text += fmt::format(" mtime=@{}", seconds(has(Bits::mtime_now), op.mtime));
    return text;
}

}  // namespace

std::string quoted_bytes(std::string_view bytes) {
    std::string text = "\"";
    for (const char byte : bytes) {
        const auto code = static_cast<uint8_t>(byte);
        if (code < ' ' || code == 0x7f || byte == '"' || byte == '\\') {
            text += fmt::format("\\x{:02x}", code);
        } else {
            text += byte;
        }
    }
    return text + '"';
}

UnappliedChange unapplied_change(const NameLog::Entry& entry) {
    const wire::MutationOpUnion& op = entry.op.op;
    const auto at = [](uint64_t ino, const std::string& name) {
        return Location{InodeId{ino}, name};
    };
    if (const auto* make = op.AsMake()) {
        return {S_ISDIR(make->mode) ? "mkdir" : "create",
                {at(make->parent, make->name)},
                fmt::format(" mode={:04o}", make->mode & 07777 & ~entry.op.caller->umask)};
    }
    if (const auto* link = op.AsLink())
        return {"link", {at(link->ino, ""), at(link->new_parent, link->new_name)}, ""};
    if (const auto* unlink = op.AsUnlink())
        return {unlink->directory ? "rmdir" : "unlink", {at(unlink->parent, unlink->name)}, ""};
    if (const auto* rename = op.AsRename()) {
        return {"rename",
                {at(rename->parent, rename->name), at(rename->new_parent, rename->new_name)},
                ""};
    }
    if (const auto* set = op.AsSetAttr())
        return {"setattr", {at(set->ino, "")}, attribute_details(*set, entry.op.time_ns)};
    if (const auto* set = op.AsSetXattr()) {
        return {"setxattr",
                {at(set->ino, "")},
                " " + quoted_bytes(set->name) + " " + quoted_bytes(as_text(set->value))};
    }
    if (const auto* remove = op.AsRemoveXattr())
        return {"removexattr", {at(remove->ino, "")}, " " + quoted_bytes(remove->name)};
    return {wire::EnumNameMutationOp(op.type), {{entry.touched.front().first, ""}}, ""};
}

}  // namespace lumeofs::client
