// SPDX-License-Identifier: Apache-2.0
#include "fuse/serving/operation.h"

#include <fmt/format.h>
#include <linux/fuse.h>

#include <cstring>

#include "common/admin/api.h"
#include "common/base/words.h"
#include "common/wire/activity.h"

namespace lumeofs::fusefs {
namespace {

// The size of the arguments before the name, if the request has one.
std::optional<size_t> name_offset(uint32_t opcode) {
    switch (opcode) {
        case FUSE_LOOKUP:
        case FUSE_UNLINK:
        case FUSE_RMDIR:
        case FUSE_SYMLINK:
        case FUSE_REMOVEXATTR: return 0;
        case FUSE_MKNOD: return sizeof(fuse_mknod_in);
        case FUSE_MKDIR: return sizeof(fuse_mkdir_in);
        case FUSE_CREATE: return sizeof(fuse_create_in);
        case FUSE_LINK: return sizeof(fuse_link_in);
        case FUSE_RENAME: return sizeof(fuse_rename_in);
        case FUSE_RENAME2: return sizeof(fuse_rename2_in);
        case FUSE_GETXATTR: return sizeof(fuse_getxattr_in);
        case FUSE_SETXATTR: return FUSE_COMPAT_SETXATTR_IN_SIZE;  // read_raw() has shortened it
        default: return std::nullopt;
    }
}

std::string take_name(std::string_view* rest) {
    const std::string_view name = rest->substr(0, rest->find('\0'));
    rest->remove_prefix(std::min(name.size() + 1, rest->size()));
    return std::string(name.substr(0, kMaxNameBytes));
}

}  // namespace

void Operation::read_arguments(View request) {
    fuse_in_header header = {};
    if (request.size() < sizeof header) return;
    std::memcpy(&header, request.data(), sizeof header);
    std::string_view rest = as_text(request).substr(sizeof header);
    fuse_read_in range = {};  // fuse_write_in begins alike
    if ((header.opcode == FUSE_READ || header.opcode == FUSE_WRITE) &&
        rest.size() >= sizeof range) {
        std::memcpy(&range, rest.data(), sizeof range);
        offset = range.offset;
        length = range.size;
    }
    const std::optional<size_t> start = name_offset(header.opcode);
    if (!start || *start > rest.size()) return;
    rest.remove_prefix(*start);
    name = take_name(&rest);
    if (header.opcode == FUSE_RENAME || header.opcode == FUSE_RENAME2) new_name = take_name(&rest);
}

ProcessFacts Operation::caller() const {
    ProcessFacts facts = process ? process->value_or(ProcessFacts()) : ProcessFacts();
    if (facts.pid == 0) facts.pid = std::max(thread, 0);
    if (uid != wire::kUnknownUid) facts.uid = uid;
    return facts;
}

Json Operation::json(Nanos wall_offset) const {
    const ProcessFacts who = caller();
    const Nanos wall = began + wall_offset;
    const char* result = error == 0 ? "ok" : strerrorname_np(error);
    Json item = {
        {"at",
         fmt::format("{}.{:06}Z", date_text(wall).substr(0, 19), wall % kSecond / kMicrosecond)},
        {"uid", who.uid == wire::kUnknownUid ? Json() : Json(who.uid)},
        {"pid", who.pid == 0 ? Json() : Json(who.pid)},
        {"command", Json::unless_empty(who.command)},
        {"operation", kind},
        {"inode", inode},
        {"result", result != nullptr ? result : "error"},
        {"duration_ms", as_ms(ended - began)}};
    if (!name.empty()) item.set("name", name);
    if (other_inode != 0) item.set("other_inode", other_inode);
    if (!new_name.empty()) item.set("new_name", new_name);
    if (offset && length) item.set("offset", *offset).set("length", *length);
    if (offset || bytes_written != 0) item.set("bytes", bytes_read + bytes_written);
    return item;
}

}  // namespace lumeofs::fusefs
