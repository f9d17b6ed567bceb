// SPDX-License-Identifier: Apache-2.0
// Call: one run of a command: what was typed, and the way to the cluster that is meant.
// Blocking; single-thread: main.
#pragma once

#include "common/admin/admin_client.h"

namespace lumeofs::cli {

inline constexpr int kExitTrouble = 1;
inline constexpr int kExitUnreachable = 2;

// An answer as text for people.
using Show = std::function<std::string(const Json& answer)>;

class Call {
public:
    // `given`: by the names of options and operands, in small letters; the first operand also as
    // "*".
    Call(const Json& given, std::vector<std::string> metads);

    Json operator[](std::string_view name) const { return given_[name]; }
    bool as_json() const { return given_["json"].flag(); }
    AdminClient& admin();
    const std::vector<std::string>& metads() const { return metads_; }
    bool is_cluster_guessed() const { return !guess_.empty(); }
    // Before all else: the key of --key, or else of $LUMEOFS_KEY_FILE, of the local cluster, or of
    // this host. The cluster key stands for an administrator. Also reports a malformed metads file.
    Status read_key();
    void use_key(const auth::Token& key) { key_ = key; }  // instead of read_key(); it has no file
    const std::string& key_file() const { return key_file_; }  // "": none
    const std::optional<auth::Token>& key() const { return key_; }

    // `route` as in the daemons' tables: "POST /nodes/*/maintenance hours". The * and the arguments
    // are filled from what was typed.
    ApiRequest request(std::string_view route) const;
    ApiAnswer ask(std::string_view route) { return ask(request(route)); }
    // The leader is asked, for all pages of the list `pages`.
    ApiAnswer ask(ApiRequest request, std::string_view pages = "items");
    // One daemon is asked, named as the user did. A metad is found without a leader, too.
    ApiAnswer ask_node(const std::string& name, const ApiRequest& request);
    // GET /raft/status of each metad that was given, or is named by one; each with its "address".
    std::vector<ApiAnswer> ask_metads();
    // With --wait, `status` is asked until the task has ended. The last answer.
    ApiAnswer follow(ApiAnswer task, const std::function<ApiAnswer()>& status) const;

    // These print the answer, or its error, and give the exit status. A stuck task is not good.
    int tell(const ApiAnswer& answer, const Show& show, bool is_good = true) const;
    int tell(std::string_view route, const Show& show) { return tell(ask(route), show); }
    int complain(const ApiAnswer& error) const;

    // If it is set, ask() sends its requests there and needs no key.
    std::function<ApiAnswer(const ApiRequest&)> through_mount;

private:
    const Json given_;
    std::vector<std::string> metads_;
    std::string guess_;             // why metads_ is only a guess
    std::string default_test_dir_;  // of the test cluster, if it is used without --dir
    Status metads_file_error_;
    bool is_metads_file_private_ = false;
    std::string key_file_;
    std::optional<auth::Token> key_;
    std::optional<AdminClient> admin_;
};

// The trimmed items of an option such as --disks a,b. Empty ones are left out.
std::vector<std::string> list_items(const Json& option);

}  // namespace lumeofs::cli
