// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/chunk_titles.h"

#include <fmt/format.h>

#include <vector>

#include "common/base/words.h"

namespace lumeofs::metad {

std::string chunks_title(bool is_exact, const ChunksWith& replicated, const ChunksWith& coded) {
    std::vector<std::string> parts;
    const auto add = [&](const ChunksWith& some, std::string_view noun) {
        if (some.chunks == 0) return;
        parts.push_back(fmt::format("{}{} with {}",
                                    is_exact ? "" : "at least ",
                                    count_text(some.chunks, noun),
                                    some.fault));
    };
    add(replicated, "chunk");
    add(coded, "erasure-coded chunk");
    return fmt::format("{}", fmt::join(parts, "; "));
}

std::string short_chunks_title(const Facts& facts, uint64_t chunks) {
    const ChunkCount& count = facts.count;
    ChunksWith coded{count.coded_short - count.coded_planned, "missing shards"};
    ChunksWith replicated{chunks - coded.chunks,
                          fmt::format("fewer than {} replicas", facts.wanted)};
    const uint64_t last = count.with_fewer_than(2) - count.with_fewer_than(1) - count.coded_last;
    if (last > 0) replicated.fault += fmt::format(", {} with only one", last);
    if (count.coded_last > 0)
        coded.fault += fmt::format(", {} with none to spare", count.coded_last);
    return chunks_title(count.whole, replicated, coded);
}

}  // namespace lumeofs::metad
