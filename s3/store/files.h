// SPDX-License-Identifier: Apache-2.0
// Open files and directory scans on a connection.
// Blocking; thread-compatible.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "client/remote/entries.h"
#include "s3/store/read_share.h"
#include "s3/store/session.h"

namespace lumeofs::s3::store {

using client::EntryChange;
using client::FoundEntry;
using client::InodeVersion;

// For operations that start over because another client was faster.
inline constexpr int kAttemptsMax = 32;
inline bool is_gone(Errc code) { return code == Errc::noent || code == Errc::stale; }
inline bool lost_race(Errc code) { return is_gone(code) || code == Errc::again; }

template <typename Attempt>
auto with_retries(const Attempt& attempt) -> decltype(attempt()) {
    for (int count = 0; count < kAttemptsMax; ++count) {
        auto result = attempt();
        if (!lost_race(result.code())) return result;
    }
    return Status(Errc::again, "Other clients keep changing the object or its directory.");
}

inline client::RemoteEntries entries(const Connection& fs) { return client::RemoteEntries(*fs); }

// Stops at the first error of `visit`.
Status for_each_entry(const Connection& fs,
                      client::SortedRange range,
                      const std::function<Status(const FoundEntry&)>& visit);

class OpenFile {
public:
    OpenFile(Connection fs, client::Opened file) : fs_(std::move(fs)), file_(std::move(file)) {}
    ~OpenFile() { fs_->close(file_.handle); }
    OpenFile(const OpenFile&) = delete;
    OpenFile& operator=(const OpenFile&) = delete;

    static Result<std::unique_ptr<OpenFile>> adopt(const Connection& fs,
                                                   const Result<client::Opened>& opened);
    // Errc::acces unless the caller may read it.
    static Result<std::unique_ptr<OpenFile>> to_read(const Connection& fs, const FoundEntry& entry);

    InodeId ino() const { return file_.attr.ino; }
    Result<client::ReadData> read(uint64_t offset, uint64_t length) const {
        return fs_->read(file_.handle, offset, length);
    }
    Status write(uint64_t offset, Buffer data) const {
        return fs_->write(file_.handle, offset, std::move(data));
    }
    Status copy_from(const OpenFile& source, client::DataRange range, uint64_t offset) const;
    const Connection& connection() const { return fs_; }
    Status sync() const { return entries(fs_).sync(file_.handle); }
    Status finish_writing() const { return entries(fs_).finish_writing(file_.handle); }
    Result<client::Attr> attributes() const { return entries(fs_).attributes(file_); }

private:
    const Connection fs_;
    const client::Opened file_;
    std::optional<ReadShare> read_share_;
};

// A request's body on its way into `range` of a file. It holds at most 1 MiB.
// Without a file, it keeps a body of up to kInlineMax bytes.
class Body {
public:
    Body(std::unique_ptr<OpenFile> file, client::DataRange range);
    Body(Body&&) = default;
    ~Body();

    void allow_early_end() { may_end_early_ = true; }
    Status append(View data);
    // Makes the data durable, and returns the change that names it as a whole file.
    Result<EntryChange> finish();
    const OpenFile* file() const { return file_.get(); }

    std::function<void(const Buffer&)> on_piece;  // if set, sees each write to the file

private:
    std::unique_ptr<OpenFile> file_;
    bool may_end_early_ = false;
    uint64_t offset_;  // of piece_
    uint64_t end_;
    Buffer piece_;
    size_t filled_ = 0;
    uint64_t unsynced_ = 0;
    Status failure_;
};

}  // namespace lumeofs::s3::store
