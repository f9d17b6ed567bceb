// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/shared_log.h"

#include <fmt/format.h>

#include "common/base/checksum.h"
#include "metad/consensus/log_format.h"
#include "metad/consensus/log_queue.h"

namespace lumeofs::consensus {
namespace {

constexpr size_t kBlockHeadBytes = 24, kCopyHeadBytes = 32;

Buffer zeroed(uint64_t bytes) {
    Buffer all = Buffer::allocate(bytes);
    std::memset(all.mutable_data(), 0, bytes);
    return all;
}

}  // namespace

std::string volumes_dir(const std::string& data_dir) { return data_dir + "/volumes"; }

std::string dir_of_group(const std::string& data_dir, uint32_t group) {
    return group == 0 ? data_dir : fmt::format("{}/{}", volumes_dir(data_dir), group);
}

Result<std::unique_ptr<SharedLog>> SharedLog::open(FileSystem& fs,
                                                   const std::string& data_dir,
                                                   Prng prng,
                                                   uint64_t bytes) {
    std::unique_ptr<SharedLog> log(new SharedLog(fs, data_dir, prng, bytes));
    const std::string dir = volumes_dir(data_dir);
    LFS_TRY(fs.make_dirs(dir));
    LFS_ASSIGN(log->file_, fs.open(dir + "/log", {.create = true, .direct = true}));
    LFS_TRY(log->replay());
    LFS_TRY(log->settle());
    // Space that was written once needs no change of the file system at a sync.
    LFS_ASSIGN(const uint64_t size, log->file_->size());
    LFS_TRY(log->file_->write_at(0, zeroed(size < bytes ? bytes : kLogAlignment).view()));
    LFS_TRY(log->file_->sync());
    LFS_TRY(fs.sync_dir(dir));
    LFS_TRY(fs.sync_dir(data_dir));
    return log;
}

void SharedLog::start_queue(Loop& loop) {
    queue_ = std::make_shared<LogQueue>(fs_, loop, data_dir_);
    file_ = queue_->files.adopt(std::move(file_));
}

std::string SharedLog::path_of(const Segment& segment) const {
    return dir_of_group(data_dir_, segment.group) + "/raft/log/" + segment_name(segment.number);
}

Status SharedLog::replay() {
    Buffer all = Buffer::allocate(bytes_);
    LFS_ASSIGN(const size_t size, file_->read_at(0, all.mutable_view()));
    for (uint64_t at = 0; at + kBlockHeadBytes <= size;) {
        const uint8_t* block = all.data() + at;
        const auto round = get_le<uint64_t>(block);
        const auto length = get_le<uint32_t>(block + 8);
        if (round != get_le<uint64_t>(all.data()) || length > size - at - kBlockHeadBytes) break;
        const View copies(block + kBlockHeadBytes, length);
        if (checksum_seeded(copies, round + at) != get_le<uint64_t>(block + 16)) break;
        LFS_TRY(put_back(copies));
        at += log_aligned(kBlockHeadBytes + length);
    }
    return {};
}

Status SharedLog::put_back(View copies) {
    while (copies.size() >= kCopyHeadBytes) {
        const uint8_t* head = copies.data();
        const Segment segment{
            get_le<uint32_t>(head), get_le<uint64_t>(head + 8), get_le<uint64_t>(head + 16)};
        const size_t length =
            std::min<size_t>(get_le<uint32_t>(head + 4), copies.size() - kCopyHeadBytes);
        Buffer batch = zeroed(log_aligned(length));
        std::memcpy(batch.mutable_data(), head + kCopyHeadBytes, length);
        copies = copies.subspan(kCopyHeadBytes + length);
        const auto file = fs_.open(path_of(segment), {});
        if (file.code() == Errc::noent) continue;
        LFS_TRY(file.status());
        Bytes first(kLogAlignment);
        LFS_TRY((*file)->read_at(0, first).status());
        const auto header = decode_segment_header(first, segment.log_id);
        if (!header || header->number != segment.number) continue;
        LFS_TRY((*file)->write_at(get_le<uint64_t>(head + 24), batch.view()));
        behind_.insert(segment);
    }
    return {};
}

void SharedLog::add(const Segment& segment, uint64_t offset, View batch) {
    uint8_t head[kCopyHeadBytes];
    put_le(head, segment.group);
    put_le(head + 4, static_cast<uint32_t>(batch.size()));
    put_le(head + 8, segment.log_id);
    put_le(head + 16, segment.number);
    put_le(head + 24, offset);
    copies_.insert(copies_.end(), std::begin(head), std::end(head));
    copies_.insert(copies_.end(), batch.begin(), batch.end());
    added_.insert(segment);
}

Status SharedLog::sync(const Segment& own, File& file) {
    if (!failure_.is_ok() || added_.empty()) return failure_;
    if (added_.size() == 1 && *added_.begin() == own) {
        failure_ = file.sync();
    } else {
        behind_.insert(added_.begin(), added_.end());
        failure_ = end_ + kBlockHeadBytes + copies_.size() <= bytes_ ? write_block() : settle();
    }
    copies_.clear();
    added_.clear();
    return failure_;
}

Status SharedLog::write_block() {
    Buffer block = zeroed(log_aligned(kBlockHeadBytes + copies_.size()));
    put_le(block.mutable_data(), round_);
    put_le(block.mutable_data() + 8, static_cast<uint32_t>(copies_.size()));
    put_le(block.mutable_data() + 16, checksum_seeded(copies_, round_ + end_));
    std::memcpy(block.mutable_data() + kBlockHeadBytes, copies_.data(), copies_.size());
    LFS_TRY(file_->write_at(end_, block.view()));
    end_ += block.size();
    return file_->sync();
}

Status SharedLog::settle() {
    for (const Segment& segment : std::exchange(behind_, {})) {
        const auto sync_segment = [&fs = fs_, path = path_of(segment)] {
            const auto file = fs.open(path, {});
            return file ? (*file)->sync() : file.code() == Errc::noent ? Status() : file.status();
        };
        if (queue_) {
            queue_->files.queue().write({sync_segment});
        } else {
            LFS_TRY(sync_segment());
        }
    }
    round_ = prng_.next() | 1;
    end_ = 0;
    return {};
}

}  // namespace lumeofs::consensus
