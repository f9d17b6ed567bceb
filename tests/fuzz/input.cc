// SPDX-License-Identifier: Apache-2.0
// Typed values, names and configuration files. An accepted value survives printing and parsing.
#include "common/base/inode_flags.h"
#include "common/base/policy.h"
#include "common/base/quantities.h"
#include "common/base/rule_values.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/config/json_config.h"

using namespace lumeofs;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    const std::string_view text = as_text({data, size});
    if (const auto limit = canonical_rule_value(kQuotaBytesName, text))
        LFS_ASSERT(*canonical_rule_value(kQuotaBytesName, *limit) == *limit);
    if (const auto time = parse_duration(text))
        LFS_ASSERT(*parse_duration(span_text(*time)) == *time);
    if (const auto logged = parse_span(text)) LFS_ASSERT(*parse_duration(text) == *logged);
    if (const auto date = parse_date(text); date && *date >= 0 && *date < 80'000 * kDay)
        LFS_ASSERT(*parse_date(date_text(*date)) == *date - *date % kSecond);
    if (const auto source = parse_source(text)) {
        for (const std::string& one : source->metads)
            LFS_ASSERT(parse_metads_file(one)->at(0) == one);
    }
    LFS_ASSERT(unicode_to_bytes(bytes_to_unicode(text)) == text);
    for (const std::string& shown : {escape_controls(text), excerpt(text, 20), shell_word(text)})
        LFS_ASSERT(escape_controls(shown) == shown);
    const auto config = JsonConfig::parse(text, "file");
    const Status error = config ? config->finish() : config.status();
    LFS_ASSERT(error.text().size() < 500 && escape_controls(error.text()) == error.text());
    return 0;
}
