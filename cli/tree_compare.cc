// SPDX-License-Identifier: Apache-2.0
#include "cli/tree_compare.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <set>

#include "cli/stream_sum.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kSelinuxLabel = "security.selinux";
constexpr uint32_t kUploadUmask = 022;

class TreeComparison {
public:
    TreeComparison(FileTree& originals,
                   FileTree& copies,
                   const CompareOptions& options,
                   CompareObserver& observer)
        : originals_(originals), copies_(copies), options_(options), observer_(observer) {}

    void compare(const TreePath& original_place, const TreePath& copy_place, bool is_top) {
        const std::string &original_path = original_place.path, &copy_path = copy_place.path;
        Result<TreeEntry> original = originals_.find(original_place, is_top);
        if (!original) return observer_.failed(original_path, original.status());
        const Result<TreeEntry> copy = copies_.find(copy_place, is_top);
        if (!copy) return observer_.failed(copy_path, copy.status());
        if ((original->attr.mode & S_IFMT) != (copy->attr.mode & S_IFMT)) {
            return observer_.problem(
                fmt::format("{} and {} have different file types", copy_path, original_path));
        }
        // The attributes are those of the directory, not of a link to it.
        if (is_top && S_ISDIR(original->attr.mode)) original->path = below(original_path, "");
        Pair pair{*original, *copy, {}};
        Status status = compare_contents(pair);
        if (status.is_ok()) status = compare_attributes(pair, is_top);
        if (!status.is_ok()) {
            observer_.failed(copy_path, status);
        } else if (!pair.differences.empty()) {
            observer_.problem(fmt::format("{} differs from {}: {}",
                                          copy_path,
                                          original_path,
                                          fmt::join(pair.differences, "; ")));
        }
        if (S_ISDIR(original->attr.mode)) compare_children(*original, *copy);
    }

private:
    struct Pair {
        const TreeEntry& original;
        const TreeEntry& copy;
        std::vector<std::string> differences;
    };
    using FirstNames = std::map<std::pair<uint64_t, InodeId>, std::string>;

    template <typename T>
    static Result<T> of_original(const Pair& pair, Result<T> result) {
        if (result) return result;
        return result.status().with_context("cannot read " + pair.original.path);
    }

    void compare_children(const TreeEntry& original, const TreeEntry& copy) {
        const auto here = originals_.list(original), there = copies_.list(copy);
        if (!here) return observer_.failed(original.path, here.status());
        if (!there) return observer_.failed(copy.path, there.status());
        std::set<std::string> names(here->begin(), here->end());
        names.insert(there->begin(), there->end());
        for (const std::string& name : names)
            compare(place_in(original, name), place_in(copy, name), false);
    }

    // The size and the checksum.
    Result<std::pair<uint64_t, uint64_t>> read(FileTree& tree, const TreeEntry& file) {
        StreamSum sum;
        uint64_t end = 0;
        const auto add = [&](uint64_t offset, const Buffer& data) {
            const uint64_t hole = offset - std::exchange(end, offset + data.size());
            sum.add_zeros(hole);
            sum.add(data.view());
            if (&tree == &copies_) observer_.copied(hole, data.view());
            return ok_status();
        };
        LFS_ASSIGN(const uint64_t size, tree.read(file, add));
        LFS_TRY(add(size, Buffer()));
        return std::pair(size, sum.result());
    }

    Status compare_contents(Pair& pair) {
        const uint32_t mode = pair.original.attr.mode;
        if (S_ISREG(mode)) {
            LFS_ASSIGN(const auto wanted, of_original(pair, read(originals_, pair.original)));
            LFS_ASSIGN(const auto found, read(copies_, pair.copy));
            observer_.file_done();
            if (found.first != wanted.first) {
                pair.differences.push_back(
                    fmt::format("size {}, not {}", found.first, wanted.first));
            } else if (found.second != wanted.second) {
                pair.differences.emplace_back("contents");
            }
        } else if (S_ISLNK(mode)) {
            LFS_ASSIGN(const auto wanted, of_original(pair, originals_.read_link(pair.original)));
            LFS_ASSIGN(const auto found, copies_.read_link(pair.copy));
            if (found != wanted) pair.differences.emplace_back("link target");
        } else if (pair.original.attr.rdev != pair.copy.attr.rdev) {
            pair.differences.emplace_back("device number");
        }
        return ok_status();
    }

    Status compare_attributes(Pair& pair, bool is_top) {
        const client::Attr &wanted = pair.original.attr, &found = pair.copy.attr;
        const bool is_directory = S_ISDIR(wanted.mode), is_single_file = is_top && !is_directory;
        if (options_.contents_only || (is_top && is_directory && options_.skips_top_attributes))
            return ok_status();
        const uint32_t wanted_mode = wanted.mode & 07777, found_mode = found.mode & 07777;
        const bool is_masked = is_single_file && (found_mode == (wanted_mode & 0777) ||
                                                  found_mode == (wanted_mode & ~kUploadUmask));
        if (found_mode != wanted_mode && !is_masked && !S_ISLNK(wanted.mode)) {
            pair.differences.push_back(
                fmt::format("mode {:04o}, not {:04o}", found_mode, wanted_mode));
        }
        if (found.mtime != wanted.mtime) pair.differences.emplace_back("modification time");
        if (is_single_file) return ok_status();
        if (found.uid != wanted.uid || found.gid != wanted.gid) {
            pair.differences.push_back(fmt::format(
                "owner {}:{}, not {}:{}", found.uid, found.gid, wanted.uid, wanted.gid));
        }
        if (!is_directory && first_name(original_names_, pair.original, pair.copy.path) !=
                                 first_name(copy_names_, pair.copy, pair.copy.path))
            pair.differences.emplace_back("hard links");
        return compare_xattrs(pair);
    }

    // The first `name` that was given for this inode.
    static std::string first_name(FirstNames& names,
                                  const TreeEntry& entry,
                                  const std::string& name) {
        if (entry.attr.nlink < 2) return name;
        return names.try_emplace({entry.file_system, entry.attr.ino}, name).first->second;
    }

    Status compare_xattrs(Pair& pair) {
        LFS_ASSIGN(const XattrValues wanted, of_original(pair, originals_.xattrs(pair.original)));
        LFS_ASSIGN(const XattrValues found, copies_.xattrs(pair.copy));
        XattrValues different;
        std::ranges::set_symmetric_difference(
            wanted, found, std::inserter(different, different.end()));
        different.erase(kSelinuxLabel);
        for (const auto& [name, value] : different) pair.differences.push_back("attribute " + name);
        return ok_status();
    }

    FileTree& originals_;
    FileTree& copies_;
    const CompareOptions options_;
    CompareObserver& observer_;
    FirstNames original_names_, copy_names_;
};

}  // namespace

void compare_trees(FileTree& originals,
                   const std::string& original,
                   FileTree& copies,
                   const std::string& copy,
                   const CompareOptions& options,
                   CompareObserver& observer) {
    TreeComparison(originals, copies, options, observer).compare({original}, {copy}, true);
}

}  // namespace lumeofs::cli
