// SPDX-License-Identifier: Apache-2.0
#include "s3/calls/completion.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "s3/protocol/encoding.h"
#include "s3/protocol/limits.h"
#include "s3/protocol/xml.h"

namespace lumeofs::s3 {
namespace {

Result<std::string> checksum_type_for(const ChecksumKind& kind, const std::string& asked) {
    const bool can_be_composite = kind.algorithm != Algorithm::crc64nvme;
    if (asked.empty()) return std::string(can_be_composite ? kComposite : kFullObject);
    if (asked == kComposite ? can_be_composite : asked == kFullObject && is_crc(kind.algorithm))
        return asked;
    return error(Code::invalid_request,
                 fmt::format("{} has no checksum type {}", kind.name, excerpt(asked)));
}

Result<std::string> join_checksums(const ChecksumKind& kind,
                                   bool is_composite,
                                   const std::vector<store::PartInfo>& parts) {
    std::string joined;
    for (const store::PartInfo& part : parts) {
        const std::string digest = from_base64(field_value(part.headers, kind.header)).value_or("");
        if (digest.empty())
            return error(Code::invalid_request,
                         fmt::format("part {} has no {}", part.number, kind.name));
        if (is_composite) {
            joined += digest;
        } else {
            joined = join_crcs(kind.algorithm, joined, digest, part.size);
        }
    }
    if (!is_composite) return to_base64(joined);
    return fmt::format("{}-{}", to_base64(digest_of(kind.algorithm, joined)), parts.size());
}

// Replaces the plan in `headers` with the checksum.
Status settle_checksum(const Request& request,
                       const std::vector<store::PartInfo>& parts,
                       Fields* headers) {
    LFS_ASSIGN(const Checksum claimed, checksum_in(request.headers));
    LFS_ASSIGN(const ChecksumKind* kind,
               find_checksum_kind(field_value(*headers, kChecksumAlgorithmHeader)));
    const std::string claimed_type = request.header(kChecksumTypeHeader);
    const std::string asked = kind ? field_value(*headers, kChecksumTypeHeader) : claimed_type;
    std::erase_if(*headers,
                  [](const auto& field) { return field.first.starts_with("x-amz-checksum-"); });
    if (kind == nullptr) kind = claimed.kind;
    if (kind == nullptr) return {};
    LFS_ASSIGN(const std::string type, checksum_type_for(*kind, asked));
    LFS_ASSIGN(const std::string value, join_checksums(*kind, type == kComposite, parts));
    const bool matches =
        claimed.kind == kind && (claimed.value == value || claimed.value == cut(value, '-').first);
    if ((claimed.kind && !matches) || (!claimed_type.empty() && claimed_type != type))
        return error(Code::bad_digest,
                     fmt::format("the parts have the {} {} {}", type, kind->name, value));
    headers->emplace_back(kind->header, value);
    std::string of_parts;
    for (const store::PartInfo& part : parts)
        of_parts += field_value(part.headers, kind->header) + ",";
    if (of_parts.size() <= kPartChecksumsBytesMax)
        headers->emplace_back(kPartChecksumsHeader, std::move(of_parts));
    return {};
}

}  // namespace

Result<std::vector<store::PartInfo>> parse_part_list(std::string_view document) {
    LFS_ASSIGN(const XmlElement list, parse_xml(document, "CompleteMultipartUpload"));
    if (list.children.empty() || list.children.size() > store::kPartsMax)
        return error(Code::malformed_xml, fmt::format("expected 1 to {} parts", store::kPartsMax));
    std::vector<store::PartInfo> parts;
    for (const XmlElement& element : list.children) {
        const std::optional<uint64_t> number = parse_number(trim(element.text_of("PartNumber")));
        if (element.name != "Part" || !number || !element.find("ETag"))
            return error(Code::malformed_xml, "each Part needs a PartNumber and an ETag");
        if (*number == 0 || *number > store::kPartsMax)
            return error(Code::invalid_part, fmt::format("there is no part {}", *number));
        store::PartInfo& part = parts.emplace_back();
        part.number = static_cast<uint32_t>(*number);
        part.etag = without_quotes(trim(element.text_of("ETag")));
        for (const ChecksumKind& kind : kChecksumKinds) {
            const std::string value(trim(element.text_of(kind.element)));
            if (!value.empty()) part.headers.emplace_back(kind.header, value);
        }
    }
    return parts;
}

Result<Fields> checksum_plan(const Request& request) {
    LFS_ASSIGN(const ChecksumKind* kind,
               find_checksum_kind(request.header(kChecksumAlgorithmHeader)));
    if (kind == nullptr) {
        if (!request.has_header(kChecksumTypeHeader)) return Fields();
        return error(Code::invalid_request, "x-amz-checksum-type needs x-amz-checksum-algorithm");
    }
    LFS_ASSIGN(const std::string type,
               checksum_type_for(*kind, request.header(kChecksumTypeHeader)));
    return Fields{{kChecksumAlgorithmHeader, kind->name}, {kChecksumTypeHeader, type}};
}

Status describe_completed(const Request& request,
                          const std::vector<store::PartInfo>& listed,
                          const std::vector<store::PartInfo>& stored,
                          store::ObjectInfo* object) {
    LFS_ASSERT(listed.size() == stored.size());
    Digest md5(Algorithm::md5);
    uint64_t size = 0;
    for (size_t i = 0; i < stored.size(); ++i) {
        for (const auto& [name, value] : listed[i].headers) {
            if (field_value(stored[i].headers, name) != value)
                return error(Code::invalid_part,
                             fmt::format("part {} has another {}", stored[i].number, name));
        }
        md5.add(from_hex(stored[i].etag).value_or(""));
        size += stored[i].size;
    }
    const std::string* claimed_size = find_field(request.headers, "x-amz-mp-object-size");
    if (claimed_size && parse_number(*claimed_size) != size)
        return error(Code::invalid_request, fmt::format("x-amz-mp-object-size should be {}", size));
    object->etag = fmt::format("{}-{}", to_hex(md5.finish()), stored.size());
    return settle_checksum(request, stored, &object->headers);
}

}  // namespace lumeofs::s3
