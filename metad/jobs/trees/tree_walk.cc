// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/trees/tree_walk.h"

#include <sys/stat.h>

#include <set>

#include "common/base/acl.h"
#include "common/wire/views.h"
#include "metad/namespace/records/tree_job.h"

namespace lumeofs::metad {
namespace {

using wire::TreeAction;

constexpr size_t kSkippedEntriesNamed = 10;
constexpr size_t kReportedPathBytes = 256;
constexpr size_t kLinkedFilesMax = 1'000'000;  // 48 MB
// Both hold about one batch.
constexpr uint32_t kNamePageBytes = 10 * 1024, kAttrPageBytes = 30 * 1024;

}  // namespace

TreeWalk::TreeWalk(StateMachine& state,
                   const wire::TreeJobT& job,
                   Pass pass,
                   IsBuffered is_buffered)
    : state_(state), job_(job), pass_(pass), is_buffered_(std::move(is_buffered)) {
    enter_top();
}

void TreeWalk::enter_top() {
    const record::JobTree tree = record::tree_of(job_);
    const InodeId source{job_.request->top};
    if (tree.top) return enter({.name = tree.name, .live = tree.top, .source = source});
    ready_.push_back(
        {TreeAction::copy, 0, {.name = tree.name, .ino = source, .is_directory = true}});
}

void TreeWalk::enter(Directory dir) {
    if (dir.parent != 0) ++directories_.at(dir.parent).pending;
    directories_.emplace(++last_key_, std::move(dir));
    unread_.push_back(last_key_);
}

InodeId TreeWalk::next_directory() const {
    return unread_.empty() ? InodeId{} : directories_.at(unread_.back()).live;
}

Errc TreeWalk::check_access(InodeId dir) const {
    const InodeId top = record::tree_of(job_).top;
    std::map<InodeId, bool> in_tree, in_export;
    if (!state_.is_below(dir, top, &in_tree)) return Errc::stale;
    wire::GetAttrT op;
    op.ino = dir.value;
    op.wanted = kMayRead | kMayExecute;
    wire::QueryT query;
    query.caller = std::make_unique<wire::CallerT>(*job_.caller);
    query.op.Set(op);
    const auto code = static_cast<Errc>(state_.query(query).errc);
    const bool is_exported = state_.is_below(top, InodeId{job_.request->client->root}, &in_export);
    return code == Errc::noent || !is_exported ? Errc::stale : code;
}

TreeWalk::Entry TreeWalk::describe(const Directory& dir, const wire::DirEntryT& found) const {
    Entry entry{.name = found.name,
                .ino = InodeId{found.ino},
                .is_directory = S_ISDIR(uint32_t{found.type} << 12)};
    if (!found.attr) return entry;
    if (pass_ == Pass::chown) {
        entry.is_done = record::has_owner(*job_.request->owner, found.attr->uid, found.attr->gid) &&
                        !is_buffered_(entry.ino);
        return entry;
    }
    entry.has_links = !entry.is_directory && found.attr->nlink > 1;
    if (!dir.is_new) entry.copy = state_.resolve(dir.live, found.name).value_or(InodeId{});
    // A copy gets its permission bits last. Repeating a complete one does no harm.
    const auto copy = entry.copy ? state_.inode(entry.copy) : std::nullopt;
    entry.is_done = copy && S_ISREG(copy->mode) && (copy->mode & 0777) != 0;
    return entry;
}

TreeWalk::Page TreeWalk::read_page() const {
    const Directory& dir = directories_.at(unread_.back());
    Page page;
    if (!clones()) page.error = check_access(dir.live);
    if (page.error != Errc::ok) return page;
    wire::ReadDirT op;
    op.ino = (clones() ? dir.source : dir.live).value;
    op.cookie = dir.cookie;
    op.plus = pass_ != Pass::remove;
    op.max_bytes = op.plus ? kAttrPageBytes : kNamePageBytes;
    wire::QueryT query;
    query.view = clones() ? job_.snapshot : wire::kLiveView;
    query.op.Set(op);
    const wire::MetaReplyT reply = state_.query(query);
    page.error = static_cast<Errc>(reply.errc);
    page.at_end = reply.at_end || reply.entries.empty();
    for (const auto& found : reply.entries) {
        page.entries.push_back(describe(dir, *found));
        page.cookie = found->cookie;
    }
    return page;
}

Status TreeWalk::add_page(const Page& page) {
    if (clones() && page.error != Errc::ok)
        return Status(page.error, page.error == Errc::stale ? "its snapshot was deleted" : "");
    if (copies_.size() > kLinkedFilesMax)
        return Status(Errc::opnotsupp, "the tree has over a million files with hard links");
    const uint64_t key = unread_.back();
    Directory& dir = directories_.at(key);
    dir.cookie = page.cookie;
    dir.listing_error = page.error == Errc::stale ? Errc::ok : page.error;
    if (pass_ == Pass::chown && dir.listing_error != Errc::ok)
        skip(dir.parent, dir.name, std::string("cannot list it: ") + errc_text(page.error));
    if (page.at_end) unread_.pop_back();
    for (const Entry& entry : page.entries) add_entry(key, entry);
    if (page.at_end) release(key);
    if (pass_ == Pass::find_links && unread_.empty()) {
        pass_ = Pass::copy;
        enter_top();
    }
    return {};
}

void TreeWalk::add_entry(uint64_t key, const Entry& entry) {
    const InodeId live = clones() ? entry.copy : entry.ino;
    if (entry.is_directory && live) {
        return enter({.parent = key,
                      .name = entry.name,
                      .live = live,
                      .source = entry.ino,
                      .is_done = entry.is_done});
    }
    if (pass_ == Pass::find_links && entry.has_links && live) copies_[entry.ino] = live;
    if (pass_ == Pass::find_links || entry.is_done) return;
    const TreeAction action = pass_ == Pass::remove  ? TreeAction::remove
                              : pass_ == Pass::chown ? TreeAction::chown
                                                     : TreeAction::copy;
    ready_.push_back({action, key, entry});
    ++directories_.at(key).pending;
}

// A directory's own step takes over its place in the count of its parent.
void TreeWalk::release(uint64_t key) {
    while (key != 0 && --directories_.at(key).pending == 0) {
        const Directory dir = std::move(directories_.extract(key).mapped());
        key = dir.parent;
        if (pass_ == Pass::find_links || dir.is_done) continue;
        const TreeAction action = pass_ == Pass::remove  ? TreeAction::remove
                                  : pass_ == Pass::chown ? TreeAction::chown
                                  : key != 0             ? TreeAction::finish
                                                         : TreeAction::publish;
        const Entry entry{dir.name, clones() ? dir.source : dir.live, dir.live};
        return ready_.push_back({action, key, entry, dir.listing_error, dir.has_skipped});
    }
}

wire::TreeStepT TreeWalk::encode(const Step& step) const {
    wire::TreeStepT out;
    out.action = step.action;
    out.dir =
        step.directory == 0 ? job_.request->parent : directories_.at(step.directory).live.value;
    out.name = step.entry.name;
    out.ino = (clones() ? step.entry.copy : step.entry.ino).value;
    if (clones()) out.source = step.entry.ino.value;
    if (step.action == TreeAction::publish) out.new_name = job_.request->name;
    return out;
}

// Further names of a file wait until its copy has a number.
wire::TreeBatchT TreeWalk::take_batch(size_t steps_max) {
    wire::TreeBatchT batch;
    batch.snapshot = job_.snapshot;
    std::set<InodeId> being_copied;
    for (size_t left = ready_.size(); left > 0 && proposed_.size() < steps_max; --left) {
        Step step = std::move(ready_.front());
        ready_.pop_front();
        if (step.entry.has_links && !step.entry.copy) {
            if (const auto first = copies_.find(step.entry.ino); first != copies_.end()) {
                step.action = TreeAction::link;
                step.entry.copy = first->second;
            } else if (!being_copied.insert(step.entry.ino).second) {
                ready_.push_back(std::move(step));
                continue;
            }
        }
        batch.steps.push_back(std::make_unique<wire::TreeStepT>(encode(step)));
        proposed_.push_back(std::move(step));
    }
    return batch;
}

Status TreeWalk::applied(const wire::MetaReplyT& reply) {
    std::vector<Step> steps = std::exchange(proposed_, {}), again;
    const wire::MetaReplyT success;
    auto next = reply.outcomes.begin();
    for (size_t i = 0; i < steps.size(); ++i) {
        Step& step = steps[i];
        const bool has_outcome = next != reply.outcomes.end() && (*next)->op == i;
        const wire::MetaReplyT& outcome = has_outcome ? **next++ : success;
        if (step.action == TreeAction::copy && outcome.changes != 0) {
            step.entry.copy = InodeId{outcome.changes};
            if (step.entry.has_links) copies_[step.entry.ino] = step.entry.copy;
        }
        if (i >= reply.changes || outcome.more || static_cast<Errc>(outcome.errc) == Errc::recall) {
            again.push_back(std::move(step));
        } else {
            LFS_TRY(conclude(step, outcome));
        }
    }
    ready_.insert(ready_.begin(), again.begin(), again.end());
    return {};
}

// An entry that has left the tree is no longer the job's concern.
Status TreeWalk::conclude(const Step& step, const wire::MetaReplyT& outcome) {
    const auto code = static_cast<Errc>(outcome.errc);
    const Entry& entry = step.entry;
    if (code != Errc::ok && clones()) {
        const std::string why = outcome.text.empty() ? errc_text(code) : outcome.text;
        return Status(code, path_of(step.directory, entry.name) + ": " + why);
    }
    if (code == Errc::notempty && step.has_skipped) {
        if (step.directory != 0) directories_.at(step.directory).has_skipped = true;
    } else if (code == Errc::notempty && step.listing_error != Errc::ok) {
        skip(step.directory, entry.name, errc_text(step.listing_error));
    } else if (code != Errc::ok && code != Errc::stale) {
        skip(step.directory, entry.name, outcome.text.empty() ? errc_text(code) : outcome.text);
    }
    if (step.action == TreeAction::copy && entry.is_directory) {
        enter({.parent = step.directory,
               .name = entry.name,
               .live = entry.copy,
               .source = entry.ino,
               .is_new = true});
    }
    release(step.directory);
    return {};
}

void TreeWalk::skip(uint64_t key, const std::string& name, std::string_view reason) {
    if (key != 0) directories_.at(key).has_skipped = true;
    if (++skipped <= kSkippedEntriesNamed)
        skipped_paths.push_back(path_of(key, name).append(": ").append(reason));
}

// From the names that the walk has seen, so it shows nothing outside the user's export.
std::string TreeWalk::path_of(uint64_t key, const std::string& name) const {
    std::string path = job_.request->path;
    if (key == 0) return path;
    std::string below = name;
    for (const Directory* dir = &directories_.at(key); dir->parent != 0;
         dir = &directories_.at(dir->parent)) {
        if (below.size() > kReportedPathBytes) return "…/" + below;
        below.insert(0, dir->name + "/");
    }
    if (path.size() > kReportedPathBytes) path = "…";
    return path.append(path.ends_with('/') ? "" : "/").append(below);
}

}  // namespace lumeofs::metad
