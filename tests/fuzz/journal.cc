// SPDX-License-Identifier: Apache-2.0
// Any bytes as the records of a journal, with valid checksums, and then as changes to its memory.
#include <algorithm>
#include <utility>

#include "client/journal/journal_contents.h"
#include "client/journal/record_store.h"

using namespace lumeofs;
using namespace lumeofs::client;

namespace {

constexpr size_t kMemoryBytes = 64 + 1'024 * (RecordStore::kBlockBytes + 4);  // one segment
constexpr size_t kRecordsMax = 64;

bool is_same(const Buffer& a, const Buffer& b) { return std::ranges::equal(a.view(), b.view()); }

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    Bytes memory(kMemoryBytes);
    RecordStore store({memory});
    View rest(data, size);
    // Each record follows its length. A length of 0 ends them.
    for (size_t i = 0; i < kRecordsMax && rest.size() >= 2; ++i) {
        const size_t length = std::min<size_t>(get_le<uint16_t>(rest.data()), rest.size() - 2);
        const View record = rest.subspan(2, length);
        rest = rest.subspan(2 + length);
        if (length == 0) break;
        store.add(record);
    }
    const RecordStore::Contents before = RecordStore::read(memory);
    LFS_ASSERT(before.is_whole != store.has_missing());
    JournalContents::read(memory, false);

    // Two bytes can turn the number of the last commit into the one before. That is the memory of
    // a crash just before this commit, which a reader must accept.
    bool has_damaged_number = false;
    for (; rest.size() >= 3; rest = rest.subspan(3)) {
        const size_t at = get_le<uint16_t>(rest.data());
        if (at >= sizeof(uint64_t) || !std::exchange(has_damaged_number, true))
            memory[at] = rest[2];
    }
    const RecordStore::Contents after = RecordStore::read(memory);
    const bool is_unchanged = std::ranges::equal(before.records, after.records, is_same);
    // An input can find the header of an empty store: all zeros.
    LFS_ASSERT(!after.is_whole || is_unchanged || after.records.empty());
    const JournalContents contents = JournalContents::read(memory, false);
    LFS_ASSERT(after.is_whole || !contents.can_continue());
    return 0;
}
