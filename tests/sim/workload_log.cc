// SPDX-License-Identifier: Apache-2.0
// Two more things that programs do.
// A log to which all actors of all clients append records of 1000 bytes, as programs do that
// open it with O_APPEND: each record that was answered is there once and whole, unless its
// client lost it. Many small writes in a row: into each of many chunks, synced at once, or into
// each record of a file.
#include <fmt/format.h>

#include <cstring>
#include <map>

#include "common/base/log.h"
#include "tests/sim/workload.h"

namespace lumeofs::sim {

namespace {

constexpr uint64_t kRecord = 1000;
constexpr uint64_t kLogMax = uint64_t{64} << 20;
constexpr uint64_t kFieldStep = 64;
constexpr size_t kPartsMax = 1'023;  // IOV_MAX, and the header of the answer
constexpr uint64_t kMagic = 0x6C756D656F4C4F47;

Bytes record_of(uint64_t number) {
    Bytes bytes(kRecord);
    for (uint64_t i = 0; i < kRecord / 8; ++i) {
        const uint64_t word = i == 0 ? kMagic : number * 0x9E3779B97F4A7C15ULL + i;
        std::memcpy(bytes.data() + i * 8, &word, 8);
    }
    std::memcpy(bytes.data() + 8, &number, 8);
    return bytes;
}

// How often each record is there. Remains of lost ones may stand between.
std::map<uint64_t, uint64_t> count_records(const Bytes& bytes, uint64_t last) {
    std::map<uint64_t, uint64_t> found;
    for (uint64_t at = 0; at + kRecord <= bytes.size();) {
        uint64_t magic = 0, number = 0;
        std::memcpy(&magic, bytes.data() + at, 8);
        std::memcpy(&number, bytes.data() + at + 8, 8);
        const bool whole = magic == kMagic && number > 0 && number <= last &&
                           std::memcmp(bytes.data() + at, record_of(number).data(), kRecord) == 0;
        if (whole) ++found[number];
        at += whole ? kRecord : 1;
    }
    return found;
}

}  // namespace

void Actor::append_record() {
    begin("append");
    const bool sync = aside_.chance(1, 2);
    const uint32_t how =
        aside_.chance(1, 2) ? client::OpenMode::kAppend : 0;  // else fcntl set it later
    create_shared(
        "log", kReadWrite | how, want<client::Opened>([=, this](const client::Opened& open) {
            const uint64_t at = epoch();
            shared_.records.push_back({client_, at});
            const uint64_t number = shared_.records.size();
            const Buffer record = Buffer::copy_of(View(record_of(number)));
            vfs().write({},
                        open.handle,
                        open.attr.size,
                        record,
                        want<uint64_t>([=, this](uint64_t) {
                            LFS_LOG(debug, "actor {} appended record {}", number_, number);
                            auto end = [=, this] { close(open.handle, [this] { done(); }); };
                            if (epoch() != at) return end();
                            shared_.records[number - 1].answered = cluster_.world.now();
                            if (!sync) return end();
                            vfs().fsync({}, open.handle, false, want_ok([=, this] {
                                            if (epoch() == at) {
                                                shared_.records[number - 1].durable = true;
                                            }
                                            end();
                                        }));
                        }),
                        client::Append::yes);
        }));
}

void Actor::check_records(Step then) {
    const Nanos from = cluster_.world.now();
    create_shared(
        "log", 0, want<client::Opened>([=, this](const client::Opened& open) {
            vfs().read({},
                       open.handle,
                       0,
                       kLogMax,
                       want<client::ReadData>([=, this](const client::ReadData& data) {
                           const Bytes bytes = flat(data);
                           auto found = count_records(bytes, shared_.records.size());
                           for (uint64_t number = 1; number <= shared_.records.size(); ++number) {
                               const Shared::Record& one = shared_.records[number - 1];
                               // Of another client only what was synced: its session may be gone
                               // without its knowledge.
                               const bool ours = one.client == client_ && one.epoch == epoch();
                               const bool stands = one.answered < from && (one.durable || ours);
                               if (found[number] > 1 ||
                                   (stands && found[number] == 0 && epoch() == op_epoch_)) {
                                   return cluster_.fail(fmt::format(
                                       "{}: record {} of client {}{} is there {} times ({} bytes)",
                                       state(),
                                       number,
                                       one.client + 1,
                                       one.durable ? ", synced," : "",
                                       found[number],
                                       bytes.size()));
                               }
                           }
                           close(open.handle, then);
                       }));
        }));
}

// --- many small writes

void Actor::write_every(
    client::HandleId handle, uint64_t step, uint64_t at, uint64_t count, Step then) {
    if (at == count) return then();
    const Bytes byte(1, static_cast<uint8_t>(at | 1));
    vfs().write(
        {}, handle, at * step, Buffer::copy_of(View(byte)), want<uint64_t>([=, this](uint64_t) {
            write_every(handle, step, at + 1, count, then);
        }));
}

void Actor::write_sparse() {
    begin("sparse file");
    const uint64_t chunks = std::exchange(shared_.sparse_chunks, 0);
    create_shared(
        "sparse", kReadWrite, want<client::Opened>([=, this](const client::Opened& open) {
            write_every(open.handle, kChunkSize, 0, chunks, [=, this] {
                vfs().fsync({}, open.handle, false, want_ok([=, this] {
                                const uint64_t one = aside_.below(chunks);
                                vfs().read(
                                    {},
                                    open.handle,
                                    one * kChunkSize,
                                    1,
                                    want<client::ReadData>([=, this](const client::ReadData& data) {
                                        if (epoch() == op_epoch_ &&
                                            flat(data) != Bytes(1, static_cast<uint8_t>(one | 1))) {
                                            return cluster_.fail(fmt::format(
                                                "{}: the byte in chunk {} is wrong", state(), one));
                                        }
                                        close(open.handle, [this] { done(); });
                                    }));
                            }));
            });
        }));
}

// One field in each record of a file, then all is read at once: in few enough parts for one
// writev(2).
void Actor::write_fields() {
    constexpr uint64_t kFields = 700;
    begin("fields");
    create_shared(
        "fields" + std::to_string(number_),
        kReadWrite,
        want<client::Opened>([=, this](const client::Opened& open) {
            write_every(open.handle, kFieldStep, 0, kFields, [=, this] {
                vfs().read(
                    {},
                    open.handle,
                    0,
                    kFields * kFieldStep,
                    want<client::ReadData>([=, this](const client::ReadData& data) {
                        const Bytes bytes = flat(data);
                        const uint64_t one = aside_.below(kFields);
                        if (data.parts.size() > kPartsMax) {
                            return cluster_.fail(fmt::format(
                                "{}: {} parts cannot be answered", state(), data.parts.size()));
                        }
                        if (epoch() == op_epoch_ &&
                            (bytes.size() <= one * kFieldStep ||
                             bytes[one * kFieldStep] != static_cast<uint8_t>(one | 1))) {
                            return cluster_.fail(
                                fmt::format("{}: field {} is wrong", state(), one));
                        }
                        close(open.handle, [this] { done(); });
                    }));
            });
        }));
}

}  // namespace lumeofs::sim
