// SPDX-License-Identifier: Apache-2.0
// The group "data": sequential and random I/O on large files, and durable appends.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <span>

#include "bench/fsbench/groups.h"
#include "bench/fsbench/host.h"
#include "bench/fsbench/measure.h"
#include "bench/monotonic_seconds.h"
#include "common/base/prng.h"

namespace lumeofs::fsbench {
namespace {

constexpr size_t kStreamIoBytes = size_t{1} << 20;

// One file per stream.
struct Streams {
    std::string prefix;
    size_t count;
    size_t written_mib = 0;

    std::string path(size_t stream) const { return numbered(prefix, stream); }

    std::vector<int> open_all(int flags) const {
        std::vector<int> descriptors(count);
        for (size_t i = 0; i < count; ++i) descriptors[i] = open_or_fail(path(i), flags);
        return descriptors;
    }
};

// Each MiB starts with this value, so that a read detects misplaced data.
uint64_t stamp_of(size_t stream, size_t index) { return index * 1'000'003 + stream + 1; }

off_t random_offset(size_t file_mib, uint64_t seed) {
    return off_t(Prng(seed).below(file_mib * kStreamIoBytes / kSmallIoBytes) * kSmallIoBytes);
}

struct alignas(kSmallIoBytes) StreamBuffer {  // O_DIRECT may need the alignment
    char bytes[kStreamIoBytes];
};

// The flags with which to read in that state. Nothing if it is unavailable.
std::optional<int> prepare_reads(const Options& options, Cache state) {
    if (state == Cache::cold && options.shares_host) return O_RDONLY | O_DIRECT;
    if (state == Cache::warm || prepare(options, state)) return O_RDONLY;
    return std::nullopt;
}

bool read_all(int descriptor, std::span<char> buffer) {
    for (size_t done = 0; done < buffer.size();) {
        const ssize_t size = read(descriptor, buffer.data() + done, buffer.size() - done);
        if (size <= 0) return false;
        done += size_t(size);
    }
    return true;
}

// One thread per descriptor, which it syncs and closes at the end.
Measurement measure_writes(const Options& options,
                           const std::vector<int>& descriptors,
                           size_t count,
                           const Operation& operation) {
    std::vector<double> fsync_seconds(descriptors.size());
    const auto finish = [&](size_t thread) {
        const double start = monotonic_seconds();
        const bool synced = fsync(descriptors[thread]) == 0;
        fsync_seconds[thread] = monotonic_seconds() - start;
        return close(descriptors[thread]) == 0 && synced;
    };
    Measurement result =
        measure({descriptors.size(), count, operation, finish}, options.workload_seconds_max);
    result.fsync_seconds = std::ranges::max(fsync_seconds);
    return result;
}

// One thread per descriptor, which it closes at the end.
Measurement measure_reads(const Options& options,
                          const std::vector<int>& descriptors,
                          size_t count,
                          const Operation& operation) {
    const auto finish = [&](size_t thread) { return close(descriptors[thread]) == 0; };
    return measure({descriptors.size(), count, operation, finish}, options.workload_seconds_max);
}

void report_streams(const Options& options,
                    const std::string& name,
                    size_t streams,
                    Measurement result) {
    result.unit = "MB/s";
    result.units_per_operation = kStreamIoBytes / 1e6;
    report(options, name + "_" + std::to_string(streams) + "s", result);
}

void write_sequentially(const Options& options, Streams& streams) {
    std::vector<std::string> buffers(streams.count);
    for (size_t i = 0; i < streams.count; ++i) buffers[i] = random_bytes(kStreamIoBytes, 100 + i);
    cool_down(options);
    const std::vector<int> descriptors = streams.open_all(O_CREAT | O_TRUNC | O_WRONLY);
    const auto operation = [&](size_t stream, size_t index) {
        const uint64_t stamp = stamp_of(stream, index);
        memcpy(buffers[stream].data(), &stamp, sizeof stamp);
        return write_all(descriptors[stream], buffers[stream]);
    };
    const Measurement result = measure_writes(options, descriptors, options.data_mib, operation);
    streams.written_mib = result.common_operations;
    report_streams(options, "seq_write", streams.count, result);
}

void read_sequentially(const Options& options, const Streams& streams, Cache state) {
    const std::optional<int> flags = prepare_reads(options, state);
    if (!flags) return;
    const std::vector<int> descriptors = streams.open_all(*flags);
    std::vector<StreamBuffer> buffers(streams.count);
    const auto operation = [&](size_t stream, size_t index) {
        const uint64_t stamp = stamp_of(stream, index);
        return read_all(descriptors[stream], buffers[stream].bytes) &&
               memcmp(buffers[stream].bytes, &stamp, sizeof stamp) == 0;
    };
    const Measurement result = measure_reads(options, descriptors, streams.written_mib, operation);
    report_streams(options, "seq_read" + suffix(state), streams.count, result);
}

void read_randomly(const Options& options, const Streams& file, size_t threads) {
    const std::optional<int> flags = prepare_reads(options, Cache::cold);
    if (!flags) return;
    std::vector<int> descriptors(threads);
    for (int& descriptor : descriptors) {
        descriptor = open_or_fail(file.path(0), *flags);
        posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM);
    }
    const auto operation = [&](size_t thread, size_t index) {
        alignas(kSmallIoBytes) char block[kSmallIoBytes];
        const off_t offset = random_offset(file.written_mib, stamp_of(thread, index));
        return pread(descriptors[thread], block, sizeof block, offset) == sizeof block;
    };
    report(options,
           with_threads("rand_read_4k_cold", threads),
           measure_reads(options, descriptors, options.random_operations, operation));
}

void write_randomly(const Options& options, const Streams& file) {
    cool_down(options);
    const int descriptor = open_or_fail(file.path(0), O_WRONLY);
    const std::string block = random_bytes(kSmallIoBytes, 5);
    const auto operation = [&](size_t, size_t index) {
        const off_t offset = random_offset(file.written_mib, index);
        return pwrite(descriptor, block.data(), block.size(), offset) == std::ssize(block);
    };
    report(options,
           "rand_write_4k_fsync_end",
           measure_writes(options, {descriptor}, options.random_operations, operation));
}

void append_durably(const Options& options, const std::string& path) {
    cool_down(options);
    const int descriptor = open_or_fail(path, O_CREAT | O_WRONLY | O_APPEND);
    const std::string block = random_bytes(kSmallIoBytes, 6);
    const auto operation = [&](size_t, size_t) {
        return write_all(descriptor, block) && fsync(descriptor) == 0;
    };
    run(options, "append_fsync_4k", {1, options.appends, operation});
    close(descriptor);
}

}  // namespace

void run_large_files(const Options& options, const std::string& root) {
    Streams single{root + "/single", 1};
    write_sequentially(options, single);
    for (const Cache state : {Cache::cold, Cache::warm, Cache::remount})
        read_sequentially(options, single, state);
    read_randomly(options, single, 1);
    read_randomly(options, single, options.threads);
    write_randomly(options, single);
    close(open_or_fail(single.path(0), O_WRONLY | O_TRUNC));  // a trash would keep its data
    remove_tree(single.path(0));
    append_durably(options, root + "/append");
    Streams parallel{root + "/parallel", options.threads};
    write_sequentially(options, parallel);
    read_sequentially(options, parallel, Cache::cold);
}

}  // namespace lumeofs::fsbench
