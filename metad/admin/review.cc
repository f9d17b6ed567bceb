// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/review.h"

#include "common/base/words.h"
#include "metad/service/old_metadata.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kPiecesPerTask = 1'000;
constexpr Nanos kRestAfterPieces = 2 * kMillisecond;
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
    const WriteName last{Epoch{copy["write_epoch"].number()},
                         Incarnation{copy["write_incarnation"].number()},
                         copy["write_sequence"].number()};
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

bool Review::has_told(NodeId node) const {
    const auto listing = listings_.find(node);
    return listing != listings_.end() && listing->second.is_whole &&
           listing->second.start == leader_.nodes.at(node).incarnation;
}

bool Review::is_done() const {
    const bool may_hear_more = leader_.loop.now() - leader_.since < 2 * kBeat;
    return !may_hear_more && !parts_.old.stops_service() && !parts_.old.is_adopting() &&
           !locator_.is_busy() && walk_.stage == PieceWalk::ended && walked_for_ == newer_.size() &&
           std::ranges::all_of(leader_.nodes, [this](const auto& node) {
               return !leader_.nodes.usable(node.first) || has_told(node.first);
           });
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
    if (parts_.old.stops_service() || locator_.is_busy() || !(is_open() || wants_unknown_)) return;
    for (uint64_t one = 1; one < leader_.state.cluster().generation; ++one) {
        if (leader_.directive(Directive::backup, {}, fmt::format("reviewed {}", one)))
            reviewed_ = one;
    }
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
}

Review::Unknown Review::unknown() const {
    Unknown sum;
    for (const auto& [node, listing] : listings_) {
        sum.copies += listing.unknown.size();
        for (const Copy& copy : listing.unknown) sum.bytes += copy.bytes;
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

void Review::find_files() {
    for (const FileVersion& file : leader_.state.files_with(newer_, &walk_, kPiecesPerTask)) {
        if (found_.insert(file).second) files_.push_back(file);
    }
    if (walk_.stage == PieceWalk::ended) return conclude();
    next_.start(kRestAfterPieces, [this] { find_files(); });
}

uint64_t Review::most_files() const {
    const DirectiveRow* noted = leader_.directive(Directive::backup, {}, word("newer"));
    return std::max<uint64_t>(noted ? noted->amount : 0, files_.size());
}

std::string Review::name_of(const FileVersion& file, Paths& paths) const {
    StateMachine& state = leader_.state;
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

// The first format has no such directives: each of its leaders looks anew.
void Review::conclude() {
    if (proposes_ || !is_open() || leader_.format() == 0) return;
    const DirectiveRow* noted = leader_.directive(Directive::backup, {}, word("newer"));
    DirectiveRow row{Directive::backup};
    if (files_.size() > (noted ? noted->amount : 0)) {
        row.word = word("newer");
        row.amount = files_.size();
    } else if (!noted && is_done() && not_asked().empty()) {
        row.word = word("reviewed");
    } else {
        return;
    }
    proposes_ = true;
    leader_.direct(row, [this](const Status&) { proposes_ = false; });
}

void Review::accept(std::function<void(Status)> done) {
    leader_.direct({Directive::backup, {}, word("reviewed")}, std::move(done));
}

}  // namespace lumeofs::metad
