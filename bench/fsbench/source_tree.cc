// SPDX-License-Identifier: Apache-2.0
#include "bench/fsbench/source_tree.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "bench/fsbench/host.h"

namespace lumeofs::fsbench {
namespace {

namespace fs = std::filesystem;

constexpr uintmax_t kSourceBytesMax = 65536;
constexpr const char* kPackScript = R"(set -e
    cd "$1"
    tar cf "$2.tmp" .
    git init -q
    git add -A
    git -c user.name=fsbench -c user.email=fsbench -c gc.auto=0 commit -q --no-gpg-sign -m tree
    git gc -q
    mv "$2.tmp" "$2")";

void make_parents(const fs::path& path) {
    std::error_code error;
    fs::create_directories(path.parent_path(), error);
    if (error) fail(path.parent_path().string() + ": " + error.message());
}

// Copies up to `count` small files in the order of their paths. Returns how many it copied.
size_t copy_sources(const std::string& from, const std::string& tree, size_t count) {
    std::vector<std::string> paths;
    std::error_code error;
    const auto how = fs::directory_options::skip_permission_denied;
    for (fs::recursive_directory_iterator entry(from, how, error), end; entry != end;
         entry.increment(error)) {
        if (entry->is_symlink(error) || !entry->is_regular_file(error)) continue;
        const uintmax_t size = entry->file_size(error);
        if (size > 0 && size <= kSourceBytesMax) paths.push_back(entry->path());
    }
    std::ranges::sort(paths);
    paths.resize(std::min(paths.size(), count));
    for (const std::string& path : paths) {
        make_parents(tree + path);
        if (!fs::copy_file(path, tree + path, error)) fail(path + ": " + error.message());
    }
    return paths.size();
}

void generate_source(const std::string& tree, size_t number) {
    const std::string path = numbered(tree + "/generated/d", number / 50) + numbered("/f", number);
    make_parents(path);
    const int descriptor = open_or_fail(path, O_CREAT | O_WRONLY);
    const std::string contents = random_bytes(512 + number * 7919 % 16384, number);
    if (!write_all(descriptor, contents) || close(descriptor) != 0) fail("cannot write " + path);
}

}  // namespace

SourceTree cached_source_tree(const Options& options) {
    const size_t wanted = options.tree_files;
    const std::string tree = options.scratch + "/fsbench-tree-" + std::to_string(wanted);
    const std::string archive = tree + ".tar";
    if (access(archive.c_str(), R_OK) == 0 && access(tree.c_str(), R_OK) == 0)
        return {archive, tree};
    remove_tree(archive);
    remove_tree(tree);
    size_t count = copy_sources("/usr/include", tree, wanted / 2);
    count += copy_sources("/usr/share/doc", tree, wanted - count);
    for (; count < wanted; ++count) generate_source(tree, count);
    if (run_script(kPackScript, {tree, archive}) != 0)
        fail("cannot pack " + tree + " with tar and git");
    return {archive, tree};
}

}  // namespace lumeofs::fsbench
