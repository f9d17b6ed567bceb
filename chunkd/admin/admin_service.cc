// SPDX-License-Identifier: Apache-2.0
#include "chunkd/admin/admin_service.h"

#include "chunkd/admin/disk_routes.h"
#include "chunkd/admin/inventory.h"
#include "chunkd/admin/verify_copy.h"
#include "chunkd/replication/base/configuration.h"
#include "chunkd/replication/base/restore_hints.h"
#include "chunkd/replication/shards/shard_store.h"
#include "common/admin/figures.h"
#include "common/admin/process_routes.h"
#include "common/base/log.h"
#include "common/base/release.h"
#include "common/base/words.h"

namespace lumeofs::chunkd {
namespace {

constexpr size_t kBadBlocksNamed = 50;
constexpr uint32_t kOldCopiesPerPage = 200;
constexpr uint32_t kTrashLookedAt = 2'000;  // the rest is taken to be like these

std::vector<store::DiskInfo> disks_of(const Here& here) {
    return here.driver ? here.driver->store().disks() : std::vector<store::DiskInfo>();
}

// Read and written.
std::pair<double, double> mbps_of(Here& here) {
    const store::ChunkStore& store = here.driver->store();
    double read = 0, written = 0;
    for (size_t i = 0, count = disks_of(here).size(); i < count; ++i) {
        read += store.reads(i).rate.per_second(here.loop.now());
        written += store.writes(i).rate.per_second(here.loop.now());
    }
    return {as_mbps(read), as_mbps(written)};
}

void health(Here& here, const ApiRequest&, const ApiDone& done) {
    auto disks = disks_of(here);
    std::erase_if(disks, [](const store::DiskInfo& disk) { return disk.removed; });
    const auto good = std::ranges::count(disks, store::DiskState::ok, &store::DiskInfo::state);
    const bool serving = here.metad.lease_valid();
    done({serving ? 200 : 503,
          {{"status",
            serving                   ? "ok"
            : here.metad.registered() ? "no_lease"
                                      : "not_registered"},
           {"node_id", here.name},
           {"serving", serving},
           {"release", own_release().name},
           {"lease_ms", here.metad.lease_left() / kMillisecond},
           {"disks", {{"ok", good}, {"failed", std::ssize(disks) - good}}}}});
}

uint64_t repaired_blocks(Here& here) {
    uint64_t count = 0;
    for (uint32_t group = 0; group <= kLastGroup; ++group) {
        if (const replication::Driver* driver = here.driver_of(group))
            count += driver->statistics().repaired_blocks;
    }
    return count;
}

Json encryption_json(const EncryptionGate& gate) {
    const std::vector<std::string>& places = gate.plain_places();
    return {{"required", gate.is_required()},
            {"plain_places", std::vector<Json>(places.begin(), places.end())}};
}

void status(Here& here, const ApiRequest&, const ApiDone& done) {
    const store::ChunkStore& store = here.driver->store();
    std::vector<Json> disks;
    std::string stalling;
    for (const store::DiskInfo& disk : store.disks()) {
        if (disk.removed) continue;
        if (disk.slow) stalling += (stalling.empty() ? "" : ", ") + disk.dir;
        const bool good = disk.state == store::DiskState::ok;
        disks.push_back(
            {{"path", disk.dir},
             {"uuid", disk.uuid},
             {"state", good ? "ok" : "failed"},
             {"total_bytes", disk.space.total_bytes},
             {"free_bytes", disk.space.free_bytes},
             {"chunks", disk.chunks},
             {"error", Json::unless_empty(disk.reason)},
             {"encryption", disk_encryption(here, disk)},
             {"file_system",
              good && disk.file_system != 0 ? Json(std::to_string(disk.file_system)) : Json()}});
    }
    const std::vector<store::BadBlock> bad = store.quarantine();
    std::vector<Json> first_bad;
    for (size_t i = 0; i < std::min(bad.size(), kBadBlocksNamed); ++i)
        first_bad.push_back({{"chunk", bad[i].chunk.to_string()}, {"block", bad[i].block}});
    const auto [read, written] = mbps_of(here);
    const store::StoreStats totals = store.stats();
    uint64_t read_bytes = 0, written_bytes = 0;
    for (size_t i = 0, count = disks_of(here).size(); i < count; ++i) {
        read_bytes += store.reads(i).bytes;
        written_bytes += store.writes(i).bytes;
    }
    done(
        {200,
         process_json(here.name, here.loop, *here.transport, here.http)
             .merge({{"role", "chunkd"},
                     {"is_open", here.is_open},
                     {"key_generation", here.keys ? Json(here.keys->current().generation) : Json()},
                     {"settings", here.settings()},
                     {"encryption", encryption_json(*here.encryption)},
                     {"chunks", store.chunk_count()},
                     {"bad_blocks", bad.size()},
                     {"first_bad_blocks", first_bad},
                     {"read_mbps", read},
                     {"write_mbps", written},
                     {"read_bytes", read_bytes},
                     {"written_bytes", written_bytes},
                     {"io_latency_ms", as_ms(store.disk_p99())},
                     {"stalling", Json::unless_empty(stalling)},
                     {"reads", totals.reads},
                     {"writes", totals.writes},
                     {"corrupt_blocks", totals.bad_blocks_seen},
                     {"repaired_blocks", repaired_blocks(here)},
                     {"log_bytes", totals.log_live_bytes},
                     {"copied_bytes", here.driver->statistics().filled_blocks * kBlockSize},
                     {"disks", disks}})});
}

void stats(Here& here, const ApiRequest&, const ApiDone& done) {
    const store::ChunkStore& store = here.driver->store();
    std::vector<Json> disks;
    size_t number = 0;
    for (const store::DiskInfo& disk : store.disks()) {
        const store::DiskIo& reads = store.reads(number);
        const store::DiskIo& writes = store.writes(number++);
        if (disk.removed) continue;
        Histogram lately = reads.times.lately(here.loop.now());
        lately.add(writes.times.lately(here.loop.now()));
        disks.push_back(
            {{"path", disk.dir},
             {"reads", reads.times.ever().count},
             {"writes", writes.times.ever().count},
             {"bytes", reads.bytes + writes.bytes},
             {"scrubbed_at", disk.scrubbed_at == 0 ? Json() : Json(date_text(disk.scrubbed_at))},
             {"p50_ms", as_ms(lately.quantile(0.5))},
             {"p99_ms", as_ms(lately.quantile(0.99))}});
    }
    done({200, stats_json(here.requests).set("disks", disks)});
}

void slow_requests(Here& here, const ApiRequest&, const ApiDone& done) {
    std::vector<Json> items;
    for (const RequestStats::Slow& slow : here.requests.slow()) items.push_back(slow_json(slow));
    done(api_list(items));
}

void add_disk_metrics(const store::DiskInfo& disk, Metrics& out) {
    const Json labels = {{"disk", disk.dir}};
    out.gauge("disk_capacity_bytes", "Size of the disk", disk.space.total_bytes, labels);
    out.gauge("disk_used_bytes", "Space that chunks use", disk.space.used_bytes, labels);
    out.gauge("disk_free_bytes", "Space that is left for chunks", disk.space.free_bytes, labels);
    out.counter(
        "scrub_bytes_total", "Bytes that the scrub has verified", disk.scrubbed_bytes, labels);
    out.gauge("scrub_last_completed_seconds",
              "Unix time at which the last complete scrub ended; 0 for never",
              disk.scrubbed_at / kSecond,
              labels);
}

void metrics(Here& here, const ApiRequest&, const ApiDone& done) {
    Metrics out(here.name, here.requests);
    out.counter(
        "heartbeats_total", "Heartbeats acknowledged by a leader", here.metad.beats().answered);
    out.counter("heartbeat_failures_total",
                "Heartbeats that no leader acknowledged",
                here.metad.beats().failed);
    if (here.driver == nullptr) return done(out.answer());
    const store::ChunkStore& store = here.driver->store();
    const auto [read, written] = mbps_of(here);
    out.gauge("chunk_count", "Replicas on this chunk server", store.chunk_count());
    out.gauge("read_throughput_mbps", "MB/s read in the last ten seconds", read);
    out.gauge("write_throughput_mbps", "MB/s written in the last ten seconds", written);
    out.gauge("io_latency_ms",
              "p99 latency of the slowest disk over the last minute",
              as_ms(store.disk_p99()));
    out.counter("disk_blocking_calls_total",
                "Disk calls that bypassed the I/O queue and blocked the server",
                store.stats().blocking_calls);
    out.counter("blocks_corrupt_total",
                "Blocks that did not match their checksums",
                store.stats().bad_blocks_seen);
    const auto disks = store.disks();
    for (size_t i = 0; i < disks.size(); ++i) {
        if (disks[i].removed) continue;
        add_disk_metrics(disks[i], out);
        const store::DiskSpaceInfo& space = disks[i].space;
        out.gauge("disk_usage_percent",
                  "Percentage of the space available to chunks that is in use",
                  percent(space.used_bytes, space.used_bytes + space.free_bytes),
                  {{"disk", disks[i].dir}});
        for (const auto& [dir, io] :
             {std::pair("read", &store.reads(i)), std::pair("write", &store.writes(i))}) {
            const Json labels = {{"disk", disks[i].dir}, {"dir", dir}};
            out.counter("io_bytes_total", "Bytes of chunks", io->bytes, labels);
            out.histogram("disk_io_duration_seconds",
                          "Time for a read, or for a write batch and its sync",
                          io->times.ever(),
                          labels);
        }
    }
    done(out.answer());
}

void list_copies(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t limit, request.limit());
    LFS_OR_ANSWER(const uint64_t after, request.after());
    const auto disks = disks_of(here);
    const auto copies = here.driver->store().list(ChunkId{after}, static_cast<uint32_t>(limit));
    std::vector<Json> items;
    for (const store::ChunkListing& copy : copies) {
        items.push_back({{"id", copy.chunk.to_string()},
                         {"state", copy.doubt == store::Doubt::none ? "ok" : "in_doubt"},
                         {"epoch", copy.epoch.to_string()},
                         {"length_bytes", copy.length},
                         {"disk", disks[copy.disk].dir}});
    }
    done(api_list(items, copies.size() == limit ? copies.back().chunk.value : 0));
}

// By chunk, for those that are here.
void list_classes(Here& here, const ApiRequest& request, const ApiDone& done) {
    Json classes;
    for (const Json& id : request.arguments["chunks"].items()) {
        const ChunkId chunk{parse_number(id.text()).value_or(0)};
        if (const StorageClass found = here.driver->store().class_of(chunk))
            classes.set(id.text(), found.text());
    }
    done({200, {{"id", here.name}, {"classes", classes}}});
}

void verify(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const uint64_t rate, request.number("rate_mbps", 200, 1, 1'000));
    if (request.is_order()) here.upkeep->verify_all(rate * kMegabyte);
    const Upkeep::Round& round = here.upkeep->round();
    const store::ChunkStore& store = here.driver->store();
    Progress task{"verify",
                  round.running        ? "running"
                  : round.started != 0 ? "done"
                                       : "idle",
                  "",
                  round.chunks};
    if (round.running) task.left = std::max(store.chunk_count(), round.chunks) - round.chunks;
    if (task.left > 0) task.bytes_left = store.space().used_bytes / store.chunk_count() * task.left;
    task.per_second = round.chunk_rate.per_second(here.loop.now());
    task.bytes_per_second = round.byte_rate.per_second(here.loop.now());
    task.started = round.started;
    for (const store::DiskInfo& disk : store.disks()) {
        if (disk.state != store::DiskState::ok && !disk.removed)
            task.why = disk.dir + " has failed and is skipped";
    }
    const uint64_t repaired = here.driver->statistics().repaired_blocks - round.repaired_before;
    done({request.is_order() ? 202 : 200,
          task.json().merge({{"id", here.name},
                             {"total", task.done + task.left},
                             {"bad_blocks", round.bad_blocks},
                             {"repaired", std::min(repaired, round.bad_blocks)}})});
}

void garbage(Here& here, const ApiRequest& request, const ApiDone& done) {
    if (request.arguments["now"].flag()) here.upkeep->empty_trash();
    const store::ChunkStore& store = here.driver->store();
    uint64_t copies = 0, bytes = 0, due = 0;
    for (const store::DiskInfo& disk : store.disks())
        copies += disk.state == store::DiskState::ok ? disk.trash : 0;
    const std::vector<store::TrashEntry> first = store.trash(kTrashLookedAt);
    const Nanos due_before = here.upkeep->trash_due_before();
    Nanos oldest = INT64_MAX;
    for (const store::TrashEntry& entry : first) {
        bytes += entry.used_bytes;
        due += entry.removed_at < due_before ? 1 : 0;
        oldest = std::min(oldest, entry.removed_at);
    }
    const auto of_all = [&](uint64_t sum) {
        return first.empty() ? 0 : sum * copies / first.size();
    };
    const Progress task{
        "gc", of_all(due) > 0 ? "running" : "idle", "", here.upkeep->purged(), of_all(due)};
    done({request.is_order() ? 202 : 200,
          task.json().merge({{"copies_waiting", copies},
                             {"bytes_waiting", of_all(bytes)},
                             {"oldest_at", first.empty() ? Json() : Json(date_text(oldest))},
                             {"delay_hours", here.upkeep->trash_delay() / kHour},
                             {"quarantined_bytes", store.quarantine().size() * kBlockSize}})});
}

void describe_remains(store::ChunkStore& store, ChunkId chunk, const ApiDone& done) {
    const auto found = store::Remains::find(store, chunk);
    if (!found) return done(api_error(404, "not_found", found.status().text()));
    const store::ChunkMeta& meta = found->meta;
    if (const auto copy = replication::decode_record(meta.blob);
        copy && (!copy->complete || copy->config.origin))
        return done(api_error(404, "not_found", "this replica was never populated"));
    const std::optional<uint32_t> shard = replication::shard_in(meta);
    const auto hints = replication::RestoreHints::decode(meta.version_vector);
    done({200,
          {{"trash", found->trash},
           {"length_bytes", meta.length},
           {"shard", shard ? Json(*shard) : Json()},
           {"empty_write", write_name_json(hints.empty_write)},
           {"same_as", write_name_json(hints.same_as)},
           {"epoch", meta.epoch.to_string()},
           {"shrink_epoch", meta.shrink_epoch.to_string()},
           {"write_epoch", meta.applied.epoch.to_string()},
           {"write_incarnation", meta.applied.incarnation.to_string()},
           {"write_sequence", meta.applied.sequence}}});
}

// For files out of a backup: what is left of a chunk; with `length` its bytes.
void remains(Here& here, const ApiRequest& request, const ApiDone& done) {
    store::ChunkStore& store = here.driver->store();
    const ChunkId chunk{parse_number(request.subject).value_or(0)};
    LFS_OR_ANSWER(const uint64_t trash, request.number("trash", 0, 0, INT64_MAX));
    LFS_OR_ANSWER(const uint64_t offset, request.number("offset", 0, 0, kChunkSize));
    LFS_OR_ANSWER(const uint64_t length, request.number("length", 0, 1, kMaxIoBytes));
    std::vector<store::StoredAt> copies(store.disks().size());
    for (uint32_t disk = 0; disk < copies.size(); ++disk) copies[disk] = {disk, trash, chunk};
    if (length == 0) copies = store::Remains::locate(store, chunk);
    when_prepared(here, std::move(copies), {offset, length}, done, [=, &store] {
        if (length == 0) return describe_remains(store, chunk, done);
        LFS_OR_ANSWER(const auto blocks, store::Remains::read(store, chunk, trash, offset, length));
        const View bytes = blocks.data.view().subspan(offset % kBlockSize, length);
        done({200, {}, std::string(as_text(bytes))});
    });
}

// For restored metadata: how far the copies with ids under `below` have gone.
void old_copies(Here& here, const ApiRequest& request, const ApiDone& done) {
    store::ChunkStore& store = here.driver->store();
    LFS_OR_ANSWER(const uint64_t after, request.after());
    LFS_OR_ANSWER(const uint64_t below, request.number("below", INT64_MAX, 0, INT64_MAX));
    std::vector<Json> items;
    for (const store::ChunkListing& copy : store.list(ChunkId{after}, kOldCopiesPerPage)) {
        if (copy.chunk.value >= below) break;
        const Result<store::ChunkMeta> meta = store.meta(copy.chunk);
        wire::HeldChunkT held;
        held.chunk = copy.chunk.value;
        replication::ShardStore(store).describe(&held);
        const auto hints = replication::RestoreHints::decode(meta ? meta->version_vector : Bytes());
        items.push_back({{"id", copy.chunk.to_string()},
                         {"length_bytes", copy.length},
                         {"empty_write", write_name_json(hints.empty_write)},
                         {"same_as", write_name_json(hints.same_as)},
                         {"shard_of", held.stripe ? std::to_string(held.stripe->chunk) : Json()},
                         {"epoch", copy.epoch.to_string()},
                         {"shrink_epoch", (meta ? meta->shrink_epoch : Epoch{}).to_string()},
                         {"write_epoch", copy.applied.epoch.to_string()},
                         {"write_incarnation", copy.applied.incarnation.to_string()},
                         {"write_sequence", copy.applied.sequence}});
    }
    const uint64_t next = items.size() == kOldCopiesPerPage ? items.back()["id"].number() : 0;
    done({200, api_list(items, next).json.set("id", here.name)});
}

// For metad/jobs/block_recount.h: the blocks with data or a reservation below `length`.
void count_blocks(Here& here, const ApiRequest& request, const ApiDone& done) {
    const ChunkId chunk{parse_number(request.subject).value_or(0)};
    LFS_OR_ANSWER(const uint64_t length, request.number("length", kChunkSize, 1, kChunkSize));
    store::ChunkStore& store = here.driver->store();
    if (!store.has(chunk)) return done(api_error(404, "not_found", "there is no such replica"));
    const store::Access access{
        chunk, 0, length, store::Access::Use::tables, IoPriority::background};
    const auto retry = [=, &here] {
        if (here.driver != nullptr) count_blocks(here, request, done);
    };
    if (!here.driver->prepare(access, retry)) return;
    LFS_OR_ANSWER(const auto extents, store.extents(chunk, 0, length, true));
    uint64_t blocks = 0;
    for (const store::Extent& one : extents) blocks += (one.length + kBlockSize - 1) / kBlockSize;
    done({200, {{"blocks", blocks}}});
}

void await_checkpoint(Here& here, uint64_t was, const ApiDone& done) {
    const store::ChunkStore& store = here.driver->store();
    if (store.is_checkpointing()) {
        here.loop.after(20 * kMillisecond, [=, &here] { await_checkpoint(here, was, done); });
        return;
    }
    const uint64_t now = store.stats().log_live_bytes;
    done({200, {{"wal_bytes", now}, {"freed_bytes", was - std::min(was, now)}}});
}

void clean_wal(Here& here, const ApiRequest&, const ApiDone& done) {
    const uint64_t was = here.driver->store().stats().log_live_bytes;
    here.driver->store().begin_checkpoint();
    await_checkpoint(here, was, done);
}

struct Route {
    std::string_view text;  // method, path, and the arguments that it takes
    Right right;
    void (*handler)(Here&, const ApiRequest&, const ApiDone&);
    bool before_registration = false;
};

constexpr Route kRoutes[] = {
    {"GET /health", Right::view, health, true},
    {"GET /metrics", Right::view, metrics, true},
    {"GET /status", Right::view, status},
    {"GET /stats own", Right::view, stats},
    {"GET /stats/slow-requests", Right::view, slow_requests},
    {"GET /chunks limit after", Right::view, list_copies},
    {"POST /chunks/*/verify length", Right::operate, verify_copy},
    {"POST /verify/all rate_mbps", Right::operate, verify},
    {"GET /verify/status", Right::view, verify},
    {"GET /disks", Right::view, list_disks},
    {"POST /disks path anyway class", Right::admin, add_disk},
    {"POST /disks/class path class", Right::admin, set_disk_class},
    {"DELETE /disks path lost", Right::admin, remove_disk},
    {"POST /disks/replace path with anyway", Right::admin, replace_disk},
    {"POST /disks/drain path", Right::operate, drain_disk},
    {"DELETE /disks/drain path", Right::operate, drain_disk},
    {"POST /disks/probe", Right::operate, probe_disks},
    {"POST /disks/balance", Right::operate, balance_disks},
    {"DELETE /disks/balance", Right::operate, balance_disks},
    {"POST /gc/run now", Right::admin, garbage},
    {"GET /gc/status", Right::view, garbage},
    {"GET /backup/remains/* trash offset length", Right::admin, remains},
    {"GET /backup/copies after below", Right::admin, old_copies},
    {"GET /backup/inventory group from at", Right::admin, list_inventory},
    {"POST /backup/undelete at", Right::admin, undelete_copies},
    {"GET /login/classes chunks", Right::admin, list_classes},
    {"GET /login/blocks/* length", Right::admin, count_blocks},
    {"POST /wal/cleanup", Right::operate, clean_wal},
};

}  // namespace

AdminService::AdminService(Loop& loop, Transport& transport, Here here)
    : here_(std::move(here)),
      asker_(loop, transport),
      router_([](const ApiRequest& request, const std::string& what) {
          return [what, who = request.caller](const std::string& result) {
              LFS_LOG(info, "ORDER: {} from {}: {}", what, who, result);
          };
      }) {
    here_.transport = &transport;
    // For its lumeofs-http: only a metad knows the tokens of visitors.
    router_.add("POST /login/check token address",
                Right::admin,
                [this](const ApiRequest& request, const ApiDone& done) {
                    asker_.ask(here_.metad.address(), request, kRpcTimeout, done);
                });
    for (const Route& route : kRoutes) {
        router_.add(
            route.text,
            route.right,
            [this, &route](const ApiRequest& request, const ApiDone& done) {
                if (here_.driver != nullptr || route.before_registration)
                    return route.handler(here_, request, done);
                done(api_error(503,
                               "unavailable",
                               here_.name + " is not registered with a metad: see its log"));
            });
    }
    add_process_routes(router_, here_.name, loop, transport);
}

void AdminService::begin_serving(replication::Driver& driver, Upkeep& upkeep, DiskManager& disks) {
    here_.driver = &driver;
    here_.upkeep = &upkeep;
    here_.disks = &disks;
}

void AdminService::end_serving() {
    here_.loop.forget_tasks();
    here_.driver = nullptr;
    here_.upkeep = nullptr;
    here_.disks = nullptr;
}

void when_prepared(Here& here,
                   std::vector<store::StoredAt> copies,
                   const store::Extent& range,
                   const ApiDone& done,
                   Task handler) {
    const auto prepared = [&here, done, handler = std::move(handler)] {
        if (here.driver == nullptr)
            return done(api_error(Status(Errc::unavailable, "this chunkd is stopping")));
        handler();
    };
    store::Remains::prepare(here.driver->store(), std::move(copies), range, prepared);
}

}  // namespace lumeofs::chunkd
