// SPDX-License-Identifier: Apache-2.0
#include "cli/local_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>

namespace lumeofs::cli {

Status system_error(int error) {
    const auto number = static_cast<uint16_t>(error);
    return errc_known(number) ? Status(static_cast<Errc>(number))
                              : Status(Errc::io, std::strerror(error));
}

Status system_status(ssize_t result) { return result < 0 ? system_error(errno) : ok_status(); }

OpenFile::~OpenFile() {
    if (fd >= 0) close(fd);
}

Status OpenFile::flush() const { return system_status(close(dup(fd))); }

StagedFile::~StagedFile() {
    if (is_named_) unlink(name_.c_str());
}

Status StagedFile::create_beside(const std::string& path, mode_t mode) {
    name_ = temporary_beside(path);
    const std::string directory = name_.substr(0, name_.rfind('/') + 1) + ".";
    if (access("/proc/self/fd", X_OK) == 0)
        fd = open(directory.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, mode);
    if (fd >= 0) return ok_status();
    fd = open(name_.c_str(), O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, mode);
    is_named_ = fd >= 0;
    return system_status(fd);
}

Status StagedFile::link_as(const std::string& path) const {
    const std::string own = fmt::format("/proc/self/fd/{}", fd);
    return system_status(linkat(AT_FDCWD, own.c_str(), AT_FDCWD, path.c_str(), AT_SYMLINK_FOLLOW));
}

Status StagedFile::publish(const std::string& path) {
    LFS_TRY(flush());
    if (!is_named_) LFS_TRY(link_as(name_));
    is_named_ = std::rename(name_.c_str(), path.c_str()) != 0;
    return is_named_ ? system_error(errno) : ok_status();
}

Status StagedFile::publish_new(const std::string& path) {
    LFS_TRY(flush());
    if (!is_named_) return link_as(path);
    is_named_ = renameat2(AT_FDCWD, name_.c_str(), AT_FDCWD, path.c_str(), RENAME_NOREPLACE) != 0;
    return is_named_ ? system_error(errno) : ok_status();
}

Result<uint64_t> read_descriptor(int fd, bool is_sparse, const DataSink& sink, off_t offset) {
    for (off_t hole = 0;;) {
        if (is_sparse && offset >= hole) {
            const off_t next = lseek(fd, offset, SEEK_DATA);
            if (next < 0 && errno == ENXIO)
                return static_cast<uint64_t>(std::max(offset, lseek(fd, 0, SEEK_END)));
            offset = std::max(offset, next);
            hole = lseek(fd, offset, SEEK_HOLE);
        }
        const size_t wanted = hole > offset
                                  ? std::min(kTransferPiece, static_cast<size_t>(hole - offset))
                                  : kTransferPiece;
        Buffer piece = Buffer::allocate(wanted);
        const ssize_t count = pread(fd, piece.mutable_data(), wanted, offset);
        LFS_TRY(system_status(count));
        if (count == 0) return static_cast<uint64_t>(offset);
        LFS_TRY(sink(static_cast<uint64_t>(offset), piece.slice(0, static_cast<size_t>(count))));
        offset += count;
    }
}

Status write_fully(int fd, View bytes) {
    while (!bytes.empty()) {
        const ssize_t count = write(fd, bytes.data(), bytes.size());
        LFS_TRY(system_status(count));
        bytes = bytes.subspan(static_cast<size_t>(count));
    }
    return ok_status();
}

Result<off_t> write_sparse(int fd, const DataSource& source) {
    const DataSink sink = [fd](uint64_t offset, const Buffer& data) {
        LFS_TRY(system_status(lseek(fd, static_cast<off_t>(offset), SEEK_SET)));
        return write_fully(fd, data.view());
    };
    LFS_ASSIGN(const uint64_t size, source(sink));
    LFS_TRY(system_status(ftruncate(fd, static_cast<off_t>(size))));
    return static_cast<off_t>(size);
}

}  // namespace lumeofs::cli
