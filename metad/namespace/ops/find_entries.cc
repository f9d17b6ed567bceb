// SPDX-License-Identifier: Apache-2.0
// FindPath and ReadSorted: entries with their attributes and labels, for clients without a cache.
//
// Both read only stored entries, so they never follow a link, "..", or the name of a view.
#include <sys/stat.h>

#include <algorithm>
#include <array>

#include "common/base/checksum.h"
#include "common/wire/label.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kSortedEntriesMax = 1'024;
// A larger directory is worth a request of its own. Both limits bound the names that a reply reads.
constexpr size_t kExpandedEntriesMax = 64;
constexpr uint8_t kExpandedDepthMax = 16;

wire::EntryDetailsT& add_detailed_entry(const DentryRow& name, const InodeRow& row, Reply* reply) {
    wire::DirEntryT& entry = *reply->entries.emplace_back(std::make_unique<wire::DirEntryT>());
    entry.name = name.name;
    entry.ino = row.ino.value;
    entry.type = static_cast<uint8_t>(name.type);
    entry.attr = std::make_unique<wire::AttrT>(to_attr(row));
    entry.details = std::make_unique<wire::EntryDetailsT>();
    entry.details->stamp = content_stamp(row);
    return *entry.details;
}

void read_label(const Moment& at,
                const InodeRow& row,
                size_t bytes_max,
                wire::EntryDetailsT* details) {
    if (!details->is_readable || bytes_max == 0) return;
    const std::optional<Bytes> stored = at.xattr(row.ino, wire::kLabelName);
    if (!stored || stored->size() < wire::kLabelStampBytes) return;
    const View label = View(*stored).subspan(wire::kLabelStampBytes);
    details->label.assign(label.data(), label.data() + std::min(label.size(), bytes_max));
    details->is_label_current = get_le<uint64_t>(stored->data()) == details->stamp;
    details->has_labelled_mtime = get_le<uint64_t>(stored->data() + 8) == row.size &&
                                  get_le<uint64_t>(stored->data() + 16) == row.mtime.bits();
}

// The table has the directory `a` before `a.x`, but `a/` belongs after it. So directories wait on a
// stack. Each is a prefix of the one above it, which bounds the stack by the length of a name.
std::vector<DentryRow> sorted_names(const Moment& at, const wire::ReadSortedT& op, size_t count) {
    const InodeId dir{op.dir};
    const std::string& from = std::max(op.from, op.prefix);
    const auto is_directory = [](const DentryRow& row) { return S_ISDIR(row.type << 12); };
    std::vector<DentryRow> sorted, waiting;
    if (!from.starts_with(op.prefix)) return sorted;
    for (size_t size = op.prefix.size(); size < from.size() && size <= kMaxNameBytes; ++size) {
        if (std::string_view(from).substr(size) > "/") continue;
        const std::optional<DentryRow> row = at.dentry(dir, from.substr(0, size));
        if (row && is_directory(*row)) waiting.push_back(*row);
    }
    for (Statement::Cursor rows = at.by_name(dir, from); sorted.size() < count && rows.next();) {
        DentryRow row = DentryTable::read(rows);
        if (!row.name.starts_with(op.prefix)) break;
        for (; !waiting.empty() && waiting.back().name + '/' < row.name; waiting.pop_back())
            sorted.push_back(waiting.back());
        (is_directory(row) ? waiting : sorted).push_back(std::move(row));
    }
    sorted.insert(sorted.end(), waiting.rbegin(), waiting.rend());
    if (sorted.size() > count) sorted.resize(count);
    return sorted;
}

bool may_list(const wire::CallerT& caller, const InodeRow& dir) {
    return may(caller, dir, kMayRead) && may(caller, dir, kMayExecute);
}

struct SortedReply {
    const Moment& at;
    const wire::CallerT& caller;
    const wire::ReadSortedT& op;
    size_t entries_left;
    size_t bytes = 0;
    Reply reply = {};

    // False: the reply is full.
    bool add(const std::vector<DentryRow>& names, uint8_t depth) {
        for (const DentryRow& name : names) {
            if (entries_left == 0 || bytes > kMaxReaddirBytes) return false;
            const std::optional<InodeRow> row = at.inode(name.ino);
            if (!row) continue;  // its page is being loaded; the next ones can load in parallel
            --entries_left;
            wire::EntryDetailsT& details = add_detailed_entry(name, *row, &reply);
            details.is_readable = may(caller, *row, kMayRead);
            details.depth = depth;
            read_label(at, *row, op.label_bytes, &details);
            bytes += name.name.size() + details.label.size();
            // A listing that continues inside a directory does not need its first entries.
            const bool is_continued = depth == 0 && name.name + '/' == op.from;
            if (op.descends && row->is_dir() && !is_continued && !expand(*row, &details))
                return false;
        }
        return true;
    }

    bool expand(const InodeRow& dir, wire::EntryDetailsT* details) {
        if (details->depth == kExpandedDepthMax || !may_list(caller, dir)) return true;
        wire::ReadSortedT all;
        all.dir = dir.ino.value;
        const std::vector<DentryRow> names = sorted_names(at, all, kExpandedEntriesMax + 1);
        details->is_expanded = names.size() <= kExpandedEntriesMax;
        if (details->is_expanded) return add(names, static_cast<uint8_t>(details->depth + 1));
        entries_left -= std::min(entries_left, names.size());
        return true;
    }
};

}  // namespace

uint64_t content_stamp(const InodeRow& row) {
    if (row.is_dir()) return 0;
    const std::array<uint64_t, 3> fields{row.data_version, row.size, row.mtime.bits()};
    return checksum_seeded({reinterpret_cast<const uint8_t*>(fields.data()), sizeof fields},
                           row.ino.value);
}

Reply find_path(const Moment& at, const wire::CallerT& caller, const wire::FindPathT& op) {
    if (op.path.size() > kMaxPathBytes) return reply_error(Errc::nametoolong);
    InodeRow row;
    if (Errc e = load_dir(at, InodeId{op.dir}, &row); e != Errc::ok) return reply_error(e);
    Reply reply;
    if (op.with_dir) {
        const DentryRow self{row.ino, "", row.ino, dentry_type(row)};
        add_detailed_entry(self, row, &reply).is_readable = may(caller, row, kMayRead);
    }
    for (size_t start = 0; start <= op.path.size();) {
        if (!row.is_dir()) return reply;
        if (!may(caller, row, kMayExecute)) return reply_error(Errc::acces);
        const std::string name = op.path.substr(start, op.path.find('/', start) - start);
        const std::optional<DentryRow> entry = at.dentry(row.ino, name);
        if (!entry) return reply;
        std::optional<InodeRow> next = at.inode(entry->ino);
        if (!next) return reply_error(Errc::io);
        row = std::move(*next);
        add_detailed_entry(*entry, row, &reply).is_readable = may(caller, row, kMayRead);
        start += name.size() + 1;
    }
    wire::EntryDetailsT& last = *reply.entries.back()->details;
    read_label(at, row, wire::kLabelBytesMax, &last);
    last.has_data = op.wants_data && last.is_readable && row.is_regular() && row.is_inline &&
                    row.size <= kInlineMax && !row.has(InodeFlags::kDataPending);
    if (last.has_data) {
        last.data = at.inline_data(row.ino);
        last.data.resize(row.size);
    }
    return reply;
}

Reply read_sorted(const Moment& at, const wire::CallerT& caller, const wire::ReadSortedT& op) {
    InodeRow dir;
    if (Errc e = load_dir(at, InodeId{op.dir}, &dir); e != Errc::ok) return reply_error(e);
    if (!may_list(caller, dir)) return reply_error(Errc::acces);
    const size_t limit = std::clamp(op.limit, 1U, kSortedEntriesMax);
    SortedReply page{at, caller, op, limit};
    page.reply.at_end = page.add(sorted_names(at, op, limit + 1), 0);
    return std::move(page.reply);
}

}  // namespace lumeofs::metad
