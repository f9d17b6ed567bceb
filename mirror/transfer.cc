// SPDX-License-Identifier: Apache-2.0
#include "mirror/transfer.h"

#include <cstring>

#include "common/base/log.h"
#include "mirror/resync.h"

namespace lumeofs::mirror {
namespace {

constexpr uint64_t kComparedAtOnce = 1 << 20;
constexpr uint64_t kFetchedAtOnce = 256 << 10;

// `take` gets the range in parts that end at multiples of `size`.
void in_parts(DataRange range, uint64_t size, const std::function<void(DataRange)>& take) {
    for (uint64_t at = range.offset, end = 0; at < range.end(); at = end) {
        end = std::min(range.end(), (at / size + 1) * size);
        take({at, end - at});
    }
}

// The parts of `ranges` that are not in `without`.
std::vector<DataRange> outside(const std::vector<DataRange>& ranges,
                               const std::vector<DataRange>& without) {
    std::vector<DataRange> left;
    auto other = without.begin();
    for (const DataRange& range : ranges) {
        for (uint64_t at = range.offset; at < range.end();) {
            while (other != without.end() && other->end() <= at) ++other;
            const uint64_t stop =
                other == without.end() ? range.end() : std::min(range.end(), other->offset);
            if (stop > at) left.push_back({at, stop - at});
            at = stop == range.end() ? stop : other->end();
        }
    }
    return left;
}

Status during(std::string_view work, const Status& status) {
    if (status.is_ok() || status.code() == Errc::timedout) return status;
    return Status(status.code(), std::string(work) + ": " + words_of(status));
}

struct Unreadable {
    InodeId ino;  // 0: nothing is
    DataRange range;
};

class PageData {
public:
    PageData(Line& line,
             const SiteCut& from,
             Site& target,
             const wire::MirrorPageT& page,
             const client::Opened& scratch)
        : line_(line), source_(from.site), target_(target), scratch_(scratch) {
        line_.on_loop([&] {
            for (size_t i = 0; i < page.pieces.size(); ++i) {
                const wire::MirrorPieceT& sent = *page.pieces[i];
                if (sent.length == 0) continue;
                const InodeId file =
                    source_.meta().views.number({from.snapshot, InodeId{sent.ino}, {}});
                source_.meta().views.count(file, 1);
                pieces_.push_back({sent, file, static_cast<uint32_t>(i)});
            }
        });
    }
    ~PageData() {
        line_.on_loop([&] {
            for (const Piece& piece : pieces_) source_.meta().views.count(piece.file, -1);
        });
    }

    Unreadable unreadable;  // at the source

    // The bytes that have crossed the line.
    Result<uint64_t> copy() {
        LFS_TRY(during("looking for the data", locate()));
        LFS_TRY(during("comparing blocks", compare()));
        LFS_TRY(during("making holes", punch()));
        LFS_TRY(during("copying blocks", fetch()));
        LFS_TRY(during("writing blocks",
                       line_.call(target_, &client::Vfs::fsync, scratch_.handle, false)));
        return fetched_;
    }

private:
    struct Piece {
        wire::MirrorPieceT sent;
        InodeId file;   // as the snapshot shows it
        uint32_t slot;  // in the scratch file
        Located theirs = {}, ours = {};
        std::vector<DataRange> wanted = {};
        bool comes_whole = false;  // what stands in its place cannot be read

        uint64_t in_scratch(uint64_t offset) const { return slot * kChunkSize + offset; }
        Status after_reading_ours(const Status& status) {
            comes_whole |= status.code() == Errc::io;
            return status.code() == Errc::io ? Status() : status;
        }
    };

    Status after_reading_theirs(const Piece& piece,
                                const Status& status,
                                DataRange range = {0, kBlockSize}) {
        if (status.code() == Errc::io)
            unreadable = {InodeId{piece.sent.ino},
                          {piece.sent.index * kChunkSize + range.offset, range.length}};
        return status;
    }
    Status locate();
    Status compare();
    void compare(Piece& piece, DataRange range, const StatusDone& done);
    Status punch();
    Status fetch();

    Line& line_;
    Site &source_, &target_;
    const client::Opened& scratch_;
    std::vector<Piece> pieces_;
    uint64_t fetched_ = 0;
};

Status PageData::locate() {
    std::vector<Line::Job> jobs;
    for (Piece& piece : pieces_) {
        const wire::MirrorPieceT& sent = piece.sent;
        jobs.push_back({0, [&](const StatusDone& done) {
                            source_.locate(
                                piece.file, sent.index, sent.length, [=, this, &piece](auto at) {
                                    if (at) piece.theirs = *at;
                                    done(after_reading_theirs(piece, at.status()));
                                });
                        }});
        if (!sent.had_some) continue;
        jobs.push_back({0, [&](const StatusDone& done) {
                            target_.locate(
                                scratch_.attr.ino, piece.slot, sent.length, [=, &piece](auto at) {
                                    if (at) piece.ours = *at;
                                    done(piece.after_reading_ours(at.status()));
                                });
                        }});
    }
    return line_.run(std::move(jobs));
}

// A checksum that is missing differs.
void PageData::compare(Piece& piece, DataRange range, const StatusDone& done) {
    const auto with_both = [=, &piece](View theirs, View ours) {
        size_t end = 0;
        in_parts(range, kBlockSize, [&](DataRange block) {
            const size_t at = std::exchange(end, end + sizeof(uint64_t));
            if (end > std::min(theirs.size(), ours.size()) ||
                std::memcmp(&theirs[at], &ours[at], end - at) != 0)
                piece.wanted.push_back(block);
        });
    };
    source_.chunks().sums(
        piece.file, piece.theirs.chunk, range, [=, this, &piece](const Result<Buffer>& theirs) {
            if (!theirs) return done(after_reading_theirs(piece, theirs.status(), range));
            target_.chunks().sums(scratch_.attr.ino,
                                  piece.ours.chunk,
                                  range,
                                  [=, &piece](const Result<Buffer>& ours) {
                                      if (ours) with_both(theirs->view(), ours->view());
                                      done(piece.after_reading_ours(ours.status()));
                                  });
        });
}

Status PageData::compare() {
    std::vector<Line::Job> jobs;
    for (Piece& piece : pieces_) {
        if (!piece.theirs.chunk)
            return after_reading_theirs(piece, Status(Errc::io, "a piece of the cut has no chunk"));
        piece.wanted = outside(piece.theirs.extents, piece.ours.extents);
        for (const DataRange& both : outside(piece.theirs.extents, piece.wanted)) {
            in_parts(both, kComparedAtOnce, [&](DataRange range) {
                jobs.push_back({range.length / 8, [=, this, &piece](const StatusDone& done) {
                                    compare(piece, range, done);
                                }});
            });
        }
    }
    return line_.run(std::move(jobs));
}

Status PageData::punch() {
    for (Piece& piece : pieces_) {
        std::vector<DataRange> holes = outside(piece.ours.extents, piece.theirs.extents);
        if (piece.comes_whole) holes = {{0, kChunkSize}}, piece.wanted = piece.theirs.extents;
        for (const DataRange& hole : holes) {
            LFS_TRY(line_.call(target_,
                               &client::Vfs::fallocate,
                               scratch_.handle,
                               client::kFallocatePunchHole | client::kFallocateKeepSize,
                               piece.in_scratch(hole.offset),
                               hole.length));
        }
    }
    return {};
}

Status PageData::fetch() {
    std::vector<Line::Job> jobs;
    const auto add = [&](const Piece& piece, DataRange range) {
        const auto start = [=, this, &piece](const StatusDone& done) {
            const auto write = [=, this, &piece](const Result<Buffer>& bytes) {
                if (!bytes) return done(after_reading_theirs(piece, bytes.status(), range));
                target_.vfs().write(
                    {},
                    scratch_.handle,
                    piece.in_scratch(range.offset),
                    *bytes,
                    [done](const Result<uint64_t>& written) { done(written.status()); });
            };
            source_.chunks().read(
                piece.file, piece.theirs.chunk, range.offset, range.length, write);
        };
        jobs.push_back({range.length, start});
        fetched_ += range.length;
    };
    for (Piece& piece : pieces_) {
        std::ranges::sort(piece.wanted, {}, &DataRange::offset);
        for (size_t i = 0; i < piece.wanted.size();) {
            DataRange run = piece.wanted[i++];
            while (i < piece.wanted.size() && piece.wanted[i].offset == run.end())
                run.length += piece.wanted[i++].length;
            in_parts(run, kFetchedAtOnce, [&](DataRange range) { add(piece, range); });
        }
    }
    return line_.run(std::move(jobs));
}

// The bytes that have crossed the line.
Result<uint64_t> stage_page(Line& line,
                            const Transfer& transfer,
                            const SiteCut& from,
                            uint32_t number,
                            const wire::MirrorPageT& page,
                            Unreadable* unreadable = nullptr) {
    Site& target = transfer.target;
    wire::MirrorOrderT order = transfer.begin;
    order.number = number;
    order.page = std::make_unique<wire::MirrorPageT>(page);
    order.verb = wire::MirrorVerb::stage;
    if (page.bytes == 0) {
        LFS_TRY(line.step(target, order));
        return uint64_t{0};
    }
    LFS_ASSIGN(const client::Opened scratch,
               line.call<client::Opened>(target,
                                         &client::Vfs::create,
                                         kRootInode,
                                         std::string(),
                                         0600u,
                                         2 | client::OpenMode::kNameless));
    const auto fill = [&]() -> Result<uint64_t> {
        order.scratch = scratch.attr.ino.value;
        order.verb = wire::MirrorVerb::base;
        LFS_TRY(line.step(target, order));
        PageData data(line, from, target, page, scratch);
        const Result<uint64_t> fetched = data.copy();
        if (unreadable) *unreadable = data.unreadable;
        LFS_TRY(fetched);
        order.verb = wire::MirrorVerb::stage;
        LFS_TRY(line.step(target, order));
        return fetched;
    };
    const Result<uint64_t> fetched = fill();
    line.close(target, scratch.handle);
    return fetched;
}

// The pages that are staged. A piece that the other site has lost as well holds up no cut.
Result<uint32_t> stage_lost(Line& line, const Transfer& transfer, const wire::MirrorViewT& view) {
    uint32_t pages = 0;
    for (size_t next = 0, single_until = 0; next < view.lost.size();) {
        const size_t most = next < single_until ? 1 : wire::kMirrorPiecesPerPage;
        wire::MirrorPageT page;
        page.rest = std::make_unique<wire::MirrorWalkT>();
        while (next < view.lost.size() && page.pieces.size() < most &&
               page.bytes < wire::kMirrorDataPerPage) {
            page.pieces.push_back(std::make_unique<wire::MirrorPieceT>(*view.lost[next++]));
            page.bytes += page.pieces.back()->length;
        }
        const auto fetched = stage_page(line, transfer, transfer.common_there, pages, page);
        if (fetched.code() != Errc::io) {
            LFS_TRY(fetched);
            transfer.on_progress(0, *fetched);
            ++pages;
        } else if (page.pieces.size() > 1) {
            single_until = std::exchange(next, next - page.pieces.size());  // again, one by one
        } else {
            LFS_LOG(warn, "lost data does not come again: {}", words_of(fetched.status()));
        }
    }
    return pages;
}

// Of the pieces that the source has removed or cut off since.
Result<uint64_t> bytes_gone(Line& line, Site& source, const wire::MirrorPageT& page) {
    uint64_t gone = 0;
    for (const auto& piece : page.pieces) {
        const auto now = line.call<client::Attr>(
            source, &client::Vfs::getattr, InodeId{piece->ino}, client::HandleId{});
        if (now.code() == Errc::timedout) return now.status();
        if (!now || now->nlink == 0 || now->size <= piece->index * kChunkSize)
            gone += piece->length;
    }
    return gone;
}

// In the file as it is now: it may have been written anew, or removed.
Result<bool> is_mended(Line& line, Site& source, const Unreadable& what) {
    using client::Vfs;
    const auto now = line.call<client::Attr>(source, &Vfs::getattr, what.ino, client::HandleId{});
    if (now.code() == Errc::timedout) return now.status();
    if (!now || now->nlink == 0) return true;
    LFS_ASSIGN(const client::Opened file,
               line.call<client::Opened>(source,
                                         &Vfs::open,
                                         what.ino,
                                         client::OpenMode::kNoAtime | client::OpenMode::kAsStored));
    const auto read = line.call<client::ReadData>(
        source, &Vfs::read, file.handle, what.range.offset, what.range.length);
    line.close(source, file.handle);
    return read.status().is_ok();
}

// All that has been copied would be copied again, so there must be hope: what cannot be read is
// mended, or as much is gone as has not fitted.
Result<bool> is_outdated(Line& line,
                         const Transfer& transfer,
                         Errc trouble,
                         const Unreadable& unreadable,
                         uint64_t left) {
    if (unreadable.ino) return is_mended(line, transfer.source, unreadable);
    if (trouble != Errc::nospc) return false;
    wire::MirrorQuestionT all;
    all.from = transfer.from;
    all.to = transfer.to;
    uint64_t gone = 0;
    LFS_TRY(line.walk(transfer.source, all, [&](const wire::MirrorPageT& page) -> Status {
        LFS_ASSIGN(const uint64_t more, bytes_gone(line, transfer.source, page));
        gone += more;
        return {};
    }));
    return gone > 0 && gone >= left;
}

Status give_up(Line& line, const Transfer& transfer) {
    LFS_LOG(warn, "cut {} is given up for a newer one", transfer.begin.cut.number());
    wire::MirrorOrderT order = transfer.begin;
    order.verb = wire::MirrorVerb::give_up;
    return line.step(transfer.target, order).status();
}

Result<Resync> compare_sites(Line& line, const Transfer& transfer) {
    Resync resync;
    wire::MirrorQuestionT all;
    all.to = transfer.replaces;
    LFS_TRY(line.walk(transfer.target, all, [&resync](const wire::MirrorPageT& page) {
        resync.add_target(page);
        return Status();
    }));
    all.to = transfer.to;
    LFS_TRY(line.walk(transfer.source, all, [&resync](const wire::MirrorPageT& page) {
        resync.add_source(page);
        return Status();
    }));
    return resync;
}

Status stage_removals(Line& line, const Transfer& transfer, Resync& resync, uint32_t number) {
    for (;; ++number) {
        const wire::MirrorPageT page = resync.next_removals();
        LFS_TRY(stage_page(line, transfer, {transfer.source, transfer.to}, number, page));
        if (!page.rest) return {};
    }
}

}  // namespace

Status carry(Line& line, const Transfer& transfer) {
    LFS_TRY(line.step(transfer.target, transfer.begin));
    LFS_ASSIGN(wire::MirrorViewT begun, line.view(transfer.target));
    uint32_t number = begun.state->pages;
    // Another program may have begun or ended a cut since.
    if (begun.state->staged.taken_ns() != transfer.begin.cut.taken_ns() ||
        (number > 0 && !begun.resume))
        return {};
    const bool goes_back = &transfer.source == &transfer.target;
    std::optional<Resync> resync;
    if (transfer.replaces != 0) {
        LFS_ASSIGN(resync, compare_sites(line, transfer));
    } else if (number == 0 && !goes_back) {
        LFS_ASSIGN(number, stage_lost(line, transfer, begun));
    }
    wire::MirrorQuestionT question;
    question.from = transfer.from;
    question.to = transfer.to;
    question.walk = std::move(begun.resume);
    question.bytes_only = true;
    uint64_t left = 0;
    LFS_TRY(line.walk(transfer.source, question, [&](const wire::MirrorPageT& page) {
        left += page.bytes;
        return Status();
    }));
    if (left > 0) transfer.on_progress(left, 0);
    question.bytes_only = false;
    const auto stage = [&](wire::MirrorPageT& page) -> Status {
        if (resync) resync->adapt(page);
        Unreadable unreadable;
        auto fetched =
            stage_page(line, transfer, {transfer.source, transfer.to}, number, page, &unreadable);
        if (unreadable.ino && goes_back)
            fetched = stage_page(line, transfer, transfer.common_there, number, page);
        if (!fetched && !goes_back) {
            LFS_ASSIGN(const bool is_in_vain,
                       is_outdated(line, transfer, fetched.code(), unreadable, left));
            if (is_in_vain) LFS_TRY(give_up(line, transfer));
        }
        ++number;
        LFS_TRY(fetched);
        left -= std::min(left, page.bytes);
        transfer.on_progress(left, *fetched);
        return {};
    };
    LFS_TRY(line.walk(transfer.source, question, stage));
    return resync ? stage_removals(line, transfer, *resync, number) : Status();
}

}  // namespace lumeofs::mirror
