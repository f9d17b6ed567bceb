// SPDX-License-Identifier: Apache-2.0
#include "cli/format.h"
#include "common/base/text.h"

#include <unistd.h>
#include <utf8proc.h>

#include <algorithm>
#include <cstdio>
#include <sstream>

namespace lumeofs::cli {

namespace {

std::string value_text(std::string_view key, const Json& value) {
    if (value.is_null() || value.text().empty()) return "-";
    if (value.compact() == "true" || value.compact() == "false") return value.flag() ? "yes" : "no";
    if (key.ends_with("bytes") || key.starts_with("bytes") || key.ends_with("size"))
        return size_text(value.number());
    if (key.ends_with("_percent")) return format("{:.0f} %", value.real());
    if (key.ends_with("_mbps")) return format("{:.1f} MB/s", value.real());
    if (!key.ends_with("_ms")) return printable(value.text());
    if (value.real() >= 10'000) return time_text(static_cast<Nanos>(value.real()) * kMillisecond);
    return format("{:.{}f} ms", value.real(), value.real() > 0 && value.real() < 10 ? 2 : 0);
}

// In columns of a terminal, whatever the locale. A byte that is not UTF-8 takes one.
size_t display_width(std::string_view text) {
    size_t width = 0;
    while (!text.empty()) {
        utf8proc_int32_t character = 0;
        const auto* bytes = reinterpret_cast<const utf8proc_uint8_t*>(text.data());
        const utf8proc_ssize_t length = utf8proc_iterate(bytes, std::ssize(text), &character);
        width += length < 0 ? 1 : static_cast<size_t>(utf8proc_charwidth(character));
        text.remove_prefix(length < 0 ? 1 : static_cast<size_t>(length));
    }
    return width;
}

}  // namespace

void print(std::string_view text) {
    std::fwrite(text.data(), 1, text.size(), stdout);
    std::fflush(stdout);
}

void begin_screen() { print(isatty(STDOUT_FILENO) == 1 ? "\033[H\033[2J" : "\n"); }

std::string printable(std::string_view text) { return escape_controls(text); }

std::string table_text(const Rows& rows) {
    std::vector<size_t> widths;
    for (const auto& row : rows) {
        widths.resize(std::max(widths.size(), row.size()));
        for (size_t i = 0; i < row.size(); ++i)
            widths[i] = std::max(widths[i], display_width(row[i]));
    }
    std::string out;
    for (const auto& row : rows) {
        for (size_t i = 0; i < row.size(); ++i) {
            out += row[i];
            if (i + 1 < row.size()) out.append(widths[i] - display_width(row[i]) + 2, ' ');
        }
        out += '\n';
    }
    return out;
}

std::string table_text(const Json& items, std::string_view columns) {
    const std::vector<Json> list = items.items();
    Rows rows(list.size() + 1);
    std::istringstream words{std::string(columns)};
    for (std::string column; words >> column;) {
        const std::string key = column.substr(column.find('=') + 1);
        const size_t dot = key.find('.');
        rows[0].push_back(column.substr(0, column.find('=')));
        for (size_t i = 0; i < list.size(); ++i) {
            const Json outer = list[i][key.substr(0, dot)];
            rows[i + 1].push_back(
                value_text(key, dot == std::string::npos ? outer : outer[key.substr(dot + 1)]));
        }
    }
    return table_text(rows);
}

std::string record_text(const Json& record) {
    Rows rows;
    for (const std::string& key : record.keys()) {
        const Json value = record[key];
        if (value.is_null() || value.is_object() || value.compact().starts_with('[')) continue;
        rows.push_back({key, value_text(key, value)});
    }
    return table_text(rows);
}

std::string message_text(const Json& answer) { return printable(answer["message"].text()) + "\n"; }

std::string own_message_text(const Json& answer) { return answer["message"].text() + "\n"; }

std::string task_text(const Json& task) {
    const std::string state = task["state"].text();
    const std::string why = task["why"].is_null() ? "" : ": " + printable(task["why"].text());
    const uint64_t done = task["done"].number(), left = task["left"].number();
    if (state == "idle" || state == "done")
        return format("{}: {}{}", task["kind"].text(), state, why);
    const uint64_t all = std::max<uint64_t>(done + left, 1);
    std::string text = format("{}: [{:.<20}] {} of {}",
                              task["kind"].text(),
                              std::string(done * 20 / all, '#'),
                              done,
                              done + left);
    if (state != "running") return text + ", " + state + why;
    text += format(", {:.0f} MB/s", task["rate_mbps"].real());
    const Json eta = task["eta_seconds"];
    return text +
           (eta.is_null()
                ? ""
                : ", " + time_text(static_cast<Nanos>(eta.number()) * kSecond) + " left") +
           why;
}

}  // namespace lumeofs::cli
