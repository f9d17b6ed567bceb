// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/daemon_replies.h"

#include "metad/jobs/base/reply_object.h"

namespace lumeofs::metad {
namespace {

std::optional<std::string> text_unless_null(const Json& value) {
    return value.is_null() ? std::nullopt : std::optional(value.text());
}

std::optional<uint64_t> number_unless_null(const Json& value) {
    return value.is_null() ? std::nullopt : std::optional(value.number());
}

RunningProgram running_program_in(const ReplyObject& reply) {
    return {reply.value("release").text(),
            reply.number("newest_format"),
            reply.value("restart_needed").flag()};
}

void read_chunkd_status(const ReplyObject& reply, DaemonStatus& status) {
    status.is_open = reply.value("is_open").flag();
    status.io_latency_ms = reply.value("io_latency_ms").real();
    status.bad_blocks = reply.number("bad_blocks");
    for (const ReplyObject& bad : reply.items("first_bad_blocks"))
        status.first_bad_blocks.emplace_back(ChunkId{bad.number("chunk")}, bad.number("block"));
}

}  // namespace

Result<VerifiedCopy> parse_verified_copy(const ApiAnswer& answer) {
    if (answer.status == 404) return Status(Errc::noent, answer.error_text());
    return parse_reply<VerifiedCopy>(answer, [](const ReplyObject& reply, VerifiedCopy& copy) {
        copy.bad_blocks = reply.number("bad_blocks");
        copy.repaired = reply.number("repaired");
        copy.version = text_unless_null(reply.value_or_null("version"));
        copy.digest = reply.value("digest").text();
    });
}

Result<GarbageReply> parse_garbage(const ApiAnswer& answer) {
    return parse_reply<GarbageReply>(answer, [](const ReplyObject& reply, GarbageReply& garbage) {
        garbage.done = reply.number("done");
        garbage.left = reply.number("left");
        garbage.copies_waiting = reply.number("copies_waiting");
        garbage.bytes_waiting = reply.number("bytes_waiting");
        garbage.quarantined_bytes = reply.number("quarantined_bytes");
        garbage.delay_hours = reply.number("delay_hours");
        garbage.oldest_at = reply.value_or_null("oldest_at").text();
    });
}

Result<DiskFiguresByPath> parse_disk_figures(const ApiAnswer& answer) {
    const auto read = [](const ReplyObject& reply, DiskFiguresByPath& disks) {
        for (const ReplyObject& disk : reply.items("disks")) {
            disks[disk.value("path").text()] = {
                disk.value("reads"),
                disk.value("writes"),
                disk.value("p50_ms"),
                disk.value("p99_ms"),
                disk.has("scrubbed_at") ? disk.value("scrubbed_at") : Json()};
        }
    };
    return parse_reply<DiskFiguresByPath>(answer, read);
}

Result<ReleaseReply> parse_release_reply(const std::string& daemon, const ApiAnswer& answer) {
    if (answer.is_ok() && answer.json["id"].text() != daemon)
        return Status(Errc::unavailable, "another server has answered at its address");
    return parse_reply<ReleaseReply>(answer, [&](const ReplyObject& reply, ReleaseReply& release) {
        release.running = running_program_in(reply);
        release.trouble = reply.value_or_null("trouble");
        release.json = answer.json;
        if (reply.value_or_null("installed").is_null()) return;
        const ReplyObject installed = reply.object("installed");
        release.installed = Release{installed.value("release").text(),
                                    static_cast<uint32_t>(installed.number("oldest_format")),
                                    static_cast<uint32_t>(installed.number("newest_format"))};
    });
}

DaemonStatus parse_daemon_status(const Json& json) {
    DaemonStatus status;
    status.json = json;
    const ReplyObject reply(json, &status.completeness);
    status.running = running_program_in(reply);
    status.start = reply.value("start").text();
    status.clock_ms = reply.number("clock_ms");
    status.debug_log = reply.value("debug_log").flag();
    status.http_address = reply.value_or_null("http_address").text();
    status.http_trouble = text_unless_null(reply.value_or_null("http_trouble"));

    // A metad sends only some of these keys.
    Status not_required;
    const bool is_chunkd = json["role"].text() == "chunkd";
    read_chunkd_status(is_chunkd ? reply : ReplyObject(json, &not_required), status);

    // The remaining keys depend on the role or the release.
    status.certificate_expiry =
        kSecond * static_cast<Nanos>(std::min<uint64_t>(json["certificate_expiry_seconds"].number(),
                                                        INT64_MAX / kSecond));
    for (const Json& host : json["black_holes"].items()) status.black_holes.push_back(host.text());
    status.stalling = json["stalling"].text();
    status.repaired_blocks = json["repaired_blocks"].number();
    status.backup_trouble = text_unless_null(json["backup"]["trouble"]);
    status.history_trouble = text_unless_null(json["history_trouble"]);
    status.backup_is_late = json["backup"]["is_late"].flag();
    status.apart_in_generation = number_unless_null(json["apart_in_generation"]);
    status.config = json["config"];
    for (const std::string& key : json["settings"].keys()) {
        const ReplyObject one = reply.object("settings").object(key);
        status.settings[key] = {one.number("value"),
                                one.number("target"),
                                number_unless_null(one.value_or_null("file")),
                                one.value("is_set").flag()};
    }
    return status;
}

}  // namespace lumeofs::metad
