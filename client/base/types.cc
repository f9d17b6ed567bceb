// SPDX-License-Identifier: Apache-2.0
#include "client/base/types.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

namespace lumeofs::client {

void ReadData::join() {
    if (parts.size() < 2) return;
    Buffer all = Buffer::allocate(size);
    uint8_t* to = all.mutable_data();
    for (const Buffer& part : parts) {
        std::memcpy(to, part.data(), part.size());
        to += part.size();
    }
    parts.assign(1, std::move(all));
}

std::vector<DataRange> all_but(std::vector<DataRange> taken, DataRange whole) {
    std::ranges::sort(taken, {}, &DataRange::offset);
    taken.push_back({whole.end(), 0});
    std::vector<DataRange> rest;
    uint64_t from = whole.offset;
    for (const DataRange& one : taken) {
        if (from < one.offset) rest.push_back({from, one.offset - from});
        from = std::max(from, one.end());
    }
    return rest;
}

std::string FenceStatus::group_text() const {
    return author.group == 0 ? "" : fmt::format("control group {}", author.group);
}

std::string FenceStatus::text() const {
    std::string numbers;
    for (const InodeId ino : inodes) numbers += " " + ino.to_string();
    return fmt::format(
        "user {}{} has lost changes to inode{}{}{}, and {} {}rename or link files",
        author.uid,
        author.group == 0 ? "" : " in " + group_text(),
        count == 1 ? "" : "s",
        numbers,
        count > inodes.size() ? fmt::format(" and {} more", count - inodes.size()) : "",
        binds_all ? "nobody can" : "cannot",
        std::string(stops_creation ? "create, " : "") +
            (stops_removal ? "remove, truncate, " : ""));
}

std::string ClientStatus::text() const {
    std::string lines = fmt::format(
        "session {} leader {} lease {} open {} dirty_bytes {} cached_bytes {} meta_requests {} "
        "chunk_requests {} retries {} corrupt_reads {} writes_lost {}\n"
        "changes_logged {} changes_lost {} recalls_waited_out {} recovery_pending {}\n"
        "metadata_bytes {} metadata_evicted_bytes {}\n",
        session,
        leader,
        lease_valid ? "valid" : "lost",
        open_handles,
        dirty_bytes,
        cached_bytes,
        meta_requests,
        chunk_requests,
        retries,
        corrupt_reads,
        writes_lost,
        changes_logged,
        changes_lost,
        recalls_waited_out,
        recovery_pending,
        metadata_bytes,
        metadata_evicted_bytes);
    if (!ignores_syncfs.empty()) lines += "syncfs does not wait: " + ignores_syncfs + "\n";
    for (const FenceStatus& fence : fences) lines += "fenced: " + fence.text() + "\n";
    for (const InodeId ino : marked)
        lines += "marked: inode " + ino.to_string() + " has lost data\n";
    for (const auto& op : waiting) {
        lines += fmt::format("waiting {} inode {} pid {} for {} ms{}{}\n",
                             op.name,
                             op.ino.value,
                             op.pid,
                             op.waited / kMillisecond,
                             op.waits_for.empty() ? "" : ": ",
                             op.waits_for);
    }
    return lines;
}

}  // namespace lumeofs::client
