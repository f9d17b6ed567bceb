// SPDX-License-Identifier: Apache-2.0
// Tokens, the generations of the cluster key, and the audit.
#include <unistd.h>

#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/auth/key_file.h"
#include "common/base/quantities.h"

namespace lumeofs::cli {
namespace {

constexpr Nanos kFirstMetadPatience = 5 * kSecond;

std::string copies_text(const Json& keys, std::string_view fate) {
    if (keys["maybe_copied"].items().empty()) return "";
    std::string text = format(
        "these keys were issued earlier, and one copy of each has been renewed. {}:\n", fate);
    for (const Json& who : keys["maybe_copied"].items())
        text += format("   {}\n", printable(who.text()));
    return text;
}

std::string generations_text(const Json& keys) {
    const uint64_t current = keys["current"].number(), oldest = keys["oldest"].number();
    std::string text = format("generation {} is in use\n", current);
    for (const Json& former : keys["former_metads"].items()) {
        text += format("{}, which ran {}, still has generation {}\n",
                       printable(former["host"].text()),
                       former["id"].text(),
                       former["generation"].text());
    }
    if (oldest == current) {
        for (const Json& who : keys["behind"].items())
            text += format("   not known to have it: {}\n", printable(who.text()));
        return text;
    }
    text += format("generations from {} on remain valid until `lumeofs key retire`\n", oldest);
    for (const Json& who : keys["behind"].items())
        text += format("   not renewed yet: {}\n", printable(who.text()));
    return text + copies_text(keys, "Any other copy needs `lumeofs key renew --key FILE` first");
}

// The leader may be in another time zone, so a date is resolved here.
ApiAnswer ask_about_token(Call& call, const std::string& route) {
    if (call["which"].text().starts_with("lfs1."))  // it would stand in the audit log
        return api_error(
            400, "bad_request", "give its id or its name, not the secret", "lumeofs token list");
    ApiRequest asked = call.request(route);
    if (const std::string expires = call["expires"].text(); looks_like_date(expires)) {
        const Result<Nanos> date = parse_date(expires);
        if (!date) return api_error(date.status());
        asked.arguments.set("expires", date_text(*date));
    }
    return call.ask(asked);
}

// The contents of a key file, or of an environment file for S3 clients.
std::string secret_text(const Json& key) {
    if (key["access_key_id"].is_null()) return key["token"].text() + "\n";
    return format("AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n",
                  key["access_key_id"].text(),
                  key["secret_access_key"].text());
}

// "": it is installed with `lumeofs join`.
std::string_view storage_advice(const Json& key) {
    const std::string role = key["role"].text();
    if (key["public"].flag()) return "Anybody can download what the bucket's modes allow to others";
    if (role == "s3") return "Give these credentials to its S3 clients";
    return role == "manager" || role == "gateway" ? "Store it in a file with mode 0600" : "";
}

}  // namespace

// The second question tells the cluster that the file is written.
ApiAnswer renew_key_file(Call& call) {
    if (!call.key() || call.key()->id == 0)
        return api_error(400, "bad_request", "specify the token file: --key FILE");
    const ApiRequest request{"POST", "/login/renew"};
    const ApiAnswer answer = call.ask(request);
    const Result<auth::Token> key = auth::parse_token(answer.json["key"].text());
    if (!key) return answer.is_ok() ? api_error(key.status()) : answer;
    if (*key != *call.key()) {
        const Status written = auth::write_key_file(call.key_file(), {*key});
        if (!written.is_ok()) return api_error(500, "failed", written.text());
    }
    const ApiAnswer noted = AdminClient(call.admin().metads(), *key).ask_leader(request);
    if (!noted.is_ok()) return noted;
    return {200, {{"message", format("{} has generation {}", call.key_file(), key->generation)}}};
}

int print_token(Call& call) {
    if (!call.key() || call.key()->id == 0) {
        return call.complain(api_error(404, "not_found", "this host has no token", "lumeofs join"));
    }
    return call.tell({200, {{"token", auth::token_line(*call.key())}}},
                     [](const Json& own) { return own["token"].text() + "\n"; });
}

// Only the token goes to standard output: that is a key file.
int create_token(Call& call) {
    // It is the next command after the start of the first metad.
    for (const Nanos end = time_now() + kFirstMetadPatience;
         !call.admin().metads().empty() && time_now() < end &&
         call.admin().ask_leader({"GET", "/raft/leader"}, 0).error_code() == "no_leader";)
        look_again_later(kSecond / 5);
    const std::string volume = call["volume"].is_null() ? "" : " " + call["volume"].text();
    const ApiAnswer answer =
        ask_about_token(call,
                        "POST /tokens name role export ro root as uids net expires max_ops uses "
                        "volume mirror manage no_manage s3 bucket public gateway reuse stored");
    return call.tell(answer, [&](const Json& key) {
        std::string next(storage_advice(key));
        if (call["stored"].flag()) next = "After each key rotation: lumeofs token reissue NAME";
        if (key["role"].text() == "mirror")
            next = "At the other site, paste it into: lumeofs mirror create -" + volume;
        fmt::print(stderr,
                   "key {} (\"{}\") {}. {}\n",
                   key["id"].text(),
                   key["name"].text(),
                   answer.status == 200 ? "exists" : "created",
                   next.empty() ? "On its host, paste it into: lumeofs join" : next);
        return secret_text(key);
    });
}

// The second request tells the cluster that the output is written.
int reissue_token(Call& call) {
    const ApiAnswer answer = ask_about_token(call, "POST /tokens/*/reissue");
    if (const int failed = call.tell(answer, secret_text)) return failed;
    if (std::fflush(stdout) != 0 || std::ferror(stdout) != 0)
        return call.complain(api_error(500, "failed", "the token could not be written"));
    ApiRequest confirm = call.request("POST /tokens/*/reissue");
    confirm.arguments.set("stored", answer.json["token_generation"]);
    const ApiAnswer noted = call.ask(confirm);
    return noted.is_ok() ? 0 : call.complain(noted);
}

int extend_token(Call& call) {
    return call.tell(ask_about_token(call, "POST /tokens/*/extend expires"), [](const Json& key) {
        return format("key {} (\"{}\") {}\n",
                      key["id"].text(),
                      key["name"].text(),
                      key["expires_at"].is_null() ? "never expires"
                                                  : "expires on " + key["expires_at"].text());
    });
}

// The order names the key by its ID: in a repetition, the name would mean the new key.
int replace_token(Call& call) {
    const ApiAnswer keys = call.ask("GET /tokens");
    if (!keys.is_ok()) return call.complain(keys);
    std::string id = "*";
    for (const Json& key : keys.json["items"].items()) {
        if (key["name"].text() != call["which"].text() || !key["issuer"].is_null()) continue;
        if (key["state"].text() != "revoked") id = key["id"].text();
        if (key["state"].text() == "valid") break;
    }
    const ApiAnswer answer = ask_about_token(call, "POST /tokens/" + id + "/replace expires");
    return call.tell(answer, [](const Json& key) {
        fmt::print(stderr,
                   "key {} (\"{}\") created. {}{}\nThen revoke the "
                   "old key: lumeofs token revoke {}\n",
                   key["id"].text(),
                   key["name"].text(),
                   storage_advice(key).empty() ? "On its hosts, paste it into: lumeofs join"
                                               : storage_advice(key),
                   key["role"].text() == "client" ? " && lumeofs upgrade mount" : "",
                   key["replaces"].text());
        return secret_text(key);
    });
}

int list_tokens(Call& call) {
    return call.tell("GET /tokens",
                     as_table("ID=id NAME=name ROLE=role STATE=state EXPORT=export ACCESS=access "
                              "IDS=ids NETWORKS=networks OPS/S=max_ops USES=uses_left "
                              "GENERATION=generation EXPIRES=expires_at ISSUER=issuer "
                              "PUBLIC=public"));
}

int revoke_token(Call& call) {
    return call.tell(ask_about_token(call, "DELETE /tokens/*"), [](const Json& key) {
        return format("key {} (\"{}\") is revoked\n", key["id"].text(), key["name"].text());
    });
}

std::string save_key_advice(const Json& keys) {
    return format(
        "save a metad's cluster.key again: a restore needs generation {}, which backups do not "
        "contain",
        keys["current"].number());
}

int show_keys(Call& call) { return call.tell("GET /keys", generations_text); }

int rotate_key(Call& call) {
    const ApiAnswer rotated = call.ask("POST /keys/rotate");
    if (!rotated.is_ok()) return call.tell(rotated, generations_text);
    const ApiAnswer renewed = call.key() && call.key()->id != 0 ? renew_key_file(call) : rotated;
    const int status =
        call.tell(renewed.is_ok() ? call.ask("GET /keys") : renewed, generations_text);
    if (!call.as_json()) fmt::print("{}\n", save_key_advice(rotated.json));
    return status;
}

int renew_key(Call& call) { return call.tell(renew_key_file(call), message_text); }

// A copy that was not renewed is locked out for good, so whoever sits at a terminal is asked.
int retire_keys(Call& call) {
    const Json now = call.ask("GET /keys").json;
    if (now["oldest"].number() != now["current"].number()) {
        const Nanos wait = static_cast<Nanos>(now["retire_after_ms"].number()) * kMillisecond;
        if (isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1 && !call.as_json() &&
            (wait > 0 || now["behind"].items().empty()) && !now["maybe_copied"].items().empty()) {
            fmt::print(stderr, "{}retire them now? [y/N] ", generations_text(now));
            if (std::tolower(std::getchar()) != 'y') return kExitTrouble;
        }
        if (wait > 0) {
            fmt::print(stderr,
                       "waiting {} s for connections to move to the new key\n",
                       wait / kSecond + 1);
            look_again_later(wait);
        }
    }
    return call.tell("POST /keys/retire anyway", [](const Json& keys) {
        return generations_text(keys) +
               copies_text(keys, "Any other copy is now invalid: replace it with the renewed one") +
               "save a metad's cluster.key again: an earlier copy contains the retired "
               "generations\n";
    });
}

int show_audit(Call& call) {
    return call.tell("GET /audit",
                     as_table("TIME=at WHO=who FROM=address RESULT=result ORDER=order"));
}

}  // namespace lumeofs::cli
