// SPDX-License-Identifier: Apache-2.0
// FileCopy: single files go from one site to the other as a program would copy them, with their
// holes, owners, times and xattrs. Blocking; single-thread: main.
#pragma once

#include "mirror/line.h"

namespace lumeofs::mirror {

class FileCopy {
public:
    FileCopy(Line& line, Site& source, Site& target)
        : line_(line), source_(source), target_(target) {}

    // Errc::exist: the name is taken. A regular file gets its name when it is whole.
    Result<InodeId> make(const client::Attr& from,
                         InodeId dir,
                         const std::string& name,
                         const std::function<Status()>& before_naming = {});
    // `to` keeps its number and its names. Errc::conflict: it has changed since the common cut.
    Status overwrite(const client::Attr& from, InodeId to);
    Status copy_attributes(const client::Attr& from, InodeId to);
    Result<bool> has_same_xattrs(InodeId from, InodeId to);

private:
    Result<DataRange> next_data(Site& site, client::HandleId file, uint64_t at, uint64_t size);
    Status set_size(const client::Opened& file, uint64_t size);
    Status replace(InodeId scratch, InodeId to, uint64_t pair);
    Status copy_data(const client::Attr& from, const client::Opened& to);
    Result<std::set<std::string>> xattr_names(Site& site, InodeId ino);

    Line& line_;
    Site &source_, &target_;
};

}  // namespace lumeofs::mirror
