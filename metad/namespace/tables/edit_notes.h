// SPDX-License-Identifier: Apache-2.0
// EditNotes: the changes that the running operation has made to names and inodes. The tables write
// them, so that no operation can forget one; changes.h turns them into records of the change log.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/ids.h"

namespace lumeofs::metad {

struct NameEdit {
    struct Target {
        InodeId ino = {};  // 0: the name does not exist
        uint32_t type = 0;
    };
    InodeId parent;
    std::string name;
    Target before, after;
};

struct InodeEdit {
    enum Kind : uint8_t {
        first_name,  // it had none before
        data,
        attributes,
        mtime,  // which also follows the data, and a directory's entries
        closed,
    };
    InodeId ino;
    Kind kind;
};

struct EditNotes {
    bool is_on = false;       // only during a mutation, and only while the log is on
    uint64_t work_bytes = 0;  // of records and resolved names, by this command
    std::vector<NameEdit> names;
    std::vector<InodeEdit> inodes;
    std::vector<uint64_t> trashed;  // entries of the trash

    void note(InodeId ino, InodeEdit::Kind kind) {
        if (is_on) inodes.push_back({ino, kind});
    }
};

}  // namespace lumeofs::metad
