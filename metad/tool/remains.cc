// SPDX-License-Identifier: Apache-2.0
#include "metad/tool/remains.h"

#include "common/base/words.h"
#include "common/wire/empty_writes.h"

namespace lumeofs::metad::tool {
namespace {

constexpr uint64_t kReadAtOnce = 1u << 20;

ApiRequest about(ChunkId id) { return {"GET", "/backup/remains/" + id.to_string()}; }

WriteName write_name_of(const Json& name) {
    return {Epoch{name["epoch"].number()},
            Incarnation{name["incarnation"].number()},
            name["sequence"].number()};
}

}  // namespace

Remains::Remains(StateMachine& state, AdminClient& admin) : state_(state), admin_(admin) {
    for (const NodeRow& row : state.nodes()) {
        if (!state.has_directive(wire::DirectiveKind::removed, row.id))
            chunkds_[row.id] = row.address;
    }
    const ApiAnswer now =
        admin.ask_leader({"GET", "/nodes", {{"role", "chunkd"}, {"limit", 1'000}}});
    for (const Json& node : now.json["items"].items())
        chunkds_[parse_node_name(node["id"].text())] = node["address"].text();
}

// The one with the newest write first.
std::vector<Remains::Copy> Remains::copies_of(ChunkId id) {
    std::vector<std::string> addresses;
    for (const auto& [node, address] : chunkds_) addresses.push_back(address);
    const std::vector<ApiAnswer> answers = admin_.ask_all(addresses, about(id));
    std::vector<Copy> copies;
    for (size_t i = 0; i < answers.size(); ++i) {
        const Json& said = answers[i].json;
        if (answers[i].is_ok()) {
            const WriteName last{Epoch{said["write_epoch"].number()},
                                 Incarnation{said["write_incarnation"].number()},
                                 said["write_sequence"].number()};
            copies.push_back({addresses[i], said, last});
        } else if (answers[i].status != 404) {
            if (silent_.empty()) silent_ = answers[i].error_text();
            if (answers[i].error_code() != "unreachable") continue;  // it may be registering
            std::erase_if(chunkds_, [&](const auto& one) { return one.second == addresses[i]; });
        }
    }
    std::ranges::stable_sort(copies, std::greater(), &Copy::last);
    return copies;
}

Status Remains::fetch(
    const Copy& copy, ChunkId id, uint64_t length, uint64_t base, const Sink& sink) {
    length = std::min(length, copy.said["length_bytes"].number());
    for (uint64_t offset = 0; offset < length; offset += kReadAtOnce) {
        const uint64_t count = std::min(kReadAtOnce, length - offset);
        ApiRequest request = about(id);
        request.arguments = {{"trash", copy.said["trash"]}, {"offset", offset}, {"length", count}};
        const ApiAnswer answer = admin_.ask(copy.address, request);
        if (!answer.raw || answer.raw->size() != count)
            return Status(Errc::nodata, copy.address + ": " + answer.error_text());
        LFS_TRY(sink(base + offset, *answer.raw));
    }
    return {};
}

Status Remains::is_gone(ChunkId id) const {
    return Status(Errc::nodata,
                  fmt::format("no chunkd has chunk {} any more{}",
                              id.value,
                              silent_.empty() ? "" : ", but one could not be queried: " + silent_));
}

Status Remains::read_shards(const Stripe& stripe, uint64_t length, const Sink& sink) {
    const std::vector<Copy> copies = copies_of(stripe.id);
    for (uint64_t shard = 0; shard < stripe.k && shard * stripe.part_bytes() < length; ++shard) {
        const auto copy = std::ranges::find_if(copies, [shard](const Copy& one) {
            return !one.said["shard"].is_null() && one.said["shard"].number() == shard &&
                   one.said["epoch"].number() == kShardWhole.value;
        });
        if (copy == copies.end()) return is_gone(stripe.chunk);
        const uint64_t base = shard * stripe.part_bytes();
        LFS_TRY(fetch(*copy, stripe.id, std::min(stripe.part_bytes(), length - base), base, sink));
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
        LFS_TRY(first.code() == Errc::nodata ? read_shards(*row->stripe, left, sink) : first);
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
        if (status.code() != Errc::nodata) break;
    }
    return status.is_ok() ? is_gone(chunk) : status;
}

}  // namespace lumeofs::metad::tool
