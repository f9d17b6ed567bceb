// SPDX-License-Identifier: Apache-2.0
// More verbs for the tests of the namespace: rules, snapshots, the trash, and whole trees as text.
#pragma once

#include <fmt/format.h>

#include "common/wire/views.h"
#include "tests/unit/metad/namespace/fixture.h"

namespace lumeofs::metad {

struct Trees : Machine {
    Trees() {
        boot();
        as = session();
    }

    wire::MetaReplyT set(uint64_t ino, std::string_view name, const std::string& value) {
        wire::SetXattrT op;
        op.ino = ino;
        op.name = name;
        op.value.assign(value.begin(), value.end());
        return mutate(op);
    }
    wire::MetaReplyT unset(uint64_t ino, std::string_view name) {
        wire::RemoveXattrT op;
        op.ino = ino;
        op.name = name;
        return mutate(op);
    }
    // The value, or the name of the error.
    std::string get(uint64_t ino, std::string_view name, uint64_t view = wire::kLiveView) {
        wire::GetXattrT op;
        op.ino = ino;
        op.name = name;
        const wire::MetaReplyT reply = ask(view, op);
        return reply.errc != 0 ? errc_name(errc(reply)) : std::string(as_text(reply.data));
    }

    wire::MetaReplyT take(uint64_t dir, const std::string& name) {
        wire::MakeSnapshotT op;
        op.dir = dir;
        op.name = name;
        return mutate(op);
    }
    wire::MetaReplyT drop(uint64_t dir, const std::string& name) {
        wire::RemoveSnapshotT op;
        op.dir = dir;
        op.name = name;
        return mutate(op);
    }
    void clean_all() {
        while (sm->cleanup_pending({}, clock)) REQUIRE(cleanup().errc == 0);
    }

    std::vector<TrashRow> trash() { return sm->trash_before(INT64_MAX, 10'000); }
    wire::MetaReplyT restore(const TrashRow& entry, const std::string& name = "") {
        wire::RestoreT op;
        auto& one = *op.entries.emplace_back(std::make_unique<wire::RestoredT>());
        one.entry = entry.entry;
        one.ino = entry.ino.value;
        one.parent = entry.parent.value;
        one.name = name.empty() ? entry.name : name;
        return mutate(std::move(op));
    }

    template <typename Op>
    wire::MetaReplyT ask(uint64_t view, Op op) {
        wire::QueryT whole;
        whole.session = as;
        whole.view = view;
        whole.op.Set(std::move(op));
        return sm->query(whole);
    }
    wire::MetaReplyT find(uint64_t view, uint64_t parent, const std::string& name) {
        wire::LookupT op;
        op.parent = parent;
        op.name = name;
        return ask(view, op);
    }
    std::vector<std::string> listed(uint64_t view, uint64_t dir) {
        wire::ReadDirT op;
        op.ino = dir;
        std::vector<std::string> found;
        for (wire::MetaReplyT page; !page.at_end && page.errc == 0;) {
            page = ask(view, op);
            for (const auto& entry : page.entries)
                found.push_back(entry->name), op.cookie = entry->cookie;
        }
        std::ranges::sort(found);
        return found;
    }

    // All that programs see at and below the inode; `ctimes` too.
    std::string shown(uint64_t view, uint64_t ino, bool ctimes = true) {
        wire::GetAttrT stat;
        stat.ino = ino;
        const wire::MetaReplyT found = ask(view, stat);
        if (!found.attr) return fmt::format("{} is missing", ino);
        const wire::AttrT& a = *found.attr;
        std::string text = fmt::format("{} {:o} {} {} {} {} {}",
                                       ino,
                                       a.mode,
                                       a.nlink,
                                       a.size,
                                       a.atime,
                                       a.mtime,
                                       ctimes ? a.ctime_ns : 0);
        wire::ListXattrT list;
        list.ino = ino;
        const Bytes names = ask(view, list).data;
        for (size_t at = 0; at < names.size();) {
            const std::string name = reinterpret_cast<const char*>(&names[at]);
            text += " " + name + "=" + get(ino, name, view);
            at += name.size() + 1;
        }
        if (S_ISREG(a.mode)) {
            wire::GetLayoutT layout;
            layout.ino = ino;
            layout.count = 100;
            const wire::MetaReplyT pieces = ask(view, layout);
            text += fmt::format(" {} '{}'", pieces.errc, as_text(pieces.data));
            for (const auto& one : pieces.grants)
                text += fmt::format(" {}:{}<{}", one->index, one->chunk, one->valid_to);
        }
        if (!S_ISDIR(a.mode)) return text;
        for (const std::string& name : listed(view, ino)) {
            const wire::MetaReplyT child = find(view, ino, name);
            text += " [" + name + " " + shown(view, child.attr ? child.attr->ino : 0, ctimes) + "]";
        }
        return text;
    }
};

// All invariants hold at its end.
struct CheckedTrees : Trees {
    ~CheckedTrees() { check(); }
};

}  // namespace lumeofs::metad
