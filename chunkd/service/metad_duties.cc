// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/metad_duties.h"

#include <utility>

#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/wire/codec.h"
#include "common/wire/lost_pages.h"

namespace lumeofs::chunkd {

namespace {

constexpr Nanos kReportEvery = 3600 * kSecond;
constexpr size_t kDisplacedNamed = 128;  // in a heartbeat; the leader queues them in one command

uint64_t class_layout(const std::vector<std::unique_ptr<wire::DiskInfoT>>& disks) {
    uint64_t sum = 0;
    for (const auto& disk : disks) {
        const int drain = !disk->draining ? 0 : disk->chunks > 0 ? 1 : 2;
        const std::string text = fmt::format("{} {} {}", disk->uuid, disk->storage_class, drain);
        if (!disk->failed) sum += checksum(as_view(text));
    }
    return sum;
}

}  // namespace

MetadDuties::MetadDuties(
    Loop& loop, store::ChunkStore& store, replication::Driver& driver, NodeId self, Needs needs)
    : loop_(loop),
      store_(store),
      driver_(driver),
      self_(self),
      needs_(std::move(needs)),
      report_(loop,
              store,
              self,
              driver.group(),
              {needs_.call,
               [this](const wire::ChunkGrantT& grant) { driver_.adopt(grant, {}); },
               [this](ChunkId end) { driver_.reported_to(end); }}),
      group_(std::make_unique<GroupDuties>(loop, driver, 0, needs_.beat_soon)) {
    driver_.on_write_decided([this] { group_->on_write_decided(); });
}

MetadDuties::~MetadDuties() { driver_.on_write_decided({}); }

void MetadDuties::start(const wire::RegisterReplyT& reply) {
    // A new generation may begin with a lower term.
    const bool anew =
        generation_of(Incarnation{reply.incarnation}) != generation_of(Incarnation{incarnation_});
    incarnation_ = reply.incarnation;
    nodes_version_ = reply.nodes_version;
    group_ =
        std::make_unique<GroupDuties>(loop_, driver_, anew ? 0 : group_->term(), needs_.beat_soon);
    report_.begin(incarnation_, true);
}

void MetadDuties::stop() {
    group_->stop();
    report_.stop();
}

std::vector<std::unique_ptr<wire::DiskInfoT>> MetadDuties::disks() const {
    std::vector<std::unique_ptr<wire::DiskInfoT>> disks;
    for (const store::DiskInfo& disk : store_.disks()) {
        if (disk.removed) continue;
        auto info = std::make_unique<wire::DiskInfoT>();
        info->path = disk.dir;
        info->uuid = disk.uuid;
        info->total_bytes = disk.space.total_bytes;
        info->free_bytes = disk.space.free_bytes;
        info->chunks = disk.chunks;
        info->failed = disk.state != store::DiskState::ok;
        info->log = disk.log;
        info->slow = disk.slow;
        info->counting = disk.counting;
        // The node's totals leave the other disks out.
        if (!info->failed && !disk.draining) info->file_system = disk.file_system;
        info->unallocated_bytes = disk.space.unallocated_bytes;
        info->storage_class = disk.storage_class.value;
        info->used_bytes = disk.space.used_bytes;
        info->draining = disk.draining;
        disks.push_back(std::move(info));
    }
    return disks;
}

void MetadDuties::fill_heartbeat(wire::HeartbeatT* beat) {
    beat->node = self_.value;
    beat->incarnation = incarnation_;
    group_->fill_heartbeat(beat);
    const store::DiskSpaceInfo space = store_.space();
    beat->total_bytes = space.total_bytes;
    beat->free_bytes = space.free_bytes;
    beat->chunks = store_.chunk_count();
    beat->disks = disks();
    beat->class_layout = class_layout(beat->disks);
    if (displaced_.empty()) displaced_ = store_.take_displaced(driver_.group(), kDisplacedNamed);
    names_displaced_ = !displaced_.empty() && loop_.now() >= displaced_due_;
    if (names_displaced_) {
        for (const ChunkId chunk : displaced_) beat->displaced.push_back(chunk.value);
    }
    beat->slow_chunks = driver_.slow_chunks();
    beat->nodes_version = nodes_version_;
    beat->used_bytes = space.used_bytes;
    beat->suspected_chunks = driver_.suspected_chunks();
    beat->lost_chunks = driver_.lost_chunks().size();
    // A chunk that awaits a disk is named but not counted. The count raises CHUNKS_LOST; the name
    // makes metad keep the replicas of former members, and search them.
    wire::fill_lost_page(
        {&driver_.lost_chunks(), &driver_.chunks_awaiting_disk()}, lost_answered_, beat);
    lost_sent_ = beat->lost_through;
}

void MetadDuties::on_beat(const wire::HeartbeatReplyT& reply) {
    if (names_displaced_) displaced_.clear();
    lost_answered_ = lost_sent_;
    // Another leader knows nothing of what we hold. Only a heartbeat's reply names the term.
    const bool reported_to_unknown = group_->term() == 0 && report_.has_progressed();
    if (group_->on_beat(reply) || reported_to_unknown) report_.begin_staggered();
    if (loop_.now() - report_.begun_at() >= kReportEvery) report_holdings();
    if (reply.nodes_version != nodes_version_ && !reply.nodes.empty()) {
        nodes_version_ = reply.nodes_version;
        needs_.learn_nodes(reply.nodes);
    }
}

void MetadDuties::on_beat_lost() {
    // A heartbeat with displaced chunks waits for a commit, which must not cost the lease.
    displaced_due_ = loop_.now() + kNodeLease;
    group_->on_beat_lost();
}

void MetadDuties::report_holdings() { report_.begin(incarnation_, false); }

}  // namespace lumeofs::chunkd
