// SPDX-License-Identifier: Apache-2.0
// Home: the space of one disk where blocks live, as large files DIR/home/NNNNNN that grow in steps.
// Space is allocated in units of 16 KiB; a block is addressed by its *home block*
// = unit * 4 + block inside the unit, counted over all files.
//
// A unit is free, used, or in limbo: freed, but an index on disk or an undecided write may still
// name it, so nobody may overwrite it before release_limbo(). *Written* units have been written
// and synced once: a sync after a direct write into them needs no commit of the host's
// journal, which makes it much cheaper. Durability does not depend on that. The
// index stores which units are used and written, in pages of kUnitsPerAllocPage units.
//
// A unit may have several owners: a clone shares it with its origin. It is not written to then, nor
// until limbo is released after the last but one has let go: an index on disk may still name it for
// that one. The pages of the index count the owners.
//
// A *word* is 64 aligned units. Free words can be returned to the host as holes (home_holes.cc).
// Their units do not exist until growth has allocated and synced them again. Holes are not
// recorded: after recovery, every free word of a sparse file becomes one.
// single-thread: the chunkd loop.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "chunkd/store/files/geometry.h"
#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/env/queued_files.h"

namespace lumeofs::store {

struct HomeOptions {
    std::string dir;  // the disk's own; files go to dir/home
    uint64_t file_size = 0;
    uint64_t step = 0;
    uint64_t fill_ahead = 0;
    std::function<uint64_t()> room;  // bytes of the file system that growing may take now
};

// Home is large on purpose: growth, allocation and sharing all update the same bitmaps.
class Home {
public:
    Home(FileSystem& fs, HomeOptions options);
    Status open();
    // Once recovery knows which units are used. Fills holes that others made, if there is space.
    Status settle_holes();
    std::string holes_marker() const { return options_.dir + "/holes"; }  // exists if we made some

    // `count` free units, in as few runs as it can, near behind unit `hint` if that is not kNoUnit.
    // `direct`: for direct writes that a client waits for. They want written units; if few are
    // needed and none are left, some more are made now, because one sync of the file for many
    // small direct writes is far cheaper than one for each (the conversion of an unwritten
    // extent waits for the journal of the host's file system). Large ones rather pay that than
    // write twice. nospc: not even by growing; nothing was taken then. io: growing failed.
    Result<std::vector<uint32_t>> allocate(uint32_t count, uint32_t hint, bool direct);
    // So many units are free now, and nobody will miss as many more in limbo.
    Result<bool> can_spare(uint32_t count);
    // True if files were missing or short where the index has units in use: they are there again,
    // with zeros, and what was in them does not verify.
    bool lost_space() const { return lost_space_; }
    void forget_used();             // everything is free; the owner says anew what is used
    void give_back(uint32_t unit);  // allocated by a write that was refused: free at once
    struct Freed {
        uint32_t unit = 0;
        ChunkId chunk;
        WriteName by;  // 0: no undecided write names it
    };
    // One owner lets go of it.
    void free_to_limbo(uint32_t unit, ChunkId chunk = {}, const WriteName& by = {});
    // Units of which `keep` says true stay in limbo.
    void release_limbo(const std::function<bool(const Freed&)>& keep);

    // A unit is garbage when all its owners are deleted chunks. One owner becomes such a chunk, or
    // stops being one; the latter must precede its free_to_limbo().
    void mark_deleted(uint32_t unit);
    void unmark_deleted(uint32_t unit);
    void mark_unshared_deleted(uint32_t count) { garbage_units_ += count; }
    void forget_deleted();  // no deleted chunk is left
    uint64_t garbage_units() const { return std::min(garbage_units_, used_units()); }
    uint64_t new_limbo_units() const { return limbo_.size() - limbo_kept_; }
    uint64_t reclaimable_units() const {
        return garbage_units() + new_limbo_units() + uint64_t{returning_.count} * 64;
    }

    // Withdraws free words of at most `bytes`. The caller punches them and calls finish_return().
    std::optional<FileRange> begin_return(uint64_t bytes);
    void finish_return(bool may_be_hole);
    uint64_t returnable_bytes() const;

    bool any_shared() const { return !shared_.empty(); }
    uint32_t live_owners(uint32_t unit) const;  // of a unit that a live chunk has
    bool is_shared(uint32_t unit) const;
    bool can_share(uint32_t unit) const { return other_owners(unit) < UINT8_MAX; }
    void share(uint32_t unit);

    // Recovery: one owner more, or less, at once. A unit behind the end of a file that was cut
    // short is made again.
    Status add_owner(uint32_t unit);
    void drop_owner(uint32_t unit);
    bool used(uint32_t unit) const;

    Status write(uint64_t home_block, const Buffer& data);  // aligned, inside one file
    Status read(uint64_t home_block, MutableView into);
    FileRange range(uint64_t home_block) const;  // of one block; no file if it does not exist
    // The number of blocks from home_block on that lie in one file.
    uint64_t contiguous(uint64_t home_block) const;
    // Before a log batch that names direct writes: syncs the files that have any.
    void note_direct(uint64_t home_block);
    Status sync_direct();
    Status sync_all();  // every file written to since its last sync, maybe by an earlier process

    // Growth outside the loop: the caller preallocates, and then calls finish_growth().
    struct Growth {
        size_t file = 0;
        uint32_t units = 0;  // of the file afterwards; 0 if holes are filled
        Allocation allocation;
        uint64_t returns = 0;  // before it was planned
    };
    // Nothing if a write of `bytes` leaves enough, or the disk is nearly full.
    // The last steps before the disk is full are planned only if `is_needed`.
    std::optional<Growth> plan_growth(uint64_t bytes, bool is_needed) const;
    Status finish_growth(const Growth& growth);
    uint64_t bytes_to_fill() const;  // of free space that fill_step() wants

    // One piece of writing free unwritten space ahead; false if there is nothing to do.
    Result<bool> fill_step();

    // State for the index. A page covers units [page * kUnitsPerAllocPage, ...): used, written.
    uint32_t alloc_pages() const;
    uint64_t bytes_of_pages(bool only_dirty) const;
    bool take_page_dirty(uint32_t page);
    Bytes encode_page(uint32_t page) const;  // units in limbo count as free
    Status decode_page(uint32_t page, View bytes);

    uint64_t most_bytes() const { return files_max_ * options_.file_size; }
    uint64_t free_units() const { return total_units_ - used_units_; }
    bool has_limbo() const { return !limbo_.empty(); }
    uint64_t used_units() const { return used_units_ - limbo_.size(); }
    uint64_t grown_bytes() const {
        return total_units_ * kUnitBytes + returning_.count * kWordBytes;
    }
    uint64_t syncs() const { return syncs_; }

private:
    static constexpr uint64_t kWordBytes = uint64_t{64} * kUnitBytes;
    struct Words {  // inside one file
        uint32_t first = 0, count = 0;
    };
    struct FileState {
        std::unique_ptr<File> file;
        uint32_t units = 0;               // grown so far
        uint32_t lost_from = UINT32_MAX;  // units from here on count as never written
        bool has_direct = false;
        uint32_t holes = 0;                    // words
        std::vector<uint32_t> became_written;  // whole units written since the last sync
    };

    std::string path_of(size_t index) const;
    Status add_file();
    uint32_t find_free_run(uint32_t from, uint32_t count) const;
    bool restore_word(size_t word, uint64_t used, uint64_t written);
    Result<std::unique_ptr<File>> open_file(size_t index);
    Status settle_holes(size_t index, bool has_punched);
    FileRange range_of(Words words) const;
    void set_holes(Words words, bool hole);
    std::optional<Growth> plan_refill(uint64_t room) const;
    Status refill(const Growth& growth);
    Status bring_back(uint32_t unit);
    Result<bool> grow(uint32_t units_wanted);
    Result<uint32_t> fill_piece();
    Status grow_file(size_t index, uint32_t units);
    void set_used(uint32_t unit, bool used);
    void set_written(uint32_t unit);
    bool written(uint32_t unit) const;
    bool exists(uint32_t unit) const;
    uint8_t other_owners(uint32_t unit) const;
    bool drop_other_owner(uint32_t unit);  // false: there is none
    void resize_maps();
    Status sync_file(size_t index);
    void collect(std::vector<uint32_t>& out, uint32_t count, uint32_t from, bool written_only);

    FileSystem& fs_;
    const HomeOptions options_;
    const uint32_t units_per_file_;
    const size_t files_max_;  // units have 32 bits
    std::vector<FileState> files_;
    std::vector<uint64_t> used_;  // bit per unit, over whole files
    std::vector<uint64_t> written_;
    std::vector<uint64_t> in_limbo_;
    std::vector<Freed> limbo_;
    size_t limbo_kept_ = 0;  // by the last release_limbo()
    uint64_t garbage_units_ = 0;
    std::vector<bool> holes_;  // by word
    Words returning_;
    uint64_t returns_ = 0;
    uint32_t return_cursor_ = 0;  // the search goes down from this word
    // Only of those pages that have shared units.
    struct SharedPage {
        std::vector<uint8_t> others = std::vector<uint8_t>(kUnitsPerAllocPage);  // owners less one
        std::vector<bool> left = std::vector<bool>(kUnitsPerAllocPage);          // is in left_
        uint32_t count = 0;            // of other owners, with those in left_
        std::vector<uint8_t> deleted;  // owners of shared units, modulo 256; empty if none
    };
    std::map<uint32_t, SharedPage> shared_;
    std::vector<Freed> left_;  // the limbo of owners that were not the last
    std::set<uint32_t> dirty_pages_;
    bool lost_space_ = false;
    uint64_t total_units_ = 0;
    uint64_t used_units_ = 0;  // limbo included
    uint64_t free_written_ = 0;
    uint64_t occupied_words_ = 0;  // of used_: the others are free runs of 64 units
    std::set<size_t> dirty_files_;
    uint32_t cursor_ = 0;        // where the next direct write without a hint looks first
    uint32_t image_cursor_ = 0;  // and the next image or copy
    uint32_t run_cursor_ = 0;    // and the next large write
    Buffer zeros_;
    uint32_t fill_cursor_ = 0;
    // Bytes that fill_step() may still write. Only small direct writes earn more: a stream of large
    // ones would have all its space written twice.
    uint64_t fill_credit_ = options_.fill_ahead;
    uint64_t syncs_ = 0;
};

}  // namespace lumeofs::store
