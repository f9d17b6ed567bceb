// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/remains.h"

#include "common/base/words.h"
#include "common/coding/code.h"
#include "common/wire/empty_writes.h"

namespace lumeofs::metad::tool {
namespace {

constexpr uint64_t kReadAtOnce = 1u << 20;

bool is_missing(const Status& status) {
    return status.code() == Errc::nodata || status.code() == Errc::unavailable;
}

ApiRequest about(ChunkId id) { return {"GET", "/backup/remains/" + id.to_string()}; }

WriteName write_name_of(const Json& name) {
    return {Epoch{name["epoch"].number()},
            Incarnation{name["incarnation"].number()},
            name["sequence"].number()};
}

}  // namespace

Remains::Remains(StateMachine& state, AdminClient& admin) : state_(state), admin_(admin) {
    for (const NodeRow& row : state.nodes()) {
        if (!state.is_removed(row.id)) chunkds_[row.id] = row.address;
    }
    const ApiAnswer now =
        admin.ask_leader({"GET", "/nodes", {{"role", "chunkd"}, {"limit", 1'000}}});
    if (now.is_ok()) chunkds_.clear();  // some may have been removed since the backup
    for (const Json& node : now.json["items"].items())
        chunkds_[parse_node_name(node["id"].text())] = node["address"].text();
}

// The one with the newest write first.
std::vector<Remains::Copy> Remains::copies_of(ChunkId id) {
    std::vector<std::string> addresses;
    for (const auto& [node, address] : chunkds_) addresses.push_back(address);
    const std::vector<ApiAnswer> answers = admin_.ask_all(addresses, about(id));
    std::vector<Copy> copies;
    refusal_.clear();
    for (size_t i = 0; i < answers.size(); ++i) {
        const Json& said = answers[i].json;
        if (answers[i].is_ok()) {
            const WriteName last{Epoch{said["write_epoch"].number()},
                                 Incarnation{said["write_incarnation"].number()},
                                 said["write_sequence"].number()};
            copies.push_back({addresses[i], said, last});
        } else if (answers[i].status != 404) {
            refusal_ = answers[i].error_text();
            if (answers[i].error_code() != "unreachable") continue;  // it may be registering
            if (silent_.empty()) silent_ = refusal_;
            std::erase_if(chunkds_, [&](const auto& one) { return one.second == addresses[i]; });
        }
    }
    std::ranges::stable_sort(copies, std::greater(), &Copy::last);
    return copies;
}

Result<std::string> Remains::fetch_piece(const Copy& copy,
                                         ChunkId id,
                                         uint64_t offset,
                                         uint64_t count) {
    ApiRequest request = about(id);
    request.arguments = {{"trash", copy.said["trash"]}, {"offset", offset}, {"length", count}};
    ApiAnswer answer = admin_.ask(copy.address, request);
    if (answer.raw && answer.raw->size() == count) return std::move(*answer.raw);
    const bool may_return = answer.status == 503 || answer.error_code() == "unreachable";
    return Status(may_return ? Errc::unavailable : Errc::nodata,
                  copy.address + ": " + answer.error_text());
}

Status Remains::fetch(
    const Copy& copy, ChunkId id, uint64_t length, uint64_t base, const Sink& sink) {
    length = std::min(length, copy.said["length_bytes"].number());
    for (uint64_t offset = 0; offset < length; offset += kReadAtOnce) {
        const uint64_t count = std::min(kReadAtOnce, length - offset);
        LFS_ASSIGN(const std::string bytes, fetch_piece(copy, id, offset, count));
        LFS_TRY(sink(base + offset, bytes));
    }
    return {};
}

Status Remains::is_gone(ChunkId id) const {
    const std::string& why = silent_.empty() ? refusal_ : silent_;
    if (why.empty())
        return Status(Errc::nodata, fmt::format("no chunkd has chunk {} any more", id.value));
    return Status(
        Errc::unavailable,
        fmt::format("chunk {} may be on a chunkd that could not be queried: {}", id.value, why));
}

Status Remains::reconstruct(const Stripe& stripe,
                            const std::map<uint32_t, Copy>& shards,
                            uint32_t missing,
                            uint64_t length,
                            const Sink& sink) {
    if (const Status backend = coding::check_backend(); !backend.is_ok())
        return Status(Errc::unavailable, backend.text());
    for (uint64_t offset = 0; offset < length; offset += kReadAtOnce) {
        const uint64_t count = std::min(kReadAtOnce, stripe.part_bytes() - offset);
        std::map<uint32_t, Buffer> sources;
        Status failure = is_gone(stripe.chunk);
        for (const auto& [number, copy] : shards) {
            if (sources.size() == stripe.k) break;
            const Result<std::string> bytes = fetch_piece(copy, stripe.id, offset, count);
            if (bytes) sources[number] = Buffer::copy_of(as_view(*bytes));
            if (bytes.code() == Errc::unavailable) failure = bytes.status();
        }
        if (sources.size() < stripe.k) return failure;
        const Buffer bytes =
            sources.contains(missing) ? sources[missing] : coding::derive(sources, {missing})[0];
        LFS_TRY(sink(missing * stripe.part_bytes() + offset,
                     as_text(bytes.view()).substr(0, length - offset)));
    }
    return {};
}

Status Remains::read_shards(const Stripe& stripe, uint64_t length, const Sink& sink) {
    std::map<uint32_t, Copy> shards;
    for (const Copy& copy : copies_of(stripe.id)) {
        const Json number = copy.said["shard"];
        if (!number.is_null() && number.number() < stripe.width() &&
            copy.said["epoch"].number() == kShardWhole.value)
            shards.emplace(static_cast<uint32_t>(number.number()), copy);
    }
    for (uint32_t shard = 0; shard < stripe.k && shard * stripe.part_bytes() < length; ++shard) {
        const uint64_t base = shard * stripe.part_bytes();
        const uint64_t count = std::min(stripe.part_bytes(), length - base);
        const Status direct = shards.contains(shard)
                                  ? fetch(shards.at(shard), stripe.id, count, base, sink)
                                  : is_gone(stripe.chunk);
        LFS_TRY(is_missing(direct) && shards.size() >= stripe.k
                    ? reconstruct(stripe, shards, shard, count, sink)
                    : direct);
    }
    return {};
}

Result<bool> Remains::read(ChunkId chunk, uint64_t length, const Sink& sink) {
    const std::optional<ChunkRow> row = state_.any_chunk(chunk);
    if (!row) return is_gone(chunk);
    // The cuts that a copy has not carried out.
    const auto length_after = [&](Epoch done) {
        uint64_t left = length;
        for (const ShrinkMark& mark : row->marks)
            left = mark.epoch > done ? std::min(left, mark.truncate_to) : left;
        return left;
    };
    if (row->origin) return read(row->origin, std::min(length_after({}), row->origin_to), sink);
    if (row->is_coded() && row->stripe) {
        // A shard has no other copy, and may go into the trash between question and read.
        const uint64_t left = length_after(row->stripe->sealed);
        const Status first = read_shards(*row->stripe, left, sink);
        LFS_TRY(is_missing(first) ? read_shards(*row->stripe, left, sink) : first);
        return false;
    }
    if (row->reached.sequence == 0) return false;
    Status status;
    const std::vector<Copy> copies = copies_of(chunk);
    EmptyWrites repairs;
    for (const Copy& copy : copies)
        repairs.add(write_name_of(copy.said["empty_write"]), write_name_of(copy.said["same_as"]));
    for (const Copy& copy : copies) {
        if (copy.last < row->reached) break;
        const Epoch cut{copy.said["shrink_epoch"].number()};
        status = fetch(copy, chunk, length_after(cut), 0, sink);
        // A restore cuts each chunk to the length that it should have.
        const bool is_cut =
            cut > row->epoch && copy.said["length_bytes"].number() < length_after(cut);
        if (status.is_ok()) return repairs.last_change(copy.last) > row->reached || is_cut;
        if (!is_missing(status)) break;
    }
    return status.is_ok() ? is_gone(chunk) : status;
}

}  // namespace lumeofs::metad::tool
