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
    const char* text = nullptr;  // of an internal code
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
    Row{Errc::not_leader, "not_leader", "this metad is not the leader"},
    Row{Errc::unavailable, "unavailable", "the service is unavailable"},
    Row{Errc::timeout, "timeout", "no response in time"},
    Row{Errc::disconnected, "disconnected", "the connection was closed"},
    Row{Errc::stale_epoch, "stale_epoch", "the chunk's configuration has changed"},
    Row{Errc::newer_epoch, "newer_epoch", "the server lacks the chunk's new configuration"},
    Row{Errc::corrupt, "corrupt", "corrupt data"},
    Row{Errc::busy, "busy", "the server is busy"},
    Row{Errc::no_session, "no_session", "the session has ended"},
    Row{Errc::fenced, "fenced", "the session or server was fenced"},
    Row{Errc::not_member, "not_member", "the server has no replica of the chunk"},
    Row{Errc::conflict, "conflict", "a concurrent change conflicts"},
    Row{Errc::recall, "recall", "the lease was recalled"},
    Row{Errc::protocol, "protocol", "protocol error"},
    Row{Errc::poisoned, "poisoned", "an earlier sync has failed"},
    Row{Errc::gap, "gap", "earlier writes are missing"},
    Row{Errc::not_inline, "not_inline", "the file's data has moved to chunks"},
    Row{Errc::config, "config", "invalid configuration"},
    Row{Errc::shutting_down, "shutting_down", "the server is stopping"},
    Row{Errc::not_found, "not_found", "not found"},
    Row{Errc::superseded, "superseded", "a newer request has replaced this one"},
    Row{Errc::no_capability, "no_capability", "the capability is invalid or has expired"},
};

const Row* find(uint16_t number) {
    for (const Row& row : kRows) {
        if (static_cast<uint16_t>(row.code) == number) return &row;
    }
    return nullptr;
}

// Such a code adds nothing to a text that gives the cause.
bool is_generic(Errc code) {
    return code == Errc::io || code == Errc::inval ||
           (code >= Errc::not_leader && code != Errc::corrupt);
}

}  // namespace

std::string errc_name(Errc code) {
    const Row* row = find(static_cast<uint16_t>(code));
    return row ? row->name : "errc_" + std::to_string(static_cast<uint16_t>(code));
}

std::string errc_text(Errc code) {
    const auto number = static_cast<uint16_t>(code);
    if (code < Errc::not_leader) return std::generic_category().message(number);
    const Row* row = find(number);
    return row && row->text ? row->text : "error " + std::to_string(number);
}

bool errc_known(uint16_t number) { return find(number) != nullptr; }

Status::Status(Errc code, std::string_view text) : code_(code) {
    if (code != Errc::ok && !text.empty()) text_ = std::make_shared<const std::string>(text);
}

std::string Status::to_string() const {
    std::string meaning = is_ok() ? "ok" : errc_text(code_);
    if (!text_) return meaning;
    if (is_generic(code_) || text_->find(meaning) != std::string::npos) return *text_;
    return *text_ + " (" + meaning + ")";
}

Status Status::with_context(std::string_view prefix) const {
    if (is_ok()) return *this;
    std::string joined(prefix);
    if (text_ || is_generic(code_)) {
        joined += ": ";
        joined += text_ ? *text_ : errc_text(code_);
    }
    return Status(code_, joined);
}

}  // namespace lumeofs
