// SPDX-License-Identifier: Apache-2.0
// The list of numbers: from the compiled schemas, and from the enumerations whose values are stored
// or sent. A new message is in it by itself; a new enumeration has to be named at the end.
// Pure but for reading the schemas.
#include <flatbuffers/reflection_generated.h>
#include <fmt/format.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <utility>

#include "chunkd/store/files/index_format.h"
#include "chunkd/store/files/log_record.h"
#include "common/env/transport.h"
#include "common/wire/method.h"
#include "metad/consensus/log_format.h"
#include "tests/formats/formats.h"

namespace lumeofs::formats {
namespace {

using Lines = std::set<std::string>;

std::string type_of(const reflection::Schema& schema, const reflection::Type& type) {
    const bool vector = type.base_type() == reflection::Vector;
    const reflection::BaseType base = vector ? type.element() : type.base_type();
    std::string name = reflection::EnumNameBaseType(base);
    if (type.index() >= 0) {
        const auto index = static_cast<flatbuffers::uoffset_t>(type.index());
        name += " " + (base == reflection::Obj ? schema.objects()->Get(index)->name()->str()
                                               : schema.enums()->Get(index)->name()->str());
    }
    return vector ? "[" + name + "]" : name;
}

void add_schema(const reflection::Schema& schema, Lines& lines) {
    for (const reflection::Object* object : *schema.objects()) {
        const std::string name = object->name()->str();
        if (object->is_struct()) lines.insert(fmt::format("{}: {} B", name, object->bytesize()));
        for (const reflection::Field* field : *object->fields()) {
            lines.insert(fmt::format("{} {:3} {}: {} = {}",
                                     name,
                                     field->offset(),
                                     field->name()->str(),
                                     type_of(schema, *field->type()),
                                     field->default_integer()));
        }
    }
    for (const reflection::Enum* one : *schema.enums()) {
        for (const reflection::EnumVal* value : *one->values()) {
            lines.insert(fmt::format(
                "{} {:3} {}", one->name()->str(), value->value(), value->name()->str()));
        }
    }
}

// "… [with auto value = lumeofs::Method::raft; …", or "(lumeofs::Method)62" if no name has it.
template <auto value>
const char* with_name_of() {
    return __PRETTY_FUNCTION__;
}

template <typename Enum, size_t... values>
void add_enum(Lines& lines, std::index_sequence<values...> /*of*/) {
    size_t value = 0;
    for (std::string name : {with_name_of<static_cast<Enum>(values)>()...}) {
        name = name.substr(name.find("value = ") + 8);
        name = name.substr(0, name.find_first_of(";]"));
        const size_t colons = name.rfind("::");
        if (name[0] != '(') {
            lines.insert(
                fmt::format("{} {:3} {}", name.substr(0, colons), value, name.substr(colons + 2)));
        }
        ++value;
    }
}

template <typename... Enums>
void add_enums(Lines& lines) {
    (add_enum<Enums>(lines, std::make_index_sequence<256>()), ...);
}

}  // namespace

Lines numbers(const std::string& folder) {
    Lines lines;
    for (const auto& entry : std::filesystem::directory_iterator(folder)) {
        std::ifstream in(entry.path(), std::ios::binary);
        const std::string bytes{std::istreambuf_iterator<char>(in), {}};
        add_schema(*reflection::GetSchema(bytes.data()), lines);
    }
    for (uint32_t code = 0; code <= UINT16_MAX; ++code) {
        if (!errc_known(static_cast<uint16_t>(code))) continue;
        lines.insert(fmt::format("lumeofs::Errc {:4} {}", code, errc_name(Errc(code))));
    }
    add_enums<Method,
              Role,
              FrameKind,
              raft::EntryKind,
              raft::MessageType,
              raft::MemberRole,
              consensus::BatchKind,
              store::RecordKind,
              store::RunKind,
              store::IndexKind>(lines);
    return lines;
}

}  // namespace lumeofs::formats
