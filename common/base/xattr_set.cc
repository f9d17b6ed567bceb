// SPDX-License-Identifier: Apache-2.0
#include "common/base/xattr_set.h"

#include <algorithm>

#include "common/base/inode_flags.h"

namespace lumeofs {
namespace {

constexpr size_t kXattrHeaderBytes = 3;

struct PackedXattr {
    std::string_view name, value;
};

// Nothing at the end, and for a truncated entry, which stays in `rest`.
std::optional<PackedXattr> take_xattr(std::string_view& rest) {
    if (rest.size() < kXattrHeaderBytes) return std::nullopt;
    const uint8_t* header = as_view(rest).data();
    const size_t name = header[0], value = get_le<uint16_t>(header + 1);
    const std::string_view body = rest.substr(kXattrHeaderBytes);
    if (body.size() < name + value) return std::nullopt;
    rest = body.substr(name + value);
    return PackedXattr{body.substr(0, name), body.substr(name, value)};
}

std::vector<PackedXattr> unpack_xattrs(std::string_view bytes) {
    std::vector<PackedXattr> all;
    if (!bytes.empty()) bytes.remove_prefix(1);
    while (const auto one = take_xattr(bytes)) all.push_back(*one);
    return all;
}

std::string pack_xattrs(const std::vector<PackedXattr>& all, bool complete) {
    std::string bytes(1, complete ? '\1' : '\0');
    for (const PackedXattr& one : all) {
        if ((!complete && !is_acl_name(one.name)) || one.name.size() > UINT8_MAX ||
            one.value.size() > UINT16_MAX) {
            bytes.front() = 0;
            continue;
        }
        uint8_t header[kXattrHeaderBytes] = {static_cast<uint8_t>(one.name.size())};
        put_le(header + 1, static_cast<uint16_t>(one.value.size()));
        bytes.append(as_text(View(header))).append(one.name).append(one.value);
    }
    return bytes;
}

}  // namespace

// Most inodes have no attributes. Their sets point to one string without owning it.
XattrSet::XattrSet(std::string_view valid_bytes) {
    static const std::string kNone(1, '\1');
    bytes_ = valid_bytes == kNone
                 ? std::shared_ptr<const std::string>(std::shared_ptr<void>(), &kNone)
                 : std::make_shared<const std::string>(valid_bytes);
}

XattrSet XattrSet::none() { return XattrSet("\1"); }

XattrSet XattrSet::decode(std::string_view bytes) {
    if (bytes.empty() || (bytes.front() != 0 && bytes.front() != 1)) return {};
    std::string_view rest = bytes.substr(1), previous;
    while (const auto one = take_xattr(rest)) {
        if (one->name <= previous || one->name.contains('\0')) return {};
        previous = one->name;
    }
    return rest.empty() ? XattrSet(bytes) : XattrSet();
}

std::optional<View> XattrSet::find(std::string_view name) const {
    if (!is_known()) return std::nullopt;
    std::string_view rest = encoded().substr(1);
    while (const auto one = take_xattr(rest)) {
        if (one->name == name) return as_view(one->value);
    }
    return std::nullopt;
}

std::vector<std::string_view> XattrSet::names() const {
    std::vector<std::string_view> all;
    for (const PackedXattr& one : unpack_xattrs(encoded())) all.push_back(one.name);
    return all;
}

size_t XattrSet::heap_bytes() const {
    constexpr size_t kSharedStringBytes = 64;
    return bytes_.use_count() == 0 ? 0 : kSharedStringBytes + bytes_->size();
}

XattrSet XattrSet::with(std::string_view name, std::optional<View> value) const {
    if (!is_known()) return {};
    std::vector<PackedXattr> all = unpack_xattrs(encoded());
    auto at = std::ranges::lower_bound(all, name, {}, &PackedXattr::name);
    if (at != all.end() && at->name == name) at = all.erase(at);
    if (value) all.insert(at, {name, as_text(*value)});
    size_t others = 0;
    for (const PackedXattr& one : all)
        others += is_acl_name(one.name) ? 0 : one.name.size() + one.value.size();
    const bool fits = others <= kSmallBytes && !(value && name == kCapabilityName);
    return XattrSet(pack_xattrs(all, is_complete() && fits));
}

XattrSet XattrSet::only_acls() const {
    const std::vector<PackedXattr> all = unpack_xattrs(encoded());
    if (std::ranges::all_of(all, is_acl_name, &PackedXattr::name)) return *this;
    return XattrSet(pack_xattrs(all, false));
}

}  // namespace lumeofs
