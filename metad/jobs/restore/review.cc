// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/restore/review.h"

#include "common/base/words.h"
#include "common/wire/empty_writes.h"
#include "metad/namespace/records/file_page.h"
#include "metad/namespace/records/restore.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kPiecesPerTask = 1'000;
constexpr Nanos kRestAfterPieces = 2 * kMillisecond;
// Some 60,000 files with adjacent inodes. Every change of a directive reads all of them.
constexpr size_t kFilePagesMax = 256;
constexpr size_t kFreedAtOnce = 400;
static_assert(2 * kFreedAtOnce < kMaxRowsPerCommand);

// Writes and cuts of this generation are those that the metadata has ordered itself. Those before
// the generation `reviewed` were told then.
bool has_gone_further(const OldCopy& copy,
                      const ChunkRow& row,
                      uint64_t reviewed,
                      uint64_t generation) {
    const auto is_news = [=](Epoch epoch) {
        return generation_of(epoch) >= reviewed && generation_of(epoch) < generation;
    };
    EmptyWrites repairs;
    repairs.add(copy.empty_write, copy.same_as);
    const WriteName last = repairs.last_change(copy.applied);
    const Epoch cut = copy.shrink_epoch;
    const Epoch known_cut = row.marks.empty() ? Epoch{} : row.marks.back().epoch;
    return (last.sequence != 0 && last > row.reached && is_news(last.epoch)) ||
           (cut > known_cut && is_news(cut));
}

}  // namespace

bool Review::is_open() const {
    return generation() > 0 && !record::RestoreReviewed::exists(leader_.records(), generation());
}

bool Review::needs_listings() const {
    return is_open() || wants_unknown_ ||
           (generation() > 0 && !record::UnknownFreed::exists(leader_.records(), generation()));
}

bool Review::has_told(NodeId node) const {
    const auto listing = listings_.find(node);
    return listing != listings_.end() && listing->second.is_whole &&
           listing->second.start == leader_.chunkds.nodes.at(node).incarnation;
}

bool Review::has_found_files() const {
    return !locator_.is_busy() && walk_.stage == PieceWalk::ended && walked_for_ == newer_.size() &&
           std::ranges::all_of(leader_.chunkds.nodes, [this](const auto& node) {
               return !leader_.chunkds.nodes.usable(node.first) || has_told(node.first);
           });
}

bool Review::is_done() const {
    const bool may_hear_more = leader_.loop.now() - leader_.since < 2 * kBeat;
    return !may_hear_more && !parts_.old.stops_service() && !parts_.old.is_adopting() &&
           has_found_files();
}

std::vector<std::string> Review::not_asked() const {
    std::vector<std::string> names;
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        if (!has_told(id) && !leader_.is_removed(id)) names.push_back(chunkd_name(id));
    }
    return names;
}

// Copies that were listed as unknown may have a row now.
void Review::relinked(const std::set<ChunkId>& newer) {
    newer_.insert(newer.begin(), newer.end());
    for (auto& [node, listing] : listings_) listing = {};
}

void Review::tick() {
    locator_.tick();
    const bool was_restored = generation() > 0;
    if (parts_.old.stops_service() || !(was_restored || wants_unknown_)) return;
    for (uint64_t one = 1; one < generation(); ++one) {
        if (record::RestoreReviewed::exists(leader_.records(), one)) reviewed_ = one;
    }
    if (!std::exchange(is_loaded_, true)) load_files();
    if (locator_.is_busy()) return;
    if (!needs_listings()) return conclude();
    for (const NodeRow& node : leader_.node_rows()) ask(node);
    if (walk_.stage == PieceWalk::ended && walked_for_ != newer_.size()) {
        walk_ = {};
        walked_for_ = newer_.size();
        find_files();
    }
    conclude();
}

// --- the copies ----------------------------------------------------------------------------------

void Review::look_for_unknown() {
    wants_unknown_ = true;
    tick();
}

void Review::ask(const NodeRow& node) {
    if (!leader_.chunkds.nodes.usable(node.id)) return;
    const Incarnation start = leader_.chunkds.nodes.at(node.id).incarnation;
    Listing& listing = listings_[node.id];
    if (listing.start != start) listing = {start};
    if (listing.is_whole || std::exchange(listing.is_asked, true)) return;
    const uint32_t group = leader_.settings.group;
    const ChunkId after{std::max(listing.after.value, make_id(group, 0, 0))};
    const ChunkId below{make_id(group, generation_of(start), 0)};
    auto answered = [this, node, start, from = listing.after](const ApiAnswer& answer) {
        Listing& same = listings_[node.id];
        if (same.start != start || same.after != from || same.is_whole) return;
        same.is_asked = false;
        const Result<OldCopiesPage> page = parse_old_copies(node.id, answer);
        if (page.code() == Errc::protocol && !std::exchange(same.has_warned, true))
            LFS_LOG(warn, "cannot review {}: {}", chunkd_name(node.id), page.status().text());
        if (!page) return;  // again in the next beat
        for (const OldCopy& copy : page->items) judge(copy, &same);
        same.after = page->next;
        same.is_whole = !same.after;
        same.is_whole ? tick() : ask(node);
    };
    asker_.ask(
        node.address, old_copies_query(after, below), kRpcTimeout, leader_.guarded(answered));
}

void Review::judge(const OldCopy& copy, Listing* listing) {
    StateMachine& state = leader_.state;
    const ChunkId id = copy.id;
    // An earlier leader may have relinked it, and then lost its list.
    if (const auto relinked =
            locator_.is_after_restore_point(id) ? state.any_chunk(id) : std::nullopt) {
        newer_.insert(relinked->id);
        return;
    }
    if (const auto row = state.chunk(id)) {
        if (has_gone_further(copy, *row, reviewed_, state.cluster().generation)) newer_.insert(id);
        return;
    }
    if (!state.is_unknown(id) || state.is_garbage(id)) return;
    // The shards of a chunk that was coded since are all that is left of it (shard_keeper.h). They
    // do not tell whether it was written before.
    if (const auto coded = state.chunk(copy.shard_of)) {
        newer_.insert(coded->id);
        return;
    }
    listing->unknown.push_back({id, copy.epoch, copy.length_bytes});
    listing->unknown_bytes += listing->unknown.back().bytes;
}

Review::Unknown Review::unknown() const {
    Unknown sum;
    for (const auto& [node, listing] : listings_) {
        sum.copies += listing.unknown.size();
        sum.bytes += listing.unknown_bytes;
    }
    return sum;
}

void Review::free_unknown(const std::function<void(Status)>& done) {
    const auto some = std::ranges::find_if(
        listings_, [](const auto& one) { return !one.second.unknown.empty(); });
    if (some == listings_.end()) return done(Status());
    auto& [node, listing] = *some;
    wire::ApplyCondemnT command;
    command.node = node.value;
    for (; !listing.unknown.empty() && command.chunks.size() < kFreedAtOnce;
         listing.unknown.pop_back()) {
        command.chunks.push_back(listing.unknown.back().id.value);
        command.epochs.push_back(listing.unknown.back().epoch.value);
        listing.unknown_bytes -= listing.unknown.back().bytes;
    }
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [this, done, id = node](const Result<wire::MetaReplyT>& reply) {
        if (reply) return free_unknown(done);
        listings_[id].start = {};  // it is asked anew
        done(reply.status());
    });
}

// --- the files -----------------------------------------------------------------------------------

// Also those of an earlier restore that nobody has accepted.
void Review::load_files() {
    for (const record::FilePage& page : record::FilePage::load_all(leader_.records())) {
        if (page.generation() <= reviewed_) continue;
        for (const FileVersion& file : page.files()) {
            if (found_.insert(file).second) files_.push_back(file);
        }
    }
}

void Review::find_files() {
    PieceWalk walk = walk_;
    std::vector<FileVersion> page;
    const auto read = [&] { page = leader_.state.files_with(newer_, &walk, kPiecesPerTask); };
    if (!leader_.state.try_read(read, leader_.guarded([this] { find_files(); }))) return;
    walk_ = walk;
    for (const FileVersion& file : page) {
        if (!found_.insert(file).second) continue;
        files_.push_back(file);
        unsaved_.insert(file);
    }
    if (walk_.stage == PieceWalk::ended) return conclude();
    next_.start(kRestAfterPieces, [this] { find_files(); });
}

uint64_t Review::most_files() const {
    const auto noted = record::NewerFileCount::load(leader_.records(), generation());
    return std::max<uint64_t>(noted ? noted->files : 0, files_.size());
}

std::optional<Review::Note> Review::next_note() const {
    const bool has_all_lists = is_done() && not_asked().empty();
    if (is_open()) {
        const auto noted = record::NewerFileCount::load(leader_.records(), generation());
        if (files_.size() > (noted ? noted->files : 0))
            return Note{record::NewerFileCount{generation(), files_.size()}.save()};
        if (!unsaved_.empty() &&
            record::FilePage::load_all(leader_.records()).size() < kFilePagesMax &&
            has_found_files()) {
            const record::FilePage page(generation(), unsaved_);
            return Note{page.save(), page.files()};
        }
        if (!noted && has_all_lists) return Note{record::RestoreReviewed{generation()}.save()};
    }
    if (has_all_lists && unknown().copies == 0 &&
        !record::UnknownFreed::exists(leader_.records(), generation()))
        return Note{record::UnknownFreed{generation()}.save()};
    return std::nullopt;
}

void Review::conclude() {
    if (proposes_ || parts_.old.stops_service()) return;
    std::optional<Note> note = next_note();
    if (!note) {
        if (has_found_files() || !needs_listings()) locator_.finish();
        const uint64_t accepted = is_open() ? reviewed_ : generation();
        for (const record::FilePage& page : record::FilePage::load_all(leader_.records())) {
            if (page.generation() <= accepted) note = Note{page.erase()};
        }
        if (!note) return;
    }
    proposes_ = true;
    const auto done = [this, saved = note->saves](const Status& status) {
        proposes_ = false;
        if (!status.is_ok()) return;  // again in the next beat
        for (const FileVersion& file : saved) unsaved_.erase(file);
        conclude();
    };
    leader_.propose(note->change, done);
}

void Review::accept(std::function<void(Status)> done) {
    leader_.propose(record::RestoreReviewed{generation()}.save(), std::move(done));
}

}  // namespace lumeofs::metad
