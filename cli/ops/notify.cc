// SPDX-License-Identifier: Apache-2.0
// `lumeofs notify`: runs a command on each change of health.
//
// It watches from outside the metads, so it also reports that all of them are gone, and nothing
// that the cluster stores or sends decides which command runs.
#include <sys/wait.h>

#include "cli/health_changes.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/base/quantities.h"
#include "common/env/daemon.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kNotifyPollEvery = 5 * kSecond;
constexpr Nanos kNotifyRetryMax = 5 * kMinute;

Result<Nanos> notify_time(const Call& call, std::string_view key, const char* usual) {
    const std::string text = call[key].is_null() ? usual : call[key].text();
    Result<Nanos> time = parse_duration(text);
    if (time && *time >= kSecond && *time <= kHour) return time;
    return Status(Errc::inval, format("the {} must be a time from 1s to 1h, not '{}'", key, text));
}

// Keys are renewed and metads move, so their files are read again after an error.
class StatusSource {
public:
    explicit StatusSource(Call& call) : typed_(call), in_use_(&call) {}

    ApiAnswer ask() {
        ApiAnswer status = ask_status(*in_use_);
        if (status.is_ok()) return status;
        const bool are_named = !typed_["metads"].is_null() ||
                               (typed_["dir"].is_null() && std::getenv("LUMEOFS_METADS"));
        auto fresh =
            std::make_unique<Call>(Json{{"key", typed_["key"]}, {"dir", typed_["dir"]}},
                                   are_named ? typed_.metads() : std::vector<std::string>());
        if (!fresh->read_key().is_ok() ||
            (fresh->key() == in_use_->key() && fresh->metads() == in_use_->metads()))
            return status;
        reread_ = std::move(fresh);
        in_use_ = reread_.get();
        return ask_status(*in_use_);
    }

private:
    const Call& typed_;
    std::unique_ptr<Call> reread_;
    Call* in_use_;
};

// "" if the command has succeeded.
std::string deliver_report(const std::string& command, const Json& report, Nanos timeout) {
    const Result<int> status =
        run_program({{"/bin/sh", "-c", command}, "", false, report.compact() + "\n"}, timeout);
    if (status.code() == Errc::timeout) return "was killed after " + time_text(timeout);
    if (!status) return "failed: " + std::string(status.status().text());
    return *status == 0 ? "" : format("exited with status {}", *status);
}

}  // namespace

int notify(Call& call) {
    const std::string command = call["command"].text();
    const Result<Nanos> delay = notify_time(call, "delay", "15s");
    const Result<Nanos> timeout = notify_time(call, "timeout", "5min");
    if (!delay || !timeout)
        return call.complain(api_error(delay ? timeout.status() : delay.status()));
    if (command.find_first_not_of(" \t\n") == std::string::npos)
        return call.complain(api_error(400, "bad_request", "the command is empty"));
    const Nanos interval = std::min(*delay / 3, kNotifyPollEvery);
    StatusSource source(call);
    HealthChanges changes(*delay);
    for (Nanos pause = 0, retry_at = 0;; look_again_later(interval)) {
        while (waitpid(-1, nullptr, WNOHANG) > 0) continue;  // commands that were killed
        const ApiAnswer status = source.ask();
        changes.observe(status, time_now());
        std::optional<Json> report = changes.report();
        if (!report || time_now() < retry_at) continue;
        const std::string failure =
            deliver_report(command, report->set("host", host_name()), *timeout);
        if (failure.empty()) {
            changes.mark_delivered();
            pause = 0;
            fmt::print(stderr,
                       "reported: {}, {}\n",
                       (*report)["health"].text(),
                       count_text((*report)["problems"].items().size(), "problem"));
        } else {
            pause = std::clamp(2 * pause, interval, kNotifyRetryMax);
            retry_at = time_now() + pause;
            fmt::print(
                stderr, "lumeofs: the command {}; trying again in {}\n", failure, time_text(pause));
        }
    }
}

}  // namespace lumeofs::cli
