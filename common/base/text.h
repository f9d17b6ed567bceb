// SPDX-License-Identifier: Apache-2.0
// Text that people write and read: lines of small files, and names, which are arbitrary bytes.
// Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace lumeofs {

// Without a leading byte order mark and surrounding white space.
std::string_view trim(std::string_view text);
// The trimmed lines that are not empty once comments, from # onwards, are removed.
std::vector<std::string> content_lines(std::string_view text);
// Removes and returns the text before the first `separator`, which is removed too.
std::string_view take_until(std::string_view& text, char separator);

// The length of the valid UTF-8 sequence at the start of `text`, or 0.
size_t utf8_length(std::string_view text);

enum class InvalidUtf8 : bool { escape, keep };
// Writes control characters and bidirectional overrides as \xNN for each byte. Idempotent.
std::string escape_controls(std::string_view text, InvalidUtf8 invalid = InvalidUtf8::escape);
// Escaped, and cut between characters to at most `size_max` bytes, including a final "...".
std::string excerpt(std::string_view text, size_t size_max = 80);
// One printable word that a shell expands to exactly `text`. Quoted only where necessary.
std::string shell_word(std::string_view text);

// A lossless mapping of bytes to valid UTF-8, for JSON. An invalid byte 0xNN becomes the private
// character U+10FENN. The bytes of such a character in the input count as invalid too.
std::string bytes_to_unicode(std::string_view bytes);
std::string unicode_to_bytes(std::string_view text);

}  // namespace lumeofs
