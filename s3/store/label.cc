// SPDX-License-Identifier: Apache-2.0
#include "s3/store/label.h"

namespace lumeofs::s3::store {
namespace {

void put_varint(uint64_t value, std::string* out) {
    for (; value >= 0x80; value >>= 7) out->push_back(static_cast<char>(value | 0x80));
    out->push_back(static_cast<char>(value));
}

void put_string(const std::string& text, std::string* out) {
    put_varint(text.size(), out);
    *out += text;
}

struct LabelReader {
    uint64_t varint() {
        uint64_t value = 0;
        for (int shift = 0; shift < 64 && !rest.empty(); shift += 7) {
            const auto byte = static_cast<uint8_t>(rest.front());
            rest.remove_prefix(1);
            value |= uint64_t{byte & 0x7fU} << shift;
            if (byte < 0x80) return value;
        }
        is_valid = false;
        return 0;
    }
    std::string string() {
        const uint64_t size = varint();
        is_valid = is_valid && size <= rest.size();
        std::string text(rest.substr(0, size));
        rest.remove_prefix(text.size());
        return text;
    }
    Label start() {
        const uint64_t kind = varint();
        is_valid =
            is_valid && kind != 0 && kind <= static_cast<uint64_t>(Label::Kind::separate_part);
        return {static_cast<Label::Kind>(kind), string()};
    }

    std::string_view rest;
    bool is_valid = true;
};

}  // namespace

std::string Label::encode() const {
    std::string out(1, static_cast<char>(kind));
    put_string(name, &out);
    put_string(upload_id, &out);
    put_varint(headers.size(), &out);
    for (const auto& [header, value] : headers) {
        put_string(header, &out);
        put_string(value, &out);
    }
    std::vector<std::pair<uint64_t, uint64_t>> runs;
    for (const uint64_t number : numbers) {
        if (runs.empty() || runs.back().second != number) runs.emplace_back(0, number);
        ++runs.back().first;
    }
    put_varint(runs.size(), &out);
    for (const auto& [length, number] : runs) {
        put_varint(length, &out);
        put_varint(number, &out);
    }
    return out;
}

Label Label::decode(std::string_view bytes) {
    LabelReader in{bytes};
    Label label = in.start();
    label.upload_id = in.string();
    for (uint64_t left = in.varint(); left > 0 && in.is_valid; --left) {
        std::string header = in.string();
        label.headers.emplace_back(std::move(header), in.string());
    }
    for (uint64_t left = in.varint(); left > 0 && in.is_valid; --left) {
        const uint64_t length = in.varint();
        if (length > kPartsMax - label.numbers.size()) return {};
        label.numbers.insert(label.numbers.end(), length, in.varint());
    }
    return in.is_valid ? label : Label();
}

Label Label::decode_start(std::string_view bytes) {
    LabelReader in{bytes};
    const Label label = in.start();
    return in.is_valid ? label : Label();
}

}  // namespace lumeofs::s3::store
