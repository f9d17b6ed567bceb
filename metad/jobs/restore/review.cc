// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/restore/review.h"

#include "common/base/words.h"
#include "common/wire/empty_writes.h"
#include "metad/jobs/restore/file_pages.h"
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
bool has_gone_further(const Json& copy,
                      const ChunkRow& row,
                      uint64_t reviewed,
                      uint64_t generation) {
    const auto is_news = [=](Epoch epoch) {
        return generation_of(epoch) >= reviewed && generation_of(epoch) < generation;
    };
    EmptyWrites repairs;
    repairs.add(write_name_in(copy["empty_write"]), write_name_in(copy["same_as"]));
    const WriteName last = repairs.last_change({Epoch{copy["write_epoch"].number()},
                                                Incarnation{copy["write_incarnation"].number()},
                                                copy["write_sequence"].number()});
    const Epoch cut{copy["shrink_epoch"].number()};
    const Epoch known_cut = row.marks.empty() ? Epoch{} : row.marks.back().epoch;
    return (last.sequence != 0 && last > row.reached && is_news(last.epoch)) ||
           (cut > known_cut && is_news(cut));
}

}  // namespace

std::string Review::word(std::string_view what) const {
    return fmt::format("{} {}", what, leader_.state.cluster().generation);
}

bool Review::is_open() const {
    return leader_.state.cluster().generation > 0 &&
           !leader_.directive(Directive::backup, {}, word("reviewed"));
}

bool Review::needs_listings() const {
    return is_open() || wants_unknown_ ||
           (leader_.state.cluster().generation > 0 &&
            !leader_.directive(Directive::backup, {}, word("freed")));
}

bool Review::has_told(NodeId node) const {
    const auto listing = listings_.find(node);
    return listing != listings_.end() && listing->second.is_whole &&
           listing->second.start == leader_.nodes.at(node).incarnation;
}

bool Review::has_found_files() const {
    return !locator_.is_busy() && walk_.stage == PieceWalk::ended && walked_for_ == newer_.size() &&
           std::ranges::all_of(leader_.nodes, [this](const auto& node) {
               return !leader_.nodes.usable(node.first) || has_told(node.first);
           });
}

bool Review::is_done() const {
    const bool may_hear_more = leader_.loop.now() - leader_.since < 2 * kBeat;
    return !may_hear_more && !parts_.old.stops_service() && !parts_.old.is_adopting() &&
           has_found_files();
}

std::vector<std::string> Review::not_asked() const {
    std::vector<std::string> names;
    for (const auto& [id, node] : leader_.nodes) {
        if (!has_told(id) && !leader_.directive(Directive::removed, id))
            names.push_back(chunkd_name(id));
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
    const bool was_restored = leader_.state.cluster().generation > 0;
    if (parts_.old.stops_service() || !(was_restored || wants_unknown_)) return;
    for (uint64_t one = 1; one < leader_.state.cluster().generation; ++one) {
        if (leader_.directive(Directive::backup, {}, fmt::format("reviewed {}", one)))
            reviewed_ = one;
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
    if (!leader_.nodes.usable(node.id)) return;
    const Incarnation start = leader_.nodes.at(node.id).incarnation;
    Listing& listing = listings_[node.id];
    if (listing.start != start) listing = {start};
    if (listing.is_whole || std::exchange(listing.is_asked, true)) return;
    const uint32_t group = leader_.settings.group;
    const uint64_t after = std::max(listing.after.value, make_id(group, 0, 0));
    const uint64_t below = make_id(group, generation_of(start), 0);
    auto answered = [this, node, start, from = listing.after](const ApiAnswer& page) {
        Listing& same = listings_[node.id];
        if (same.start != start || same.after != from || same.is_whole) return;
        same.is_asked = false;
        // Another chunkd may have got that address.
        if (page.json["id"].text() != chunkd_name(node.id)) return;  // again in the next beat
        for (const Json& copy : page.json["items"].items()) judge(copy, &same);
        same.after = ChunkId{page.json["next"].number()};
        same.is_whole = !same.after;
        same.is_whole ? tick() : ask(node);
    };
    here_.asker.ask(node.address,
                    {"GET", "/backup/copies", {{"after", after}, {"below", below}}},
                    kRpcTimeout,
                    leader_.guarded(answered));
}

void Review::judge(const Json& copy, Listing* listing) {
    StateMachine& state = leader_.state;
    const ChunkId id{copy["id"].number()};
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
    if (const auto coded = state.chunk(ChunkId{copy["shard_of"].number()})) {
        newer_.insert(coded->id);
        return;
    }
    listing->unknown.push_back({id, Epoch{copy["epoch"].number()}, copy["length_bytes"].number()});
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
    // The release before would apply the command, and pass these copies over.
    if (leader_.format() == 0)
        return done(Status(Errc::nosys, "this needs the next format: lumeofs upgrade finish"));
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
    for (const DirectiveRow& row : leader_.directives()) {
        if (row.kind != Directive::backup || !is_file_page(row.word) || row.amount <= reviewed_)
            continue;
        for (const FileVersion& file : decode_file_page(row.word)) {
            if (found_.insert(file).second) files_.push_back(file);
        }
    }
}

void Review::find_files() {
    for (const FileVersion& file : leader_.state.files_with(newer_, &walk_, kPiecesPerTask)) {
        if (!found_.insert(file).second) continue;
        files_.push_back(file);
        unsaved_.insert(file);
    }
    if (walk_.stage == PieceWalk::ended) return conclude();
    next_.start(kRestAfterPieces, [this] { find_files(); });
}

uint64_t Review::most_files() const {
    const DirectiveRow* noted = leader_.directive(Directive::backup, {}, word("newer"));
    return std::max<uint64_t>(noted ? noted->amount : 0, files_.size());
}

std::optional<DirectiveRow> Review::next_note() const {
    const auto note = [](std::string text, uint64_t amount = 0) {
        return DirectiveRow{.kind = Directive::backup, .word = std::move(text), .amount = amount};
    };
    const bool has_all_lists = is_done() && not_asked().empty();
    if (is_open()) {
        const DirectiveRow* noted = leader_.directive(Directive::backup, {}, word("newer"));
        if (files_.size() > (noted ? noted->amount : 0)) return note(word("newer"), files_.size());
        const auto pages = static_cast<size_t>(
            std::ranges::count_if(leader_.directives(), is_file_page, &DirectiveRow::word));
        if (!unsaved_.empty() && pages < kFilePagesMax && has_found_files())
            return note(encode_file_page(unsaved_), leader_.state.cluster().generation);
        if (!noted && has_all_lists) return note(word("reviewed"));
    }
    if (has_all_lists && unknown().copies == 0 &&
        !leader_.directive(Directive::backup, {}, word("freed")))
        return note(word("freed"));
    return std::nullopt;
}

// The first format has no such directives: each of its leaders looks anew.
void Review::conclude() {
    if (proposes_ || leader_.format() == 0 || parts_.old.stops_service()) return;
    std::optional<DirectiveRow> row = next_note();
    const bool withdraws = !row;
    if (withdraws) {
        if (has_found_files() || !needs_listings()) locator_.finish();
        const uint64_t accepted = is_open() ? reviewed_ : leader_.state.cluster().generation;
        for (const DirectiveRow& one : leader_.directives()) {
            if (one.kind == Directive::backup && is_file_page(one.word) && one.amount <= accepted)
                row = one;
        }
        if (!row) return;
    }
    proposes_ = true;
    const auto done = [this, withdraws, text = row->word](const Status& status) {
        proposes_ = false;
        if (!status.is_ok()) return;  // again in the next beat
        if (!withdraws && is_file_page(text)) {
            for (const FileVersion& file : decode_file_page(text)) unsaved_.erase(file);
        }
        conclude();
    };
    leader_.direct(*row, done, withdraws);
}

void Review::accept(std::function<void(Status)> done) {
    leader_.direct({Directive::backup, {}, word("reviewed")}, std::move(done));
}

}  // namespace lumeofs::metad
