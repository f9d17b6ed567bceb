// SPDX-License-Identifier: Apache-2.0
// RemoteEntries: the calls of a gateway that keeps no state. It resolves a path in one request,
// reads directories in name order, and changes entries conditionally and with labels
// (common/wire/label.h). Nothing is cached, and no link is followed.
// Blocking; thread-safe. The RemoteFs must outlive it, and must not defer changes.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/remote/remote_fs.h"

namespace lumeofs::client {

struct SortedPage;

struct FoundEntry {
    std::string name;
    Attr attr;
    uint64_t stamp = 0;        // changes with the contents
    bool is_readable = false;  // by the caller; otherwise the rest is empty
    std::string label;
    bool is_label_current = false;
    bool has_labelled_mtime = false;         // and size
    std::optional<Bytes> data;               // of a small file, on request
    std::shared_ptr<SortedPage> first_page;  // of a directory, if SortedRange::descends got it

    std::string sort_key() const;  // the name, and a slash for a directory
};

struct SortedRange {
    InodeId directory;
    std::string prefix = {};
    std::string from = {};  // the least sort key
    uint32_t limit = 1'000;
    uint32_t label_bytes = 0;  // labels may be cut to this size
    bool descends = false;  // also reads small subdirectories, whose entries count towards `limit`
};
struct SortedPage {
    std::vector<FoundEntry> entries;
    std::optional<std::string> next;  // `from` of the following page
};

struct InodeVersion {
    InodeId ino = {};               // 0: there is none
    uint64_t version = UINT64_MAX;  // this value matches any

    static InodeVersion of(const Attr& attr) { return {attr.ino, attr.version}; }
};

// The fields are those of ChangeEntry in schema/meta.fbs. A source file must be synced.
struct EntryChange {
    enum class Action : uint8_t { create, link, rename, unlink, rmdir };
    Action action = Action::create;
    Location at = {};
    std::optional<InodeVersion> expected = {};
    std::optional<InodeVersion> guard = {};
    uint32_t mode = 0;
    View data = {};
    InodeId source = {};
    Location from = {};
    std::string label = {};
    bool bypasses_trash = false;
};

class RemoteEntries {
public:
    explicit RemoteEntries(RemoteFs& fs) : in_(*fs.inside_) {}

    InodeId root() const;
    uint32_t uid() const;
    uint32_t gid() const;

    // An entry for each name of `path`, up to the first that is missing or not a directory.
    // Only the entry of the last name has a label. `with_directory` puts an entry for `directory`
    // first.
    Result<std::vector<FoundEntry>> find(InodeId directory,
                                         const std::string& path,
                                         bool wants_data = false,
                                         bool with_directory = false) const;
    Result<SortedPage> read_sorted(const SortedRange& range) const;

    // Errc::again: a condition is false.
    Result<Attr> change(const EntryChange& change) const;
    std::vector<Result<Attr>> change_in_parallel(const std::vector<EntryChange>& changes) const;
    Status rename_directory(const Location& from, const Location& to) const;

    Result<Opened> create_unnamed(InodeId directory, uint32_t mode) const;
    Result<Opened> open_for_writing(InodeId file) const;
    Result<Attr> attributes(const Opened& file) const;
    Status copy(HandleId from, DataRange range, HandleId to, uint64_t to_offset) const;
    Status sync(HandleId file) const;
    Status finish_writing(HandleId file) const;  // the same, after the last write
    // Replaces ClientOptions::cache_limit. `bytes` runs on the connection's loop, so that of
    // parallel calls none can apply an outdated value last.
    void set_cache_limit(const std::function<uint64_t()>& bytes) const;

private:
    template <typename Query>
    Result<SortedPage> ask(const char* name, const Query& query) const;
    Status add_missing_attributes(InodeId directory, SortedPage* page) const;

    RemoteFs::Inside& in_;
};

}  // namespace lumeofs::client
