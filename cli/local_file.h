// SPDX-License-Identifier: Apache-2.0
// Open files of this host, and the passage of their data with its holes. Blocking; thread-safe.
#pragma once

#include <sys/types.h>

#include "cli/file_tree.h"

namespace lumeofs::cli {

Status system_error(int error);
Status system_status(ssize_t result);  // of a system call

struct OpenFile {
    explicit OpenFile(int opened = -1) : fd(opened) {}
    OpenFile(const OpenFile&) = delete;
    OpenFile& operator=(const OpenFile&) = delete;
    ~OpenFile();

    // Network file systems report write errors at any close.
    Status flush() const;

    int fd;
};

// A file that is discarded unless it is published. Where the file system allows, it has no name
// until then, so that a killed program leaves nothing behind.
class StagedFile : public OpenFile {
public:
    ~StagedFile();

    Status create_beside(const std::string& path, mode_t mode = 0600);
    Status publish(const std::string& path);
    Status publish_new(const std::string& path);  // replaces nothing

private:
    Status link_as(const std::string& path) const;

    std::string name_;
    bool is_named_ = false;
};

// Passes the data from `offset` on, and returns the size.
Result<uint64_t> read_descriptor(int fd, bool is_sparse, const DataSink& sink, off_t offset = 0);
Status write_fully(int fd, View bytes);
// Into a file that has nothing where the source has holes. Returns the size.
Result<off_t> write_sparse(int fd, const DataSource& source);

}  // namespace lumeofs::cli
