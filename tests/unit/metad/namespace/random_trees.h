// SPDX-License-Identifier: Apache-2.0
// Random changes of a small tree: names, links, data, xattrs, the trash, snapshots anywhere.
#pragma once

#include <map>

#include "common/base/inode_flags.h"
#include "common/base/prng.h"
#include "common/wire/footprint.h"
#include "tests/unit/metad/namespace/trees.h"

namespace lumeofs::metad {

class RandomTrees : public Trees {
public:
    explicit RandomTrees(uint64_t seed) : prng_(seed) {
        if (seed % 2 == 1) set(kRoot, kTrashName, "20m");
    }

protected:
    struct Taken {
        uint64_t root;
        std::string name, text;
    };
    template <typename T>
    const T& any(const std::vector<T>& list) {
        return list[prng_.below(list.size())];
    }
    std::string any_name() { return std::string(1, static_cast<char>('a' + prng_.below(4))); }
    // On a random way down from the root.
    uint64_t any_inode(bool directory) {
        uint64_t ino = kRoot;
        for (int tries = 0; tries < 8 && prng_.below(directory ? 5 : 50) != 0; ++tries) {
            const wire::MetaReplyT child = lookup(ino, any_name());
            if (child.attr && (!directory || S_ISDIR(child.attr->mode))) ino = child.attr->ino;
        }
        return ino;
    }

    void drop_one() {
        const auto one = std::next(taken_.begin(), static_cast<long>(prng_.below(taken_.size())));
        REQUIRE(drop(one->second.root, one->second.name).errc == 0);
        taken_.erase(one);
    }

    void change_file(uint64_t ino) {
        const uint64_t size = prng_.below(4) * prng_.below(8) * kChunkSize / 2;
        switch (prng_.below(7)) {
            case 0: write_inline(ino, prng_.below(4), any_name()); break;
            case 1: truncate(ino, size); break;
            case 2: set(ino, "user." + any_name(), any_name()); break;
            case 3: unset(ino, "user." + any_name()); break;
            case 4: {
                wire::TouchT read;
                read.inodes.emplace_back(ino, attr(ino).atime, FileTime::of(clock).bits());
                mutate(read);
                break;
            }
            default:
                const auto first = static_cast<uint32_t>(prng_.below(3));
                const auto count = static_cast<uint32_t>(1 + prng_.below(9));
                if (allocate(ino, first, count).errc == 0)
                    commit(ino, (first + count) * kChunkSize, true, true);
        }
    }

    void change() {
        const uint64_t dir = any_inode(true), kind = prng_.below(100);
        if (kind < 22) {
            make(dir, any_name(), prng_.below(2) == 0 ? S_IFDIR | 0755 : S_IFREG | 0644);
        } else if (kind < 45) {
            change_file(any_inode(false));
        } else if (kind < 57) {
            unlink(dir, any_name(), prng_.below(2) == 0);
        } else if (kind < 77) {
            const uint32_t flags = prng_.below(6) == 0 ? wire::kRenameExchange : 0;
            rename(dir, any_name(), any_inode(true), any_name(), flags);
        } else if (kind < 85) {
            link(any_inode(false), dir, any_name());
        } else if (kind < 88) {
            if (const std::vector<TrashRow> entries = trash(); !entries.empty())
                restore(any(entries));
        } else if (kind < 95 && taken_.size() < 12) {
            const std::string name = std::to_string(clock), text = shown(wire::kLiveView, dir);
            taken_[take(dir, name).changes] = {dir, name, text};
        } else if (!taken_.empty()) {
            drop_one();
        }
    }

    Prng prng_;
    std::map<uint64_t, Taken> taken_;
};

}  // namespace lumeofs::metad
