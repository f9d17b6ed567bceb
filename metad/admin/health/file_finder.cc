// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/file_finder.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "metad/chunks/configs/families.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kChunksSought = 30;
constexpr uint32_t kPiecesPerPage = 500;
constexpr Nanos kRestAfterPage = 3 * kMillisecond;

}  // namespace

std::string version_name(StateMachine& state, const FileVersion& file, Paths& paths) {
    if (file.snapshot == 0) {
        if (state.inode(file.ino)) return paths.called(file.ino);
        const auto place = state.last_place_of(file.ino);
        return place ? fmt::format(
                           "{} in {} (in the trash)", place->name, paths.called(place->parent))
                     : "";
    }
    const auto next = state.snapshots(file.snapshot - 1, 1);
    if (next.empty() || next[0].id != file.snapshot) return "";
    return fmt::format("{}/.snap/{}/{}",
                       next[0].root == kRootInode ? "" : paths.called(next[0].root),
                       next[0].name,
                       state.path_in(next[0], file.ino).value_or("inode " + file.ino.to_string()));
}

// A copy-on-write that has not finished reads its origin.
void FileFinder::add_with_successors(const ChunkRow& row, std::set<ChunkId>* chunks) {
    chunks->insert(row.id);
    std::vector<ChunkRow> others = leader_.state.relatives(row, kNearRelatives);
    if (auto live = leader_.state.chunk_at(row.last_owner, row.index))
        others.push_back(std::move(*live));
    for (const ChunkRow& other : others) {
        if (other.origin == row.id) chunks->insert(other.id);
    }
}

std::vector<std::string> FileFinder::names(const std::set<ChunkId>& chunks, Paths& paths) {
    StateMachine& state = leader_.state;
    std::set<FileVersion> files;
    std::set<ChunkId> sought;
    size_t looked_up = 0;
    for (const ChunkId id : chunks) {
        if (++looked_up > kChunksSought) break;
        const auto row = state.any_chunk(id);
        if (!row) continue;
        if (row->owner) files.insert({0, row->owner});
        const bool may_be_shared = row->references > 1 || state.snapshot_count() > 0;
        if (!row->owner || (scope_ == all_users && may_be_shared))
            add_with_successors(*row, &sought);
    }
    const Nanos now = leader_.loop.now();
    if (!sought.empty() && walk_.stage == PieceWalk::ended && now >= rests_until_) {
        running_ = {sought, {}};
        walk_ = {};
        began_ = now;
        walk_on();
    }
    if (std::ranges::includes(sought, last_.chunks))
        files.insert(last_.files.begin(), last_.files.end());
    std::vector<std::string> found;
    for (auto file = files.begin(); file != files.end() && found.size() < kNamed; ++file) {
        if (std::string name = version_name(state, *file, paths); !name.empty())
            found.push_back(std::move(name));
    }
    if (found.empty() && !sought.empty()) found.push_back(paths.called({}));
    return found;
}

// Two pages, so that one task covers the live and the old pieces of a small volume.
void FileFinder::walk_on() {
    std::set<FileVersion>& files = running_.files;
    for (int page = 0; page < 2 && walk_.stage != PieceWalk::ended; ++page) {
        PieceWalk walk = walk_;
        std::vector<FileVersion> found;
        const auto read = [&] {
            found = leader_.state.files_with(running_.chunks, &walk, kPiecesPerPage);
        };
        if (!leader_.state.try_read(read, lifetime_.guard([this] { walk_on(); }))) return;
        walk_ = walk;
        for (const FileVersion& file : found) {
            files.insert(file);
            if (files.size() > kNamed) files.erase(std::prev(files.end()));
        }
    }
    if (walk_.stage != PieceWalk::ended) return next_.start(kRestAfterPage, [this] { walk_on(); });
    last_ = std::exchange(running_, {});
    const Nanos now = leader_.loop.now();
    rests_until_ = now + 20 * (now - began_);
}

}  // namespace lumeofs::metad
