// SPDX-License-Identifier: Apache-2.0
// The real chunk store with one large disk whose data is discarded; log and index are real files.
//
//   store_scale DIR CHUNKS BYTES   fills the store with CHUNKS chunks of BYTES each
//   store_scale DIR                opens it, checks its index as a chunkd does, and ages it
//
// Each line of the output is "name: value unit".
#include <sys/resource.h>

#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>

#include "chunkd/store/chunk_store.h"
#include "common/env/posix_file_system.h"
#include "common/env/real_loop.h"

namespace lumeofs {
namespace {

using Path = const std::string&;
std::atomic<uint64_t> bytes_read = 0, largest_write = 0, home_writes = 0, syncs = 0;

// A hollow file has a size and no contents.
struct CountedFile final : File {
    CountedFile(std::unique_ptr<File> file, bool is_hollow)
        : real(std::move(file)), hollow(is_hollow) {}
    Result<size_t> read_at(uint64_t at, MutableView into) override {
        bytes_read += into.size();
        return real->read_at(at, into);
    }
    Status write_at(uint64_t at, View bytes) override {
        largest_write = std::max(largest_write.load(), bytes.size());
        return write_vector_at(at, {bytes});
    }
    Status write_vector_at(uint64_t at, const std::vector<View>& parts) override {
        home_writes += hollow;
        return hollow ? Status() : real->write_vector_at(at, parts);
    }
    Status truncate(uint64_t size) override { return real->truncate(size); }
    Status allocate(uint64_t at, uint64_t length) override {
        return at + length > *size() ? truncate(at + length) : Status();
    }
    Status sync() override {
        ++syncs;
        return Status();
    }
    uint64_t allocated_bytes() override { return UINT64_MAX; }
    Result<uint64_t> size() override { return real->size(); }

    std::unique_ptr<File> real;
    bool hollow;
};

struct HollowDisk final : FileSystem {
    Result<std::unique_ptr<File>> open(Path path, const OpenOptions& options) override {
        OpenOptions cached = options;
        cached.direct = false;
        LFS_ASSIGN(auto file, real.open(path, cached));
        const bool hollow = parent_dir(path).ends_with("/home");
        return std::unique_ptr<File>(new CountedFile(std::move(file), hollow));
    }
    Status make_dirs(Path path) override { return real.make_dirs(path); }
    Result<std::vector<std::string>> list(Path dir) override { return real.list(dir); }
    Result<bool> exists(Path path) override { return real.exists(path); }
    Status rename(Path from, Path to) override { return real.rename(from, to); }
    Status remove(Path path) override { return real.remove(path); }
    Status sync_dir(Path) override { return Status(); }
    Result<DiskSpace> space(Path) override { return DiskSpace{1ul << 45, 1ul << 45, 0}; }
    Result<std::unique_ptr<FileLock>> lock(Path path) override { return real.lock(path); }

    PosixFileSystem real;
};

void require(const Status& status) {
    if (status.is_ok()) return;
    fprintf(stderr, "%s\n", status.to_string().c_str());
    _Exit(1);
}

void report(const char* name, double value, const char* unit) {
    printf("%s: %.4g %s\n", name, value, unit);
}

double processor_seconds() { return double(clock()) / CLOCKS_PER_SEC; }

double peak_megabytes() {
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    return double(usage.ru_maxrss) * 1024 / 1e6;
}

void write_chunk(store::ChunkStore& store, ChunkId chunk, uint64_t bytes) {
    static const Buffer data = Buffer::allocate(kMaxIoBytes);
    store::WriteRecord record;
    record.chunk = chunk;
    record.kind = store::RecordKind::create;
    record.name = {Epoch{1}, Incarnation{1}, 0};
    require(store.write(record, {}, {}));
    record.kind = store::RecordKind::data;
    for (; record.offset < bytes; record.offset += record.length) {
        record.length = std::min(kMaxIoBytes, bytes - record.offset);
        ++record.name.sequence;
        record.commit_point = record.name;
        std::vector<uint64_t> checksums(record.length / kBlockSize, 1);
        require(
            store.write(record, {data.slice(0, record.length), std::move(checksums), true}, {}));
    }
}

// A checkpoint follows each 4 GiB or 10,000 chunks: about what a disk takes in 30 s.
void fill(RealLoop& loop, store::ChunkStore& store, uint64_t chunks, uint64_t bytes) {
    const uint64_t step = std::min<uint64_t>(10'000, (4ul << 30) / bytes);
    double longest = 0;
    for (uint64_t done = 0; done < chunks;) {
        loop.run_and_wait([&] {
            for (const uint64_t end = std::min(chunks, done + step); done < end;)
                write_chunk(store, ChunkId{++done}, bytes);
            require(store.flush());
            const double before = processor_seconds();
            require(store.checkpoint_now());
            longest = std::max(longest, processor_seconds() - before);
        });
    }
    report("longest checkpoint, processor", longest, "s");
    report("largest single write", double(largest_write) / 1e6, "MB");
}

// Deletes every second chunk until 512 MiB are free, and writes as much in full chunks.
void age(RealLoop& loop, store::ChunkStore& store) {
    constexpr uint64_t kBytes = 512 << 20;
    uint64_t count = 0;
    loop.run_and_wait([&] {
        count = store.chunk_count();
        const uint64_t each = store.space().used_bytes / count;
        for (uint64_t chunk = 2; chunk <= std::min(count, 2 * kBytes / each); chunk += 2) {
            require(store.check_tables(ChunkId{chunk}).status());
            require(store.remove(ChunkId{chunk}, {}));
        }
        while (!store.trash(1).empty()) require(store.purge_trash(INT64_MAX, 1000, {}).status());
        require(store.checkpoint_now());
        home_writes = 0;
    });
    for (uint64_t chunk = count + 1; chunk <= count + kBytes / kChunkSize; ++chunk) {
        loop.run_and_wait([&] {  // lets the data area grow, as a server does
            store.prepare({ChunkId{chunk}, 0, kChunkSize, store::Access::Use::write}, [] {});
            require(store.flush());
        });
        loop.run_and_wait([&] {
            write_chunk(store, ChunkId{chunk}, kChunkSize);
            require(store.flush());
        });
    }
    report("after deletions, mean extent of a 4 MiB write",
           kBytes / 1024.0 / double(home_writes),
           "KiB");
}

void inspect(store::ChunkStore& store) {
    const double start_seconds = processor_seconds();
    const std::filesystem::directory_iterator descriptors("/proc/self/fd");
    report("open files", double(std::ranges::distance(descriptors)), "");
    report("start, syncs", double(syncs), "");
    report("start, read", double(bytes_read.exchange(0)) / 1e6, "MB");
    report("start, peak memory", peak_megabytes(), "MB");
    for (uint64_t chunk = 1; chunk <= store.chunk_count(); ++chunk)
        require(store.check_tables(ChunkId{chunk}).status());
    report("index check, read", double(bytes_read) / 1e6, "MB");
    report("index check, processor", processor_seconds() - start_seconds, "s");
    report("index check, peak memory", peak_megabytes(), "MB");
    report("start, processor", start_seconds, "s");
}

}  // namespace
}  // namespace lumeofs

int main(int argc, char** argv) {
    using namespace lumeofs;
    if (argc != 2 && argc != 4) {
        fputs("usage: store_scale DIR [CHUNKS BYTES]\n", stderr);
        return 2;
    }
    rlimit files{};
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    HollowDisk disk;
    RealLoop loop;
    store::StoreOptions options;
    options.dirs = {argv[1]};
    options.cluster_id_low = options.seed = 1;
    options.node = NodeId{101};
    std::unique_ptr<store::ChunkStore> store;
    loop.run_and_wait([&] {
        auto opened = store::ChunkStore::open(disk, loop, options);
        require(opened.status());
        store = std::move(*opened);
        if (argc == 2) inspect(*store);
    });
    if (argc == 2) age(loop, *store);
    if (argc == 4) fill(loop, *store, std::stoul(argv[2]), std::stoul(argv[3]));
    loop.run_and_wait([&] { store.reset(); });
    loop.stop();
}
