// SPDX-License-Identifier: Apache-2.0
#include "common/base/status.h"

#include <system_error>

#include <array>
#include <utility>

namespace lumeofs {
namespace {

struct Row {
    Errc code;
    const char* name;
};

constexpr std::array kRows = {
    Row{Errc::ok, "ok"},
    Row{Errc::perm, "perm"},
    Row{Errc::noent, "noent"},
    Row{Errc::intr, "intr"},
    Row{Errc::io, "io"},
    Row{Errc::nxio, "nxio"},
    Row{Errc::toobig, "toobig"},
    Row{Errc::badf, "badf"},
    Row{Errc::again, "again"},
    Row{Errc::nomem, "nomem"},
    Row{Errc::acces, "acces"},
    Row{Errc::fault, "fault"},
    Row{Errc::exist, "exist"},
    Row{Errc::xdev, "xdev"},
    Row{Errc::nodev, "nodev"},
    Row{Errc::notdir, "notdir"},
    Row{Errc::isdir, "isdir"},
    Row{Errc::inval, "inval"},
    Row{Errc::nfile, "nfile"},
    Row{Errc::mfile, "mfile"},
    Row{Errc::notty, "notty"},
    Row{Errc::txtbsy, "txtbsy"},
    Row{Errc::fbig, "fbig"},
    Row{Errc::nospc, "nospc"},
    Row{Errc::spipe, "spipe"},
    Row{Errc::rofs, "rofs"},
    Row{Errc::mlink, "mlink"},
    Row{Errc::range, "range"},
    Row{Errc::deadlk, "deadlk"},
    Row{Errc::nametoolong, "nametoolong"},
    Row{Errc::nolck, "nolck"},
    Row{Errc::nosys, "nosys"},
    Row{Errc::notempty, "notempty"},
    Row{Errc::loop, "loop"},
    Row{Errc::nodata, "nodata"},
    Row{Errc::overflow, "overflow"},
    Row{Errc::opnotsupp, "opnotsupp"},
    Row{Errc::timedout, "timedout"},
    Row{Errc::stale, "stale"},
    Row{Errc::dquot, "dquot"},
    Row{Errc::canceled, "canceled"},
    Row{Errc::not_leader, "not_leader"},
    Row{Errc::unavailable, "unavailable"},
    Row{Errc::timeout, "timeout"},
    Row{Errc::disconnected, "disconnected"},
    Row{Errc::stale_epoch, "stale_epoch"},
    Row{Errc::newer_epoch, "newer_epoch"},
    Row{Errc::corrupt, "corrupt"},
    Row{Errc::busy, "busy"},
    Row{Errc::no_session, "no_session"},
    Row{Errc::fenced, "fenced"},
    Row{Errc::not_member, "not_member"},
    Row{Errc::conflict, "conflict"},
    Row{Errc::recall, "recall"},
    Row{Errc::protocol, "protocol"},
    Row{Errc::poisoned, "poisoned"},
    Row{Errc::gap, "gap"},
    Row{Errc::not_inline, "not_inline"},
    Row{Errc::config, "config"},
    Row{Errc::shutting_down, "shutting_down"},
    Row{Errc::not_found, "not_found"},
    Row{Errc::superseded, "superseded"},
    Row{Errc::no_capability, "no_capability"},
};

const Row* find(uint16_t number) {
    for (const Row& row : kRows) {
        if (static_cast<uint16_t>(row.code) == number) return &row;
    }
    return nullptr;
}

}  // namespace

std::string errc_name(Errc code) {
    const Row* row = find(static_cast<uint16_t>(code));
    return row ? row->name : "errc_" + std::to_string(static_cast<uint16_t>(code));
}

std::string errc_text(Errc code) {
    return code < Errc::not_leader ? std::generic_category().message(static_cast<int>(code))
                                   : errc_name(code);
}

bool errc_known(uint16_t number) { return find(number) != nullptr; }

Status::Status(Errc code, std::string_view text) : code_(code) {
    if (code != Errc::ok && !text.empty()) text_ = std::make_shared<const std::string>(text);
}

std::string Status::to_string() const {
    std::string out = errc_name(code_);
    if (text_) {
        out += ": ";
        out += *text_;
    }
    return out;
}

Status Status::with_context(std::string_view prefix) const {
    if (is_ok()) return *this;
    std::string joined(prefix);
    if (text_) {
        joined += ": ";
        joined += *text_;
    }
    return Status(code_, joined);
}

}  // namespace lumeofs
