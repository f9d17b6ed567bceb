// SPDX-License-Identifier: Apache-2.0
// The mirror. The commands that need both sites are done by lumeofs-mirror.
#include <unistd.h>

#include <cstdio>
#include <cstring>

#include "cli/ops/ops.h"
#include "cli/process.h"
#include "cli/secret_input.h"
#include "common/base/volume_words.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kWishAgain = 5 * kSecond;  // a leader keeps a wish in memory, and not for long

std::string volume_of(const Call& call) {
    return call["volume"].is_null() ? "default" : call["volume"].text();
}

ApiRequest about_mirror(const Call& call, const std::string& method, const char* verb = "") {
    ApiRequest request = call.request(method + " /mirrors/" +
                                      (method == "GET" ? "" : " force for_good anyway resync"));
    std::string volume = volume_of(call);
    std::ranges::replace(volume, '/', '?');
    request.path += volume + verb;
    return request;
}

std::string cut_text(const Json& mirror) {
    if (mirror["cut_at"].is_null()) return "none yet";
    return format("{} of {}", mirror["cut"].text(), mirror["cut_at"].text());
}

std::string mirror_text(const Json& mirror) {
    const std::string role = mirror["role"].text(), why = mirror["why"].text();
    const auto time = [&](const char* key) {
        return time_text(static_cast<Nanos>(mirror[key].number()) * kSecond);
    };
    Rows rows = {
        {"this site",
         role == "serving"     ? "primary"
         : role == "following" ? "secondary"
                               : "former primary"},
        {"state", mirror["state"].text() + (why.empty() ? "" : ": " + printable(why))},
        {"last common snapshot",
         cut_text(mirror) + (mirror["is_final"].flag() ? ", taken in read-only mode" : "")},
        {"lag", format("{}; a snapshot every {}", time("lag_seconds"), time("every_seconds"))}};
    if (mirror["runs_on"].is_null()) return table_text(rows);
    rows.push_back({"lumeofs-mirror",
                    format("on {}; {} copied since its start, up to {} left",
                           printable(mirror["runs_on"].text()),
                           size_text(mirror["copied_bytes"].number()),
                           size_text(mirror["left_bytes"].number()))});
    return table_text(rows);
}

// Until this site serves.
int take_over(Call& call, const char* verb) {
    const bool by_force = call["force"].flag();
    ApiAnswer last = call.ask(about_mirror(call, "GET"));
    if (last.json["role"].text() == "serving" && last.json["state"].text() != "split") {
        return call.tell(last, [](const Json& mirror) {
            return "this site is already the primary for volume " + mirror["volume"].text() +
                   ": nothing has changed\n";
        });
    }
    const bool was_replaced = last.json["role"].text() == "deposed";
    last = {};
    for (Nanos next_wish = 0; last.is_ok() && last.json["role"].text() != "serving";) {
        const bool wishes = time_now() >= next_wish;
        if (!wishes) look_again_later(kSecond / 10);
        last = ask_while_busy(
            call, wishes ? about_mirror(call, "POST", verb) : about_mirror(call, "GET"));
        if (!last.is_ok() && next_wish != 0)
            fmt::print(stderr,
                       "lumeofs: the other site may be read-only: repeat this command, or run `{}` "
                       "there\n",
                       command_for_volume("lumeofs synceronly off", volume_of(call)));
        if (wishes) next_wish = time_now() + kWishAgain;
    }
    return call.tell(last, [=](const Json& mirror) {
        const std::string volume = mirror["volume"].text();
        const std::string after_force =
            (was_replaced
                 ? "   the other site accepts writes until lumeofs-mirror reaches it. Then: "
                 : "   later changes exist only at the other site. When it is back: ") +
            command_for_volume("lumeofs mirror conflicts", volume) + "\n";
        return format("this site is the primary for volume {}; the last common snapshot is {}\n{}",
                      volume,
                      cut_text(mirror),
                      by_force ? after_force : "");
    });
}

int run_mirror(Call& call, const char* command) {
    std::vector<std::string> words = {own_directory() + "/lumeofs-mirror",
                                      "--do",
                                      command,
                                      "--volume",
                                      volume_of(call),
                                      "--metads",
                                      format("{}", fmt::join(call.admin().metads(), ",")),
                                      "--key",
                                      call.key_file().empty() ? "none" : call.key_file()};
    for (const std::string name : {"etc", "every"}) {
        if (!call[name].is_null()) words.insert(words.end(), {"--" + name, call[name].text()});
    }
    std::vector<char*> arguments;
    for (std::string& word : words) arguments.push_back(word.data());
    arguments.push_back(nullptr);
    if (call.as_json())
        return call.complain(api_error(400, "bad_request", "this command has no --json"));
    execv(arguments[0], arguments.data());
    const Status missing = program_missing("lumeofs-mirror", "lumeofs-metad");
    return call.complain(api_error(404, "not_found", std::string(missing.text())));
}

}  // namespace

int list_mirrors(Call& call) {
    return call.tell("GET /mirrors",
                     as_table("VOLUME=volume ROLE=role STATE=state CUT=cut TAKEN=cut_at "
                              "LAG/S=lag_seconds RUNS_ON=runs_on"));
}

int show_mirror(Call& call) {
    const ApiAnswer answer = call.ask(about_mirror(call, "GET"));
    const std::string state = answer.json["state"].text();
    return call.tell(answer, mirror_text, state != "stopped" && state != "split");
}

int create_mirror(Call& call) {
    const std::string site = argument_or_input(call["site"].text());
    setenv("LUMEOFS_MIRROR_TOKEN", site.c_str(), 1);
    return run_mirror(call, "create");
}

int switch_mirror(Call& call) { return take_over(call, "/switch"); }
int promote_mirror(Call& call) { return take_over(call, "/promote"); }
int list_lost_changes(Call& call) { return run_mirror(call, "lost"); }
int list_conflicts(Call& call) {
    return run_mirror(call, call["apply"].flag() ? "apply" : "conflicts");
}

int rejoin_mirror(Call& call) {
    return call.tell(call.ask(about_mirror(call, "POST", "/rejoin")), [](const Json& mirror) {
        if (mirror["state"].text() == "waiting") return mirror_text(mirror);
        return format(
            "{}changes unique to this site stay in /.snap/before-rejoin-{} until you delete that "
            "snapshot\n",
            mirror_text(mirror),
            mirror["cut"].text());
    });
}

int delete_mirror(Call& call) {
    return call.tell(call.ask(about_mirror(call, "DELETE")), [](const Json& mirror) {
        return sentence_for_volume(
            "the mirror of " + mirror["volume"].text() +
                " was deleted here: run this at the other site too, if it still exists\n"
                "   if this site is read-only, it stays so until `lumeofs synceronly off`\n",
            mirror["volume"].text());
    });
}

}  // namespace lumeofs::cli
