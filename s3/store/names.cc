// SPDX-License-Identifier: Apache-2.0
#include "s3/store/names.h"

#include <algorithm>

#include "common/base/limits.h"

namespace lumeofs::s3::store {

bool is_reserved_name(std::string_view name) {
    return name == ".snap" || name == ".lumeofs" || name.starts_with(".lumeofs-upload-");
}

static bool has_only(std::string_view text, std::string_view allowed) {
    return text.find_first_not_of(allowed) == std::string_view::npos;
}

bool is_bucket_name(std::string_view name) {
    return !name.empty() && name.size() <= kMaxNameBytes && name.front() != '.' &&
           has_only(name, "abcdefghijklmnopqrstuvwxyz0123456789.-_ABCDEFGHIJKLMNOPQRSTUVWXYZ");
}

Status check_new_bucket(const std::string& name) {
    const std::string dotted = '.' + name + '.';
    const auto has = [&dotted](const char* part) { return dotted.contains(part); };
    const bool is_address = has_only(name, "0123456789.") && std::ranges::count(name, '.') == 3;
    if (name.size() >= 3 && name.size() <= 63 && !has("..") && !has(".-") && !has("-.") &&
        has_only(name, "abcdefghijklmnopqrstuvwxyz0123456789.-") && !is_address)
        return {};
    return failure(Fault::invalid_bucket_name,
                   "A bucket name must be a lower-case host name of 3 to 63 characters.");
}

Result<std::vector<std::string>> split_key(std::string_view key) {
    const auto no_path = [](const std::string& why) {
        return failure(Fault::invalid_key, "The key cannot be a path: " + why + ".");
    };
    if (key.size() > kKeyBytesMax)
        return failure(Fault::key_too_long, "The key is longer than 1024 bytes.");
    if (key.contains('\0')) return no_path("it contains a NUL character");
    if (key.ends_with('/')) key.remove_suffix(1);
    std::vector<std::string> names;
    for (size_t start = 0; start <= key.size(); start += names.back().size() + 1) {
        const std::string& name =
            names.emplace_back(key.substr(start, key.find('/', start) - start));
        if (name.empty()) return no_path("it is empty, starts with / or contains //");
        if (name == "." || name == "..") return no_path("one of its parts is . or ..");
        if (is_reserved_name(name))
            return no_path("the names .snap, .lumeofs and .lumeofs-upload-* are reserved");
        if (name.size() > kMaxNameBytes) {
            return failure(Fault::key_too_long,
                           "The key cannot be a path: it has over 255 bytes between slashes.");
        }
    }
    return names;
}

std::string common_prefix(const std::string& key, const ListRequest& request) {
    if (request.delimiter.empty()) return "";
    const size_t at = key.find(request.delimiter, request.prefix.size());
    return at == std::string::npos ? "" : key.substr(0, at + request.delimiter.size());
}

}  // namespace lumeofs::s3::store
