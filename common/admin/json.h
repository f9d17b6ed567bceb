// SPDX-License-Identifier: Apache-2.0
// Json: the value of questions and answers; nlohmann-json behind a small face.
//
// Nothing here throws: a key that is missing, or a value of another type, reads as null, 0 or "".
// So an answer of another release, or a stranger's question, is read without a check at each step.
// The library is compiled once, and copies share their tree until one is changed.
//
//     Json node = {{"id", "datanode-1"}, {"disks", {{"ok", 4}}}};
//     node["disks"]["ok"].number()
//
// Plain value; thread-compatible.
#pragma once

#include <concepts>
#include <memory>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace lumeofs {

class Json {
public:
    struct Field;

    // NOLINTBEGIN: implicit, so that a list of fields reads like the JSON that it makes
    Json() = default;  // null
    Json(bool value);
    Json(double value);  // to six places
    template <std::integral T>
    Json(T value) : Json(whole(static_cast<uint64_t>(value), std::signed_integral<T>)) {}
    Json(std::string_view text);
    Json(const std::string& text) : Json(std::string_view(text)) {}
    Json(const char* text) : Json(std::string_view(text)) {}
    Json(const std::vector<Json>& items);
    Json(std::initializer_list<Field> fields);
    // NOLINTEND
    Json(const Json& other);
    Json& operator=(const Json& other);
    ~Json();

    static Json object();
    static Json unless_empty(std::string_view text) { return text.empty() ? Json() : Json(text); }
    static Json parse(std::string_view text);  // null: it is no JSON

    Json& set(std::string_view key, const Json& value);
    Json& merge(const Json& fields);

    bool is_null() const;
    bool is_object() const;
    Json operator[](std::string_view key) const;
    std::vector<Json> items() const;        // of a list
    std::vector<std::string> keys() const;  // of an object
    std::string text() const;               // numbers and flags as they are written; null: ""
    uint64_t number() const;                // also of a text
    double real() const;
    bool flag() const;  // true, 1, or such a text

    std::string compact() const;
    std::string indented() const;
    // Compact, with each of "items" on a line of its own: grep then gives a whole record.
    std::string by_lines() const;

private:
    using Tree = nlohmann::ordered_json;
    static Json whole(uint64_t bits, bool is_signed);
    const Tree& tree() const;
    Json part(const Tree& inner) const;

    std::shared_ptr<Tree> tree_;
};

struct Json::Field {
    std::string_view key;
    Json value;
};

}  // namespace lumeofs
