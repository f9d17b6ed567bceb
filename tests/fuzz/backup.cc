// SPDX-License-Identifier: Apache-2.0
// Any bytes as a backup; and as a piece behind a good head, with a checksum that fits.
#include <algorithm>

#include "common/backup/format.h"
#include "common/base/checksum.h"

using namespace lumeofs;

namespace {

void read_all(View file) {
    backup::Decoder decoder([file](uint64_t at, MutableView into) -> Result<size_t> {
        const size_t count = std::min<size_t>(into.size(), file.size() - at);
        std::copy_n(file.data() + at, count, into.data());
        return count;
    });
    if (!decoder.head()) return;
    for (auto piece = decoder.piece(); piece && !piece->empty(); piece = decoder.piece()) {
        LFS_ASSERT(piece->size() <= backup::kPieceBytesMax);
        ignore(backup::commands_in(*piece), "any answer will do");
    }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    read_all({data, size});
    ignore(backup::commands_in({data, size}), "any answer will do");
    if (size < 8) return 0;
    Bytes file = backup::Encoder().head({});
    file.insert(file.end(), data, data + size);
    file.resize(file.size() + 8);
    uint8_t* const piece = file.data() + backup::kHeadBytes;
    put_le(piece + 4, static_cast<uint32_t>(size - 8));
    put_le(piece + size, checksum_seeded({piece, size}, get_le<uint64_t>(piece - 8)));
    read_all(file);
    return 0;
}
