// SPDX-License-Identifier: Apache-2.0
// Answers as text for people: tables, records, tasks. Pure, but for those that print.
#pragma once

#include <fmt/format.h>

#include "common/admin/json.h"
#include "common/base/words.h"

namespace lumeofs::cli {

// An object, so that argument-dependent lookup does not also find std::format.
inline constexpr auto format = []<typename... Args>(fmt::format_string<Args...> text,
                                                    Args&&... args) {
    return fmt::format(text, std::forward<Args>(args)...);
};
using Rows = std::vector<std::vector<std::string>>;

void print(std::string_view text);
void begin_screen();  // a terminal is cleared, a file gets an empty line
// Users choose the names of files, and administrators read them: no character steers a terminal.
std::string printable(std::string_view text);

// Columns as wide as needed, two spaces between; the first row is the heading.
std::string table_text(const Rows& rows);
// `columns`: "HEADING=key HEADING=key.inner …". The end of a key says how its value is shown.
std::string table_text(const Json& items, std::string_view columns);
std::string record_text(const Json& record);  // a line for each plain field that has a value
std::string message_text(const Json& answer);
std::string own_message_text(const Json& answer);  // written by this program; may span lines
std::string task_text(const Json& task);           // without the end of the line

}  // namespace lumeofs::cli
