// SPDX-License-Identifier: Apache-2.0
#include "client/ops/salvage.h"

#include <sys/stat.h>

#include <algorithm>
#include <set>
#include <utility>

#include "client/rpc/convert.h"
#include "common/base/log.h"
#include "common/wire/gateway_session.h"

namespace lumeofs::client {
namespace {

constexpr size_t kStoreCopiesMax = 256;
constexpr uint64_t kStoreBytesMax = 1 << 30;
constexpr Nanos kSalvageRetry = 2 * kSecond;
constexpr int kSalvageDoublingsMax = 3;  // while the cluster is full
constexpr uint32_t kOpenWriteOnly = 1;
constexpr const char* kReportName = "UNAPPLIED-CHANGES";

}  // namespace

void Salvage::add(const Inode& inode) {
    if (!inode.held || !inode.dirty() || inode.held->attr.nlink == 0) return;
    if (std::ranges::find(queue_, inode.ino, &File::copy) != queue_.end()) return;
    File file{inode.shown(), inode.unwritten.tail(), {}, {}};
    // The copy of a small file includes its older contents.
    const bool reveals = inode.held->is_inline && inode.held->attr.size > 0;
    if (const auto& author = inode.writers.owner();
        author && author->uid != file.attr.uid && (author->may_read || !reveals)) {
        file.attr.uid = author->uid;
        file.attr.gid = author->gid;
    }
    for (const WriteBuffer::Piece& piece : inode.unwritten.buffer().overlay(0, kFileSizeLimit))
        file.pieces.push_back(piece);
    if (inode.held->small() && !inode.held->inline_data.empty())
        file.pieces.push_back({0, Buffer::copy_of(inode.held->inline_data)});
    if (const uint64_t size = inode.held->size; inode.held->reserves_tail()) {
        std::erase_if(file.pieces, [size](const auto& piece) { return piece.offset >= size; });
        for (WriteBuffer::Piece& piece : file.pieces)
            piece.data = piece.data.slice(0, std::min(piece.end(), size) - piece.offset);
    }
    if (!file.pieces.empty()) enqueue(std::move(file));
}

void Salvage::add(const std::deque<NameLog::Entry>& dropped) {
    std::set<uint64_t> removed;
    for (const NameLog::Entry& entry : dropped) {
        if (!entry.op.op.AsMake()) removed.insert(entry.op.ino);
    }
    for (const NameLog::Entry& entry : dropped) {
        const wire::LoggedOpT& logged = entry.op;
        if (const auto* rename = logged.op.AsRename())
            paths_.remember(InodeId{logged.subject},
                            {InodeId{rename->new_parent}, rename->new_name});
        const auto* make = logged.op.AsMake();
        if (!make) continue;
        paths_.remember(InodeId{logged.ino}, {InodeId{make->parent}, make->name});
        // A file with data is saved when its inode is dropped.
        const InodeId ino{logged.ino};
        const InodePtr inode = inodes_.find(ino);
        const bool has_data = (inode && inode->shown().size > 0) ||
                              std::ranges::any_of(queue_, [ino](const File& one) {
                                  return one.attr.ino == ino || one.copy == ino;
                              });
        if (has_data || removed.contains(logged.ino)) continue;
        File file;
        file.attr.ino = ino;
        file.attr.mode = make->mode & ~(logged.caller->umask & 0777);
        file.attr.uid = logged.caller->uid;
        file.attr.gid = logged.caller->gid;
        file.link_target = make->target;
        enqueue(std::move(file));
    }
    for (const NameLog::Entry& entry : dropped) report(entry);
}

void Salvage::on_failure(Inode& inode, Errc why) {
    Unwritten& changes = inode.unwritten;
    // No call reports the loss of stores, but a program that retries must not fill the memory.
    const bool saves_stores = inode.pages.has_stores() && queue_.size() < kStoreCopiesMax &&
                              pending_bytes() < kStoreBytesMax;
    const bool is_saved = changes.was_closed_early() || saves_stores;
    if (why == Errc::nospc && !is_saved && changes.dirty_since() >= outage_ended_) return;
    if (changes.take_for_salvage()) add(inode);
}

void Salvage::report(const NameLog::Entry& entry) {
    if (entry.done) return;
    const wire::CallerT& caller = *entry.op.caller;
    const auto open = std::find_if(queue_.rbegin(), queue_.rend(), [&](const File& file) {
        return !file.changes.empty() && file.pieces.empty() && file.attr.uid == caller.uid;
    });
    if (open != queue_.rend()) return open->changes.push_back(unapplied_change(entry));
    File file;
    file.attr.mode = S_IFREG | 0600;
    file.attr.uid = caller.uid;
    file.attr.gid = caller.gid;
    file.attr.mtime = FileTime::of(entry.op.time_ns);
    file.changes = {unapplied_change(entry)};
    enqueue(std::move(file));
}

void Salvage::enqueue(File file) {
    if (wire::is_disposable_session(options_.mount_path)) return;
    queue_.push_back(std::move(file));
    if (queue_.size() > 1) return;
    progressed_at_ = loop_.now();
    loop_.post([this] { start(); });
}

void Salvage::when_saved(StatusDone done) {
    if (progressing()) return waiting_.push_back(std::move(done));
    if (queue_.empty()) return done(Status());
    // Its caller can tell a lack of space, which deleting files cures.
    done(Status(refusal_.code() == Errc::nospc ? Errc::nospc : Errc::io,
                "files could not be saved in a recovery directory"));
}

uint64_t Salvage::pending_bytes() const {
    uint64_t bytes = 0;
    for (const File& file : queue_) {
        for (const WriteBuffer::Piece& piece : file.pieces) bytes += piece.data.size();
    }
    return bytes;
}

std::string Salvage::waits_for() const {
    return "a recovery directory" + (refusal_.is_ok() ? "" : " (" + refusal_.to_string() + ")");
}

void Salvage::start() {
    const File& file = queue_.front();
    if (file.copy) {  // a further loss may have left it incomplete
        return files_.open(file.owner(),
                           file.copy,
                           kOpenWriteOnly | OpenMode::kAsStored,
                           [this](const Result<Opened>& opened) {
                               if (!opened && opened.code() != Errc::io) queue_.front().copy = {};
                               on_opened(opened);
                           });
    }
    const bool is_report = !file.changes.empty(), is_directory = S_ISDIR(file.attr.mode);
    if (is_report && file.pieces.empty()) return compose_report(0, 0);
    // A directory is created as the parent of a name that stays unused.
    const Location origin = is_report ? Location{paths_.root(), kReportName}
                                      : Location{file.attr.ino, is_directory ? "unused" : ""};
    paths_.prepare(file.owner(), origin, [this, is_directory](const Result<Location>& location) {
        location && !is_directory ? create(*location) : finish(location.status());
    });
}

void Salvage::compose_report(size_t change, size_t path) {
    File& file = queue_.front();
    if (change == file.changes.size()) {
        const Buffer text = Buffer::copy_of(as_view(std::exchange(report_text_, {})));
        for (uint64_t at = 0; at < text.size(); at += kMaxIoBytes)
            file.pieces.push_back(
                {at, text.slice(at, std::min<uint64_t>(kMaxIoBytes, text.size() - at))});
        return start();
    }
    const UnappliedChange& line = file.changes[change];
    if (path == 0) report_text_ += line.verb;
    if (path == line.paths.size()) {
        report_text_ += line.details + "\n";
        return compose_report(change + 1, 0);
    }
    paths_.describe(line.paths[path], [=, this](const std::string& text) {
        report_text_ += " " + quoted_bytes(text);
        compose_report(change, path + 1);
    });
}

void Salvage::create(const Location& location) {
    const File& file = queue_.front();
    if (!file.pieces.empty()) {
        return files_.create(file.owner(),
                             location.parent,
                             location.name,
                             0600,
                             kOpenWriteOnly | OpenMode::kExclusive,
                             [this](const Result<Opened>& opened) { on_opened(opened); });
    }
    wire::MakeT op;
    op.parent = location.parent.value;
    op.name = location.name;
    op.mode = file.attr.mode & (S_IFMT | 0777);
    op.target = file.link_target;
    op.exclusive = true;
    changes_.carry_out(
        file.owner(), std::move(op), [this](const MetaAnswer& answer) { finish(answer.status); });
}

void Salvage::on_opened(const Result<Opened>& opened) {
    if (!opened) return finish(opened.status());
    queue_.front().copy = opened->attr.ino;
    handle_ = inodes_.handle(opened->handle);
    write_from(0);
}

void Salvage::write_from(size_t piece) {
    const File& file = queue_.front();
    if (piece == file.pieces.size()) {
        return writer_.fsync(file.owner(), handle_, false, [this](const Status& status) {
            loop_.post([this, status] { status.is_ok() ? set_attributes() : finish(status); });
        });
    }
    const WriteJob job{file.pieces[piece].offset, file.pieces[piece].data};
    writer_.write(file.owner(), handle_, job, [this, piece](const Result<uint64_t>& written) {
        loop_.post([=, this] { written ? write_from(piece + 1) : finish(written.status()); });
    });
}

// Without the set-ID bits: the writer of the data need not be its owner.
void Salvage::set_attributes() {
    const File& file = queue_.front();
    SetAttrs attrs;
    attrs.mode = file.attr.mode & 0777;
    attrs.mtime = file.attr.mtime;
    changes_.carry_out(file.owner(), to_wire(file.copy, attrs), [this](const MetaAnswer& answer) {
        inodes_.learn(answer.reply);
        finish(answer.status);
    });
}

void Salvage::finish(const Status& status) {
    if (handle_) files_.release(std::exchange(handle_, nullptr)->id);
    // A further loss fails the attempt that is under way. Only a second failure is a refusal.
    is_second_try_ = !status.is_ok() && refusal_.is_ok() && !is_second_try_;
    if (is_second_try_) return loop_.post([this] { start(); });
    File file = std::move(queue_.front());
    queue_.pop_front();
    const std::string what = file.changes.empty()
                                 ? "the unwritten data of inode " + file.attr.ino.to_string()
                                 : kReportName;
    if (status.is_ok()) {
        LFS_LOG(warn, "saved {} in the recovery directory of user {}", what, file.attr.uid);
        progressed_at_ = loop_.now();
    } else {
        if (refusal_.is_ok())
            LFS_LOG(error,
                    "cannot save {} in a recovery directory; retrying: {}",
                    what,
                    status.to_string());
        queue_.push_back(std::move(file));
    }
    refusal_ = status;
    const Nanos pause = status.is_ok() ? 0 : kSalvageRetry << backoff_;
    if (!queue_.empty()) loop_.after(pause, [this] { start(); });
    backoff_ = status.code() == Errc::nospc ? std::min(backoff_ + 1, kSalvageDoublingsMax) : 0;
    for (StatusDone& done : std::exchange(waiting_, {})) when_saved(std::move(done));
}

}  // namespace lumeofs::client
