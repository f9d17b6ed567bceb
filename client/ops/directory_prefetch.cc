// SPDX-License-Identifier: Apache-2.0
#include "client/ops/directory_prefetch.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/wire/bounds.h"

namespace lumeofs::client {
namespace {

constexpr size_t kFilesAhead = 16;
constexpr uint64_t kPrefetchedBytesMax = uint64_t{256} << 10;
constexpr uint64_t kDataCreditMax = 2 * kFilesAhead * kPrefetchedBytesMax;
static_assert(kPrefetchedBytesMax / kBlockSize <= UINT8_MAX);
constexpr size_t kOpensPerBatchEarned = 8;
constexpr size_t kExaminedPerBatch = 256;
// Most listings lead to no open, so they get only a part of the budget.
constexpr uint64_t kListingsShare = 8, kListingsBytesMin = 16 * 1024;

}  // namespace

DirectoryPrefetch::DirectoryPrefetch(MetadataBudget& budget,
                                     KnownNames& names,
                                     Inodes& inodes,
                                     OpenFiles& files,
                                     ViewFiles& view_files,
                                     Reader& reader)
    : names_(names),
      inodes_(inodes),
      files_(files),
      view_files_(view_files),
      reader_(reader),
      data_credit_bytes_(2 * kPrefetchedBytesMax),  // the first prediction precedes its read
      account_(budget, [this](uint64_t bytes) { evict(bytes); }) {
    names_.on_listing_kept = [this](const auto& page, uint64_t cookie) { learn(page, cookie); };
    reader_.on_read = [this](Handle& handle, uint64_t bytes) { note_read(handle, bytes); };
}

// --- listings

Done<DirPage> DirectoryPrefetch::listing(InodeId dir, Done<DirPage> done) {
    if (ViewNumbers::is_view(dir) && !view_files_.is_in_snapshot(dir)) return done;
    return [this, dir, done = std::move(done)](Result<DirPage> page) {
        if (!page) return done(std::move(page));
        for (const DirEntry& entry : page->entries) {
            if (entry.type != S_IFREG >> 12) continue;
            add(dir, entry.ino);
            if (File* file = listed_.find(entry.ino)) file->use = Use::none;
        }
        done(std::move(page));
    };
}

// This includes the listings that lookups cause, so a program may take its names from elsewhere.
void DirectoryPrefetch::learn(const wire::MetaReplyT& page, uint64_t cookie) {
    const InodeId dir{page.attr->ino};
    const Directory* old = directories_.find(dir);
    if (cookie == 0 && old && old->version != page.attr->version) forget(dir);
    for (const auto& entry : page.entries) {
        if (entry->type == S_IFREG >> 12) add(dir, InodeId{entry->ino});
    }
    if (Directory* now = directories_.find(dir); now && cookie == 0)
        now->version = page.attr->version;
}

uint64_t DirectoryPrefetch::bytes_of(const Directory& directory) {
    if (directory.files.empty()) return 0;
    return DenseTable<Directory>::kBytesPerRow + directory.files.capacity() * sizeof(InodeId) +
           directory.files.size() * DenseTable<File>::kBytesPerRow;
}

void DirectoryPrefetch::add(InodeId dir, InodeId ino) {
    if (const File* known = listed_.find(ino); known && known->directory == dir) return;
    const uint64_t most = std::max(kListingsBytesMin, account_.budget().limit() / kListingsShare);
    if (account_.bytes() > most) {
        const InodeId victim = directories_[random_.below(directories_.size())].ino;
        if (victim == dir) return;  // a huge directory keeps its beginning
        forget(victim);
    }
    if (!directories_.contains(dir)) directories_.put({dir});
    Directory& directory = *directories_.find(dir);
    const uint64_t before = bytes_of(directory);
    listed_.put({ino, dir, static_cast<uint32_t>(directory.files.size())});
    directory.files.push_back(ino);
    account_.add(bytes_of(directory) - before);
}

void DirectoryPrefetch::forget(InodeId dir) {
    const std::optional<Directory> directory = directories_.take(dir);
    if (!directory) return;
    account_.remove(bytes_of(*directory));
    for (const InodeId ino : directory->files) {
        if (const File* file = listed_.find(ino); file && file->directory == dir) listed_.take(ino);
    }
}

void DirectoryPrefetch::evict(uint64_t bytes) {
    const uint64_t target = account_.bytes() - std::min(account_.bytes(), bytes);
    while (account_.bytes() > target) forget(directories_[random_.below(directories_.size())].ino);
}

// --- opens

void DirectoryPrefetch::opened(const Caller& caller, InodeId ino) {
    const InodePtr inode = inodes_.find(ino);
    const bool is_first = inode && (std::exchange(inode->opened_ahead, false) || !inode->held);
    File* file = listed_.find(ino);
    if (!file) return;
    Directory& directory = *directories_.find(file->directory);
    if (!names_.counts({}) || !names_.attr(directory.ino)) return;  // it is being changed
    if (directory.first_opens < kOpensPerBatchEarned) directory.next_in_batch = file->position;
    const bool is_new = file->use != Use::opened;
    const std::vector<InodeId> predicted = predict(directory, *file);
    if (ViewNumbers::is_view(ino)) {
        opened_in_snapshot(directory, *file, is_new || !view_files_.tracks(ino));
    } else if (is_first && ++directory.first_opens % kOpensPerBatchEarned == 0 &&
               files_.may_open_ahead()) {
        open_batch(directory);
    }
    for (const InodeId next : predicted) fetch(next, caller.author.uid);
}

// When memory is short, random opens would displace cached files by layouts that nobody uses.
void DirectoryPrefetch::opened_in_snapshot(Directory& directory, const File& file, bool is_first) {
    if (!is_first || directory.first_opens++ % kOpensPerBatchEarned != 0) return;
    const MetadataBudget& budget = account_.budget();
    if (file.earning_blocks > 0) {
        directory.next_in_batch = file.position;
        open_batch(directory);
    } else if (directory.first_opens == 1 || budget.bytes() < budget.limit() / 4 * 3) {
        open_batch(directory);
    }
}

bool DirectoryPrefetch::is_small(InodeId ino) const {
    const std::optional<Attr> attr = names_.attr(ino);
    return attr && attr->size <= kPrefetchedBytesMax;
}

void DirectoryPrefetch::open_batch(Directory& directory) {
    const bool is_view = ViewNumbers::is_view(directory.ino);
    std::vector<InodeId> batch;
    size_t left = std::min(directory.files.size(), kExaminedPerBatch);
    for (; left > 0 && batch.size() < kMaxOpensPerBatch; --left) {
        const InodeId ino = directory.files[directory.next_in_batch++ % directory.files.size()];
        if (is_view ? view_files_.tracks(ino) : inodes_.tracks(ino)) continue;
        if (!is_small(ino) || names_.log().position_of(ino) != 0) continue;
        if (std::ranges::find(batch, ino) == batch.end()) batch.push_back(ino);
    }
    if (!batch.empty()) is_view ? view_files_.open_ahead(batch) : files_.open_ahead(batch);
}

// The files to read ahead.
std::vector<InodeId> DirectoryPrefetch::predict(Directory& directory, File& opened) {
    std::vector<InodeId> predicted;
    const Use before = std::exchange(opened.use, Use::opened);
    if (before == Use::opened) return predicted;
    const size_t position = opened.position;
    const bool in_order = std::exchange(directory.expected, position + 1) == position;
    if (in_order || before == Use::prefetched) {
        credit_ = std::min(credit_ + 2, 2 * kFilesAhead);
        opened.earning_blocks = kPrefetchedBytesMax / kBlockSize;
    }
    const size_t end = std::min(directory.files.size(), position + 1 + kFilesAhead);
    for (size_t i = position + 1; i < end && credit_ > 0; ++i) {
        File* next = listed_.find(directory.files[i]);
        if (!next || next->use != Use::none || !names_.cache().has_attr(next->ino)) continue;
        next->use = Use::prefetched;
        --credit_;
        predicted.push_back(next->ino);
    }
    return predicted;
}

void DirectoryPrefetch::fetch(InodeId ino, uint32_t user) {
    const InodePtr known = inodes_.find(ino);
    if (!is_small(ino) || (known && !known->opened_ahead)) return;
    if (ViewNumbers::is_view(ino)) {
        return view_files_.prepare(
            ino, [this, user](const InodePtr& inode) { fetch_data(inode, user); });
    }
    files_.open(
        {}, ino, OpenMode::kDirect | OpenMode::kInternal, [this, user](const Result<Opened>& file) {
            if (!file) return;
            const InodePtr inode = inodes_.handle(file->handle)->inode;
            const File* listed = listed_.find(inode->ino);
            inode->opened_ahead = listed && listed->use == Use::prefetched;
            if (!inode->opens.is_cacheable()) credit_ = 0;  // this leader shares no read leases
            if (inode->lease.mode() == wire::LeaseMode::read && !inode->held->small() &&
                !inode->retained.is_current())
                fetch_data(inode, user);
            files_.release(file->handle);
        });
}

void DirectoryPrefetch::fetch_data(const InodePtr& inode, uint32_t user) {
    const uint64_t bytes = std::min(inode->held->size, kPrefetchedBytesMax);
    if (bytes > data_credit_bytes_) {
        if (File* file = listed_.find(inode->ino)) file->lacked_credit = true;
        return;
    }
    data_credit_bytes_ -= bytes;
    inode->held->cache.set_user(user);
    reader_.prefetch(inode, 0, bytes);
}

void DirectoryPrefetch::note_read(Handle& handle, uint64_t bytes) {
    const Inode& inode = *handle.inode;
    File* file = listed_.find(inode.ino);
    if (!file || !inode.held) return;
    // The files before it were not read to their ends.
    if (std::exchange(file->lacked_credit, false)) handle.read_ahead.expect_no_stream();
    const uint64_t asked = (std::min(bytes, inode.held->size) + kBlockSize - 1) / kBlockSize;
    const uint64_t blocks = std::min<uint64_t>(asked, file->earning_blocks);
    file->earning_blocks = static_cast<uint8_t>(file->earning_blocks - blocks);
    data_credit_bytes_ = std::min(data_credit_bytes_ + 2 * blocks * kBlockSize, kDataCreditMax);
}

}  // namespace lumeofs::client
