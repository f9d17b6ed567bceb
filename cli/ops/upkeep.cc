// SPDX-License-Identifier: Apache-2.0
// Work that takes time: repair, rebalance, garbage, scrub.
#include "cli/ops/ops.h"
#include "cli/process.h"

namespace lumeofs::cli {
namespace {

int tell_recovery(Call& call, std::string_view route) {
    const auto status = [&call] { return call.ask("GET /recovery/status"); };
    return call.tell(call.follow(call.ask(route), status), [](const Json& task) {
        std::string text = format("{}\nspeed: {}\n", task_text(task), task["speed"].text());
        for (const Json& some : task["by_copies"].items()) {
            text += format("{} with {} online\n",
                           count_text(some["chunks"].number(), "chunk"),
                           some["copies"].text());
        }
        for (const Json& some : task["blocked"].items()) {
            text += format(
                "{}: {}\n", count_text(some["chunks"].number(), "chunk"), some["why"].text());
        }
        return text;
    });
}

int tell_rebalance(Call& call, std::string_view route) {
    const auto status = [&call] { return call.ask("GET /rebalance/status"); };
    return call.tell(call.follow(call.ask(route), status), [](const Json& task) {
        return format(
                   "{}\nchunks fill {:.2f} % of the emptiest chunk server and {:.2f} % of the "
                   "fullest\n",
                   task_text(task),
                   task["least_percent"].real(),
                   task["most_percent"].real()) +
               (task["done"].number() == 0
                    ? ""
                    : count_text(task["done"].number(), "chunk") +
                          " moved; old replicas go to the trash after a minute: see lumeofs gc\n");
    });
}

int tell_garbage(Call& call, std::string_view route) {
    const ApiAnswer begun = call.ask(route);
    const auto status = [&call] { return call.ask("GET /gc/status"); };
    return call.tell(call.follow(begun, status), [&begun](const Json& task) {
        return task_text(task) + "\n" +
               table_text(Rows{{"deleted or moved copies",
                                format("{} with {}; kept for {} h, unless --now",
                                       task["copies_waiting"].text(),
                                       size_text(task["bytes_waiting"].number()),
                                       task["delay_hours"].text())},
                               {"deleted files not yet freed", task["orphans"].text()},
                               {"bad blocks", size_text(task["quarantined_bytes"].number())}}) +
               (begun.json["message"].is_null() ? "" : "note: " + message_text(begun.json));
    });
}

int tell_scrub(Call& call, std::string_view route) {
    const auto ask = [&call](std::string_view what) {
        return call.ask_node(call["node"].text(), call.request(what));
    };
    const auto status = [&] { return ask("GET /verify/status"); };
    ApiAnswer last = call.follow(ask(route), status);
    const auto mended = [&last] {
        return last.json["repaired"].number() == last.json["bad_blocks"].number();
    };
    const bool waits = call["wait"].flag();
    if (waits && !mended()) {  // the last ones are being mended
        look_again_later(kSecond);
        last = status();
    }
    const auto show = [](const Json& task) {
        return format("{}\n{} read, {}, {} repaired\n",
                      task_text(task),
                      count_text(task["done"].number(), "chunk"),
                      count_text(task["bad_blocks"].number(), "bad block"),
                      task["repaired"].text());
    };
    return call.tell(
        last,
        show,
        !waits || (last.json["state"].text() == "done" && last.json["why"].is_null() && mended()));
}

}  // namespace

int show_recovery(Call& call) { return tell_recovery(call, "GET /recovery/status"); }
int start_recovery(Call& call) { return tell_recovery(call, "POST /recovery/start"); }
int set_speed(Call& call) { return tell_recovery(call, "POST /recovery/speed speed"); }
int show_rebalance(Call& call) { return tell_rebalance(call, "GET /rebalance/status"); }
int start_rebalance(Call& call) { return tell_rebalance(call, "POST /rebalance/start"); }
int stop_rebalance(Call& call) { return tell_rebalance(call, "POST /rebalance/stop"); }
int show_garbage(Call& call) { return tell_garbage(call, "GET /gc/status"); }
int collect_garbage(Call& call) { return tell_garbage(call, "POST /gc/run now"); }
int show_scrub(Call& call) { return tell_scrub(call, "GET /verify/status"); }
int start_scrub(Call& call) { return tell_scrub(call, "POST /verify/all rate_mbps"); }

}  // namespace lumeofs::cli
