// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/small_files.h"

#include <sys/stat.h>

#include "common/base/inode_flags.h"
#include "metad/admin/routes/tree_scan.h"
#include "metad/jobs/base/tree_view.h"

namespace lumeofs::metad {
namespace {

constexpr int kSmallFilePagesPerStep = 8;

class SmallFileCount {
public:
    SmallFileCount(Leader& leader, UserScope scope, InodeId top)
        : state_(leader.state), scope_(std::move(scope)), limit_(leader.settings.coded_min_bytes) {
        if (const auto attr = state_.inode(top)) add(*attr, true, &total_);
    }

    std::optional<bool> step(const Task& retry) {
        for (int pages = 0; pages < kSmallFilePagesPerStep && !total_.directories.empty();
             ++pages) {
            if (!list_page(retry)) return std::nullopt;
        }
        return !total_.directories.empty();
    }

    Json json() const {
        return {{"files", total_.files},
                {"bytes", total_.bytes},
                {"below_bytes", limit_},
                {"examined_files", total_.examined},
                {"complete", total_.directories.empty()}};
    }

private:
    struct Directory {
        InodeId ino;
        bool is_coded = false;
        uint64_t cookie = 0;
    };
    struct Tally {
        uint64_t files = 0, bytes = 0, examined = 0;
        std::vector<Directory> directories;  // that are left
    };

    // The contents of an inline file are part of the metadata.
    void add(const wire::AttrT& attr, bool inherits_coded, Tally* tally) {
        const InodeId ino{attr.ino};
        const bool has_rule = (attr.flags & InodeFlags::kRule) != 0;
        const bool is_coded = has_rule ? state_.policy_of(ino).is_coded() : inherits_coded;
        if (S_ISDIR(attr.mode)) return tally->directories.push_back({ino, is_coded});
        ++tally->examined;
        if (!is_coded || !S_ISREG(attr.mode) || attr.is_inline || attr.size >= limit_) return;
        ++tally->files;
        tally->bytes += attr.size;
    }

    bool list_page(const Task& retry) {
        const Directory dir = total_.directories.back();
        Tally page;
        const auto read = [&] {
            if (!scope_.may(state_, dir.ino, kMayRead | kMayExecute)) return;
            const TreeView tree(state_, wire::kLiveView);
            const wire::MetaReplyT listed = tree.page(dir.ino, dir.cookie);
            if (!listed.at_end && !listed.entries.empty())
                page.directories = {{dir.ino, dir.is_coded, listed.entries.back()->cookie}};
            for (const auto& entry : listed.entries) {
                // As in dirstat, a file with several names counts in one directory.
                const InodeId ino{entry->ino};
                const auto attr = state_.inode(ino);
                if (attr && (S_ISDIR(attr->mode) || state_.directory_of(ino) == dir.ino))
                    add(*attr, dir.is_coded, &page);
            }
        };
        if (!state_.try_read(read, retry)) return false;
        total_.directories.pop_back();
        std::ranges::copy(page.directories, std::back_inserter(total_.directories));
        total_.files += page.files;
        total_.bytes += page.bytes;
        total_.examined += page.examined;
        return true;
    }

    StateMachine& state_;
    const UserScope scope_;
    const uint64_t limit_;
    Tally total_;
};

}  // namespace

void count_small_files(Leader& leader,
                       const UserScope& scope,
                       InodeId top,
                       const std::function<void(Json)>& done) {
    const auto count = std::make_shared<SmallFileCount>(leader, scope, top);
    scan_in_steps(
        leader,
        [count](const Task& retry) { return count->step(retry); },
        [count, done] { done(count->json()); });
}

}  // namespace lumeofs::metad
