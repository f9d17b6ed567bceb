// SPDX-License-Identifier: Apache-2.0
// The store's record of a file or directory, which it keeps in the label (common/wire/label.h).
//
// Encoding: a byte for the kind, `name`, `upload_id`, the number of headers and their names and
// values, and the number of runs in `numbers` with each run's length and value. Integers are
// LEB128, and a string follows its length. Later fields may be appended.
// Users can write any bytes here. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "s3/store/types.h"

namespace lumeofs::s3::store {

struct Label {
    enum class Kind : uint8_t {
        none = 0,         // missing or malformed
        object = 1,       // numbers: the part sizes. A directory is the object `key/`.
        implicit = 2,     // see implicit_directory.h; numbers: its creator's uid and gid
        upload = 3,       // `name` is the key; numbers: the Visibility, unless it is inherited
        upload_data = 4,  // numbers: the size of a slot
        claimed_slot = 5,
        placed_part = 6,  // numbers: size, inode of the upload's data, offset
        separate_part =
            7,  // the file holds the part; numbers: the object's widest mode, if limited
    };
    Kind kind = Kind::none;
    std::string name = {};  // the ETag
    Headers headers = {};
    std::vector<uint64_t> numbers = {};  // at most kPartsMax
    std::string upload_id = {};          // that has made the object

    std::string encode() const;
    static Label decode(std::string_view bytes);
    static Label decode_start(std::string_view bytes);  // only the kind and the name

    bool operator==(const Label&) const = default;
};

}  // namespace lumeofs::s3::store
