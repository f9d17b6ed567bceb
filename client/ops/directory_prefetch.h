// SPDX-License-Identifier: Apache-2.0
// DirectoryPrefetch: prepares the small files of a listed directory whose files are being read.
//
// In any order, as a data loader reads: every eighth file that programs open pays for one request
// that opens 64 more. Their data is not fetched. In a snapshot, where that takes no leases, the
// first file already pays.
//
// In the order of the listing, as tar, cp and grep read: the next files are opened and read ahead.
// Each open costs one *credit*, and each correct prediction earns two, so random access soon stops
// it. Data has a credit of its own, in bytes, which only reads of those files earn: a program may
// open each file and read little or nothing.
//
// Leases keep the results coherent, so a listing here may be outdated. Only files whose attributes
// are cached are opened: no other client is writing those. single-thread: the loop.
#pragma once

#include <vector>

#include "client/base/dense_table.h"
#include "client/ops/open_files.h"
#include "client/ops/reader.h"
#include "client/ops/view_files.h"

namespace lumeofs::client {

class DirectoryPrefetch {
public:
    DirectoryPrefetch(MetadataBudget& budget,
                      KnownNames& names,
                      Inodes& inodes,
                      OpenFiles& files,
                      ViewFiles& view_files,
                      Reader& reader);

    // The result records a page of a listing and passes it on.
    Done<DirPage> listing(InodeId dir, Done<DirPage> done);
    void opened(const Caller& caller, InodeId ino);  // by a program, for reading

private:
    enum class Use : uint8_t { none, prefetched, opened };
    struct File {
        InodeId ino;
        InodeId directory;
        uint32_t position = 0;  // in its `files`
        Use use = Use::none;
        uint8_t earning_blocks = 0;  // that may still be read for credit
        bool lacked_credit = false;  // for its data, and it was not read since
    };
    struct Directory {
        InodeId ino;
        std::vector<InodeId> files = {};  // regular ones, in the order of the listing
        uint64_t version = 0;             // at the first page
        size_t expected = SIZE_MAX;       // the position after the last one opened
        size_t first_opens = 0;           // of files that were not cached, or only opened ahead
        size_t next_in_batch = 0;         // a position
    };

    static uint64_t bytes_of(const Directory& directory);
    void learn(const wire::MetaReplyT& page, uint64_t cookie);
    void add(InodeId dir, InodeId ino);
    void forget(InodeId dir);
    void evict(uint64_t bytes);
    bool is_small(InodeId ino) const;
    void opened_in_snapshot(Directory& directory, const File& file, bool is_first);
    void open_batch(Directory& directory);
    std::vector<InodeId> predict(Directory& directory, File& opened);
    void fetch(InodeId ino, uint32_t user);
    void fetch_data(const InodePtr& inode, uint32_t user);
    void note_read(Handle& handle, uint64_t bytes);

    KnownNames& names_;
    Inodes& inodes_;
    OpenFiles& files_;
    ViewFiles& view_files_;
    Reader& reader_;
    DenseTable<Directory> directories_;
    DenseTable<File> listed_;  // a file with several links belongs to the directory listed last
    size_t credit_ = 0;
    uint64_t data_credit_bytes_;
    Prng random_{0};
    MetadataBudget::Account account_;
};

}  // namespace lumeofs::client
