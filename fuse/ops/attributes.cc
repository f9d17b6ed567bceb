// SPDX-License-Identifier: Apache-2.0
// Handlers: attributes and extended attributes, access and statfs.
#include "common/admin/figures.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {
namespace {

// The attributes of `ino`, also of a directory that is gone but that somebody here stands in. A
// file that is gone was looked up too late: see done_with_inode().
client::Done<client::Attr> done_with_attr(const RequestPtr& request, InodeId ino) {
    return [request, ino](const Result<client::Attr>& attr) {
        if (attr.is_ok()) return request->attr(*attr);
        const bool gone = attr.code() == Errc::noent || attr.code() == Errc::stale;
        const auto removed = request->session().known_dirs().removed(ino);
        if (gone && removed) return request->attr(*removed);
        request->error(gone ? Status(Errc::stale) : attr.status());
    };
}

void get_attributes(fuse_req_t req, fuse_ino_t ino, fuse_file_info* info) {
    Session& s = session_of(req);
    const client::HandleId handle = info ? info->fh : 0;
    s.run(req, "getattr", [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().getattr(caller, s.inode(ino), handle, done_with_attr(r, s.inode(ino)));
    });
}

void set_attributes(
    fuse_req_t req, fuse_ino_t ino, struct stat* attr, int to_set, fuse_file_info* info) {
    Session& s = session_of(req);
    const client::HandleId handle = info ? info->fh : 0;
    client::SetAttrs attrs = to_set_attrs(*attr, to_set);
    attrs.kill_suid = s.wants_suid_cleared();
    s.run(req, "setattr", [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().setattr(caller, s.inode(ino), handle, attrs, done_with_attr(r, s.inode(ino)));
    });
}

void file_system_info(fuse_req_t req, fuse_ino_t ino) {
    Session& s = session_of(req);
    s.run(req, "statfs", [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().statfs(
            caller, s.inode(ino), done_with<client::StatFs>(r, [](Request& q, auto& info) {
                q.statfs(info);
            }));
    });
}

void set_xattr(
    fuse_req_t req, fuse_ino_t ino, const char* name, const char* value, size_t size, int flags) {
    Session& s = session_of(req);
    const auto* bytes = reinterpret_cast<const uint8_t*>(value);
    s.run(req,
          "setxattr",
          [=, &s, name = std::string(name), value = Bytes(bytes, bytes + size)](RequestPtr r) {
              const auto& caller = r->caller();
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

Bytes figures_of(const client::Vfs& vfs) {
    const client::ClientStatus status = vfs.status();
    const std::string text =
        stats_json(vfs.requests())
            .merge({{"dirty_bytes", status.dirty_bytes},
                    {"waiting", status.waiting.size()},
                    {"waits_for",
                     status.waiting.empty() ? Json() : Json(status.waiting[0].waits_for)}})
            .compact();
    return {text.begin(), text.end()};
}

void get_xattr(fuse_req_t req, fuse_ino_t ino, const char* name, size_t size) {
    Session& s = session_of(req);
    s.run(req, "getxattr", [=, &s, name = std::string(name)](RequestPtr r) {
        if (name == kStatsAttribute) return sized_answer(size)(*r, figures_of(s.vfs()));
        const auto& caller = r->caller();
        s.vfs().getxattr(caller, s.inode(ino), name, done_with<Bytes>(r, sized_answer(size)));
    });
}

void list_xattr(fuse_req_t req, fuse_ino_t ino, size_t size) {
    Session& s = session_of(req);
    s.run(req, "listxattr", [=, &s](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().listxattr(caller, s.inode(ino), done_with<Bytes>(r, sized_answer(size)));
    });
}

void remove_xattr(fuse_req_t req, fuse_ino_t ino, const char* name) {
    Session& s = session_of(req);
    s.run(req, "removexattr", [=, &s, name = std::string(name)](RequestPtr r) {
        const auto& caller = r->caller();
        s.vfs().removexattr(caller, s.inode(ino), name, done_status(r));
    });
}

}  // namespace

void add_attribute_operations(fuse_lowlevel_ops* table) {
    table->getattr = get_attributes;
    table->setattr = set_attributes;
    table->statfs = file_system_info;
    table->setxattr = set_xattr;
    table->getxattr = get_xattr;
    table->listxattr = list_xattr;
    table->removexattr = remove_xattr;
}

}  // namespace lumeofs::fusefs
