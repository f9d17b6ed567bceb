// SPDX-License-Identifier: Apache-2.0
// TreeWalk: turns one pass over a tree into the steps of its job.
//
// It reads directories depth first, a page at a time, so its memory does not grow with their size.
// A directory's own step follows the outcomes of all its entries. The walk omits what is done
// already, so a new leader simply begins again at the top.
// single-thread: the metad loop.
#pragma once

#include <deque>
#include <functional>
#include <map>

#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

class TreeWalk {
public:
    // `find_links` changes nothing. It precedes a resumed `copy`, which must know the copies of all
    // files with several names.
    enum class Pass : uint8_t { remove, chown, find_links, copy };
    struct Entry {
        std::string name;
        InodeId ino;
        InodeId copy = {};  // that an earlier leader made
        bool is_directory = false;
        bool has_links = false;
        bool is_done = false;
    };
    struct Page {
        Errc error = Errc::ok;  // stale: the directory has left the tree
        std::vector<Entry> entries;
        uint64_t cookie = 0;
        bool at_end = true;
    };
    // A mount may have changes of the inode that it has not committed.
    using IsBuffered = std::function<bool(InodeId)>;

    TreeWalk(StateMachine& state, const wire::TreeJobT& job, Pass pass, IsBuffered is_buffered);

    // The live directory of the next page; 0: none until more steps are applied.
    InodeId next_directory() const;
    Page read_page() const;  // only reads, as StateMachine::try_read() requires
    Status add_page(const Page& page);

    size_t steps_ready() const { return ready_.size(); }
    // The next call must be applied(). An error of the whole reply keeps all steps for later.
    wire::TreeBatchT take_batch(size_t steps_max);
    Status applied(const wire::MetaReplyT& reply);

    uint64_t skipped = 0;
    std::vector<std::string> skipped_paths;  // the first ones, each with its reason

private:
    struct Directory {
        uint64_t parent = 0;  // a key of directories_; 0: this is the top
        std::string name = {};
        InodeId live = {};
        InodeId source = {};
        bool is_new = false;   // this walk has made it
        bool is_done = false;  // it has the new owner
        uint64_t cookie = 0;
        size_t pending = 1;  // its listing, steps and subdirectories
        Errc listing_error = Errc::ok;
        bool has_skipped = false;
    };
    struct Step {
        wire::TreeAction action;
        uint64_t directory;
        Entry entry;
        Errc listing_error = Errc::ok;  // these two are of a directory's own step
        bool has_skipped = false;
    };

    bool clones() const { return pass_ == Pass::find_links || pass_ == Pass::copy; }
    Errc check_access(InodeId dir) const;
    Entry describe(const Directory& dir, const wire::DirEntryT& found) const;
    void enter_top();
    void enter(Directory dir);
    void add_entry(uint64_t key, const Entry& entry);
    void release(uint64_t key);
    wire::TreeStepT encode(const Step& step) const;
    Status conclude(const Step& step, const wire::MetaReplyT& outcome);
    void skip(uint64_t key, const std::string& name, std::string_view reason);
    std::string path_of(uint64_t key, const std::string& name) const;

    StateMachine& state_;
    const wire::TreeJobT job_;
    Pass pass_;
    const IsBuffered is_buffered_;
    std::map<uint64_t, Directory> directories_;
    uint64_t last_key_ = 0;
    std::vector<uint64_t> unread_;
    std::deque<Step> ready_;
    std::vector<Step> proposed_;
    std::map<InodeId, InodeId> copies_;  // of files with several names
};

}  // namespace lumeofs::metad
