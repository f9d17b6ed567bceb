// SPDX-License-Identifier: Apache-2.0
#include "client/remote/entries.h"

#include <cstdio>

#include "client/mount.h"
#include "client/remote/inside.h"
#include "client/rpc/convert.h"

namespace lumeofs::client {
namespace {

constexpr uint32_t kOpenWriteOnly = 1;

wire::ChangeEntryT entry_request(const EntryChange& change) {
    const auto version = [](const std::optional<InodeVersion>& one) {
        return one ? std::make_unique<wire::InodeVersion>(one->ino.value, one->version) : nullptr;
    };
    static_assert(static_cast<wire::EntryAction>(EntryChange::Action::rmdir) ==
                  wire::EntryAction::rmdir);
    wire::ChangeEntryT op;
    op.action = static_cast<wire::EntryAction>(change.action);
    op.parent = change.at.parent.value;
    op.name = change.at.name;
    op.expected = version(change.expected);
    op.guard = version(change.guard);
    op.mode = change.mode;
    op.data.assign(change.data.begin(), change.data.end());
    op.source = change.source.value;
    op.from_parent = change.from.parent.value;
    op.from_name = change.from.name;
    op.label.assign(change.label.begin(), change.label.end());
    op.bypasses_trash = change.bypasses_trash;
    return op;
}

// An entry without attributes has inode 0.
Result<SortedPage> found_entries(const MetaAnswer& answer) {
    LFS_TRY(answer.status);
    SortedPage page;
    page.entries.reserve(answer.reply.entries.size());
    std::vector<SortedPage*> open{&page};  // by depth
    for (const auto& sent : answer.reply.entries) {
        if (!sent->details) return Status(Errc::protocol, "an entry lacks its details");
        if (sent->details->depth >= open.size())
            return Status(Errc::protocol, "an entry lacks its directory");
        open.resize(sent->details->depth + size_t{1});
        FoundEntry& entry = open.back()->entries.emplace_back();
        if (sent->details->is_expanded) {
            entry.first_page = std::make_shared<SortedPage>();
            open.push_back(entry.first_page.get());
        }
        entry.name = sent->name;
        entry.attr.mode = uint32_t{sent->type} << 12;
        if (sent->attr) entry.attr = to_attr(*sent->attr);
        entry.stamp = sent->details->stamp;
        entry.is_readable = sent->details->is_readable;
        entry.label = as_text(sent->details->label);
        entry.is_label_current = sent->details->is_label_current;
        entry.has_labelled_mtime = sent->details->has_labelled_mtime;
        if (sent->details->has_data) entry.data = sent->details->data;
    }
    if (answer.reply.at_end || page.entries.empty()) return page;
    for (SortedPage* cut : open)
        cut->next = cut->entries.empty() ? "" : cut->entries.back().sort_key() + '\0';
    return page;
}

}  // namespace

std::string FoundEntry::sort_key() const { return S_ISDIR(attr.mode) ? name + '/' : name; }

InodeId RemoteEntries::root() const { return in_.vfs->root(); }  // constant once connected
uint32_t RemoteEntries::uid() const { return in_.caller.uid; }
uint32_t RemoteEntries::gid() const { return in_.caller.gid; }

template <typename Query>
Result<SortedPage> RemoteEntries::ask(const char* name, const Query& query) const {
    return await<Result<SortedPage>>(in_.loop, [&](const Done<SortedPage>& done) {
        Mount& mount = in_.vfs->parts();
        Caller caller = in_.caller;
        const auto tracked =
            mount.tracker.track<SortedPage>(caller, name, InodeId{query.dir}, done);
        mount.meta().query(
            caller, query, [tracked](const MetaAnswer& answer) { tracked(found_entries(answer)); });
    });
}

Result<std::vector<FoundEntry>> RemoteEntries::find(InodeId directory,
                                                    const std::string& path,
                                                    bool wants_data,
                                                    bool with_directory) const {
    wire::FindPathT op;
    op.dir = directory.value;
    op.path = path;
    op.wants_data = wants_data;
    op.with_dir = with_directory;
    LFS_ASSIGN(SortedPage page, ask("find_path", op));
    return std::move(page.entries);
}

Result<SortedPage> RemoteEntries::read_sorted(const SortedRange& range) const {
    wire::ReadSortedT op;
    op.dir = range.directory.value;
    op.prefix = range.prefix;
    op.from = range.from;
    op.limit = range.limit;
    op.label_bytes = range.label_bytes;
    op.descends = range.descends;
    LFS_ASSIGN(SortedPage page, ask("read_sorted", op));
    LFS_TRY(add_missing_attributes(range.directory, &page));
    return page;
}

Status RemoteEntries::add_missing_attributes(InodeId directory, SortedPage* page) const {
    for (FoundEntry& entry : page->entries) {
        if (entry.attr.ino) {
            if (entry.first_page)
                LFS_TRY(add_missing_attributes(entry.attr.ino, entry.first_page.get()));
            continue;
        }
        // Another client is writing it, and this request makes that client commit.
        Result<std::vector<FoundEntry>> now = find(directory, entry.name);
        if (now.code() == Errc::noent || now.code() == Errc::stale) continue;  // its directory went
        LFS_TRY(now);
        if (!now->empty() && now->front().sort_key() == entry.sort_key())
            entry = std::move(now->front());
    }
    std::erase_if(page->entries, [](const FoundEntry& entry) { return !entry.attr.ino; });
    return {};
}

Result<Attr> RemoteEntries::change(const EntryChange& change) const {
    return change_in_parallel({change}).front();
}

std::vector<Result<Attr>> RemoteEntries::change_in_parallel(
    const std::vector<EntryChange>& changes) const {
    std::vector<Result<Attr>> results(changes.size(), Result<Attr>(Errc::io));
    size_t left = changes.size();
    if (left == 0) return results;
    await<bool>(in_.loop, [&](const std::function<void(bool)>& done) {
        Mount& mount = in_.vfs->parts();
        for (size_t i = 0; i < changes.size(); ++i) {
            Caller caller = in_.caller;
            const auto tracked = mount.tracker.track<Attr>(
                caller, "change_entry", changes[i].at.parent, [&, i, done](Result<Attr> result) {
                    results[i] = std::move(result);
                    if (--left == 0) done(true);
                });
            mount.names.change_entry(caller, entry_request(changes[i]), tracked);
        }
    });
    return results;
}

Status RemoteEntries::rename_directory(const Location& from, const Location& to) const {
    return in_.call<Status>(
        &Vfs::rename, from.parent, from.name, to.parent, to.name, uint32_t{RENAME_NOREPLACE});
}

Result<Opened> RemoteEntries::create_unnamed(InodeId directory, uint32_t mode) const {
    return in_.call<Result<Opened>>(
        &Vfs::create, directory, std::string(), mode, kOpenWriteOnly | OpenMode::kNameless);
}

Result<Opened> RemoteEntries::open_for_writing(InodeId file) const {
    return await<Result<Opened>>(in_.loop, [&](const Done<Opened>& done) {
        Caller caller = in_.caller;
        caller.is_squashed = true;  // makes the leader check the permission
        in_.vfs->open(caller, file, kOpenWriteOnly, done);
    });
}

Result<Attr> RemoteEntries::attributes(const Opened& file) const {
    return in_.call<Result<Attr>>(&Vfs::getattr, file.attr.ino, file.handle);
}

Status RemoteEntries::copy(HandleId from, DataRange range, HandleId to, uint64_t to_offset) const {
    for (uint64_t done = 0; done < range.length;) {
        const uint64_t at = to_offset + done, wanted = range.length - done;
        LFS_ASSIGN(const uint64_t step,
                   in_.call<Result<uint64_t>>(
                       &Vfs::copy_file_range, from, range.offset + done, to, at, wanted));
        if (step == 0) return Status(Errc::again, "the source was truncated during the copy");
        done += step;
    }
    return {};
}

// The commit of flush() also returns the write lease, and leaves nothing for fsync() to send.
Status RemoteEntries::finish_writing(HandleId file) const {
    LFS_TRY(in_.call<Status>(&Vfs::flush, file));
    return sync(file);
}

Status RemoteEntries::sync(HandleId file) const {
    return in_.call<Status>(&Vfs::fsync, file, false);
}

void RemoteEntries::set_cache_limit(const std::function<uint64_t()>& bytes) const {
    in_.loop.run_and_wait([&] { in_.vfs->parts().cache_budget().set_limit(bytes()); });
}

}  // namespace lumeofs::client
