// SPDX-License-Identifier: Apache-2.0
// DirectoryPrefetch: when a program reads the files of a directory that it has listed, as tar, cp
// and grep do, the next small files are opened and read ahead in parallel.
//
// These are ordinary opens, so leases keep the data coherent. Only files whose attributes are
// cached are opened: no other client is writing those. Each prefetch costs one *credit*, and each
// correct prediction earns two, so random access soon stops it. single-thread: the loop.
#pragma once

#include <string>
#include <unordered_map>
#include <vector>

#include "client/ops/open_files.h"
#include "client/ops/reader.h"

namespace lumeofs::client {

class DirectoryPrefetch {
public:
    DirectoryPrefetch(KnownNames& names, Inodes& inodes, OpenFiles& files, Reader& reader)
        : names_(names), inodes_(inodes), files_(files), reader_(reader) {}

    // The result records a page of a listing and passes it on.
    Done<DirPage> listing(InodeId dir, Done<DirPage> done);
    void opened(InodeId ino);  // by a program, for reading

private:
    enum class Use : uint8_t { none, prefetched, opened };
    struct Listed {
        InodeId ino;
        Location place;
        Use use = Use::none;
    };

    void fetch(InodeId ino);

    KnownNames& names_;
    Inodes& inodes_;
    OpenFiles& files_;
    Reader& reader_;
    std::vector<Listed> listed_;  // regular files, in the order of their listings
    std::unordered_map<InodeId, size_t> positions_;  // in listed_
    size_t expected_ = SIZE_MAX;                     // the position after the last one opened
    size_t credit_ = 0;
};

}  // namespace lumeofs::client
