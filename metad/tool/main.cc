// SPDX-License-Identifier: Apache-2.0
// lumeofs-metad-tool: the metadata without a metad, in a backup or in a data_dir.
// `lumeofs backup restore` and `extract` run it. Exit status: 0 good; 1 not; 64 wrong arguments.
#include <cstdlib>
#include <fstream>

#include "common/base/cluster_id.h"
#include "common/base/quantities.h"
#include "common/base/version.h"
#include "common/base/words.h"
#include "common/config/addresses.h"
#include "common/config/command_line.h"
#include "common/env/daemon.h"
#include "common/env/posix_file_system.h"
#include "metad/config.h"
#include "metad/tool/cluster_key.h"
#include "metad/tool/refound.h"
#include "metad/tool/trees.h"

using namespace lumeofs;
using namespace lumeofs::metad;
using namespace lumeofs::metad::tool;

namespace {

constexpr const char* kFooter =
    R"(BACKUP is a backup file or directory, and takes --until WHEN: '2027-01-31 14:02:00' (local),
2027-01-31T13:02:00Z, @SECONDS, or end. SOURCE is a BACKUP, or the data_dir of a stopped metad.
A copy of the database is made in $TMPDIR (/var/tmp), or in the data_dir that is changed.)";
constexpr std::string_view kConsent = "lose the rest";

struct Given {
    std::string source;
    CommandLine options;
    std::optional<Nanos> until;
    bool lost = false;

    std::string operator[](const char* name) const { return options[name]; }
};

PosixFileSystem fs;

Result<std::unique_ptr<HeldDataDir>> hold_used(const std::string& dir) {
    LFS_ASSIGN(const bool is_used, fs.exists(dir + "/raft"));
    if (!is_used) return Status(Errc::noent, dir + " is not the data_dir of a metadata server");
    return HeldDataDir::take(fs, dir);
}

std::string temporary_scratch() {
    const char* temporary = std::getenv("TMPDIR");
    return fmt::format("{}/lumeofs-metadata-", temporary ? temporary : "/var/tmp");
}

Result<Image> open_source(const Given& given, const std::string& scratch = temporary_scratch()) {
    if (!fs.list(given.source + "/raft"))
        return image_of_backup(fs, given.source, given.until, scratch);
    if (given.until) return Status(Errc::inval, "--until is for backups, not for a data_dir");
    LFS_ASSIGN(const auto held, hold_used(given.source));
    return image_of_data_dir(fs, given.source, scratch);
}

void describe(const Image& image) {
    const Totals totals = image.state->totals();
    fmt::print("{}: the state of {} ({} ago), entry {}; replayed {} entries\n{}, {}, {}\n",
               image.origin,
               date_text(image.as_of),
               time_text(std::max<Nanos>(0, wall_time() - image.as_of)),
               image.state->applied().value,
               image.replayed,
               count_text(totals.inodes, "inode"),
               size_text(totals.bytes),
               count_text(totals.chunks, "chunk"));
}

void tell_aside(const std::string& aside) {
    if (!aside.empty()) fmt::print("the old metadata is in {}\n", aside);
}

Status check(const Given& given) {
    LFS_ASSIGN(const Image image, open_source(given));
    describe(image);
    const std::vector<std::string> broken = image.state->check_invariants();
    LFS_TRY(image.state->digest());
    for (const std::string& sentence : broken) fmt::print("broken: {}\n", sentence);
    if (!broken.empty()) return Status(Errc::corrupt, "the tables contradict each other");
    if (given.options.has("--key")) {
        if (image.state->group() != 0)
            return Status(Errc::inval, "--key applies only to the backup of volume `default`");
        LaterKeys keys = later_keys(fs, image, "", temporary_scratch());
        LFS_TRY(check_key_file(given["--key"], image, &keys));
        fmt::print("{} has the key generation that a restore needs\n", given["--key"]);
    }
    fmt::print("all pages and tables are good\n");
    return {};
}

Status digest(const Given& given) {
    LFS_ASSIGN(const Image image, open_source(given));
    LFS_ASSIGN(const uint64_t sum, image.state->digest());
    fmt::print("{:016x} at entry {}\n", sum, image.state->applied().value);
    return {};
}

Status dump(const Given& given) {
    LFS_ASSIGN(Image image, open_source(given));
    return dump_tree(image, given["--path"]);
}

Status extract(const Given& given) {
    if (given["--to"].empty() || given["--path"].empty() || given["--metads"].empty())
        return Status(Errc::inval, "extract needs --path, --to and --metads");
    LFS_ASSIGN(const auto metads, parse_metads(given["--metads"]));
    std::optional<auth::Token> key;
    const auto roles = {Role::admin, Role::metad};
    if (const auto file = auth::choose_key_file(given["--key"], metads, roles); !file.empty()) {
        LFS_ASSIGN(const auth::Tokens tokens, auth::read_key_file(file, roles));
        key = tokens[0].role == Role::admin
                  ? tokens[0]
                  : auth::ClusterKeys(tokens).token_for(Role::admin, {}, 0);
    }
    LFS_ASSIGN(Image image, open_source(given));
    AdminClient admin(metads, key);
    // The ids of chunks repeat from cluster to cluster.
    const std::string id = cluster_id_text(image.state->cluster());
    const ApiAnswer asked = admin.ask_leader({"GET", "/cluster/status"});
    if (!asked.is_ok()) return Status(Errc::unavailable, asked.error_text());
    if (asked.json["cluster"]["id"].text() != id)
        return Status(Errc::config,
                      image.origin + " belongs to a different cluster than these metadata servers");
    Remains remains(*image.state, admin);
    return extract_tree(image, remains, given["--path"], given["--to"]);
}

// The key that restored metads will use, and what the administrator must know about it.
struct KeyPlan {
    LaterKeys keys = {};
    std::optional<auth::Token> new_key = {};
    std::string remark = {};
};

// Changes nothing. A further volume has no record of keys, so only its cluster is compared.
Result<KeyPlan> plan_keys(const Given& given,
                          const std::vector<MetadConfig>& configs,
                          const Image& image,
                          const std::string& scratch) {
    const bool is_volume = image.state->group() != 0;
    std::vector<std::string> files;
    for (const MetadConfig& config : configs) {
        if (!config.auth.key_file.empty()) files.push_back(config.auth.key_file);
    }
    KeyPlan plan;
    if (!is_volume && !files.empty())
        plan.keys = later_keys(fs, image, configs[0].data_dir, scratch);
    if (given.options.has("--new-key")) {
        if (is_volume)
            return Status(Errc::inval, "--new-key applies only to the backup of volume `default`");
        if (files.size() != configs.size())
            return Status(Errc::inval, "--new-key needs a configuration with authentication");
        LFS_ASSIGN(plan.new_key, plan_new_key(fs, files, image, &plan.keys));
        return plan;
    }
    auth::Tokens tokens;
    for (const std::string& file : files) {
        LFS_ASSIGN(const auth::Tokens own, check_key_file(file, image, &plan.keys));
        if (tokens.empty()) tokens = own;
    }
    if (is_volume) return plan;
    LFS_ASSIGN(plan.remark,
               confirm_with_chunkds(configs[0].auth.key_file, tokens, image, &plan.keys));
    return plan;
}

// This follows the restore of the metadata: until it is done, the metad refuses to start.
Status finish_keys(const KeyPlan& plan,
                   const std::vector<MetadConfig>& configs,
                   const std::vector<std::unique_ptr<HeldDataDir>>& held) {
    fmt::print("{}", plan.remark);
    std::set<std::string> written;
    for (size_t i = 0; plan.new_key && i < configs.size(); ++i) {
        const std::string& file = configs[i].auth.key_file;
        if (!written.insert(file).second) continue;
        LFS_ASSIGN(const std::string aside, install_key(fs, file, *plan.new_key));
        held[i]->hand_over(file);
        if (!aside.empty()) fmt::print("the old key is in {}\n", aside);
        fmt::print(
            "{} has the new generation {}: save it, and copy it to the other metad hosts before "
            "you start them\n",
            file,
            plan.new_key->generation);
    }
    if (plan.new_key)
        fmt::print("every other key is now invalid: give each host a new one (BACKUP.md)\n");
    if (plan.keys.as_of == 0) return {};
    fmt::print("keys are as of {}: revoke again any that was revoked later (lumeofs token list)\n",
               date_text(plan.keys.as_of));
    const uint16_t oldest = plan.keys.generation(record::KeyStage::oldest);
    if (oldest < plan.keys.generation(record::KeyStage::current)) {
        fmt::print(
            "key generations from {} on are valid: if they were retired later, run `lumeofs key "
            "retire` again\n",
            oldest);
    }
    return {};
}

void tell_next(const std::string& name, const char* others) {
    fmt::print(
        "next: start {}. Changes newer than this state are discarded.\n"
        "{}\n"
        "`lumeofs status` shows when the cluster is ready, and lists files whose data is lost or "
        "newer.\n",
        name,
        others);
}

// A restore would not take a metad in again that `peers` lacks. Where the metad has noted all
// voters, the others have no vote; but they may serve volumes.
Status check_peers_are_all(const MetadConfig& config, const std::string& config_file) {
    const std::string noted = parent_dir(config_file) + "/metads";
    std::string text;
    std::getline(std::ifstream(noted), text, '\0');
    const auto metads = parse_metads_file(text);
    if (!metads) return metads.status().with_context(noted);
    if (metads->size() <= config.peers.size()) return {};
    const std::string line = fmt::format("{}", fmt::join(*metads, ","));
    std::vector<raft::Member> all;
    for (const std::string& address : *metads) all.push_back({{}, {}, address});
    if (const auto is_noted = fs.exists(config.peers_file); is_noted && *is_noted)
        return check_stopped(all, true);
    return Status(
        Errc::config,
        fmt::format("{0} names {1} metads ({2}), but \"peers\" of {3} only {4}. List them all in "
                    "each metad's configuration: \"peers\": [{{\"node_id\": 1, \"address\": "
                    "\"HOST\"}}, …]. To run fewer, remove the others from {0}",
                    noted,
                    metads->size(),
                    line,
                    config_file,
                    config.peers.size()));
}

// The volume's leader takes the metads in that the map wants.
Status restore_volume(Image image, const std::vector<std::unique_ptr<HeldDataDir>>& held) {
    const uint32_t group = image.state->group();
    describe(image);
    for (const auto& one : held) {
        LFS_ASSIGN(const auto part, one->volume(group));
        LFS_ASSIGN(const std::string aside,
                   one == held[0] ? part->refound(std::move(image), {}) : part->set_aside());
        tell_aside(aside);
    }
    fmt::print(
        "restored the volume of group {0}\n"
        "next: on each other metad that has it, run lumeofs-metad-tool set-aside DATA_DIR --group "
        "{0}. Then start them all.\n",
        group);
    return {};
}

Status restore(const Given& given) {
    std::vector<MetadConfig> configs;
    std::vector<std::unique_ptr<HeldDataDir>> held;
    for (const std::string& file : given.options.all("--config")) {
        if (const auto is_there = fs.exists(file); is_there && !*is_there)
            return Status(Errc::config,
                          "there is no " + file + ": restore or recreate it (BACKUP.md)");
        LFS_ASSIGN(configs.emplace_back(), load_metad_config(fs, file));
        LFS_TRY(check_peers_are_all(configs.back(), file));
        LFS_ASSIGN(held.emplace_back(), HeldDataDir::take(fs, configs.back().data_dir));
    }
    if (configs.empty()) return Status(Errc::inval, "restore needs the --config of a metad");
    const MetadConfig& config = configs[0];
    std::vector<raft::Member> others;
    for (const PeerConfig& peer : config.peers) {
        if (peer.node != config.node_id) others.push_back({peer.node, {}, peer.address});
    }
    LFS_TRY(check_stopped(others, given.lost));
    LFS_ASSIGN(Image image, open_source(given, held[0]->scratch()));
    image.others.clear();
    tell_of_mirror(image);
    image.member = {config.node_id, {}, config.listen_address()};
    LFS_ASSIGN(const KeyPlan plan, plan_keys(given, configs, image, held[0]->scratch()));
    if (image.state->group() != 0) return restore_volume(std::move(image), held);
    image.others = others;
    describe(image);
    const Nanos restored_time = image.as_of;
    LFS_ASSIGN(const std::string aside, held[0]->refound(std::move(image), plan.keys));
    fmt::print("restored into {}\n", config.data_dir);
    tell_aside(aside);
    for (size_t i = 1; i < held.size(); ++i) {
        LFS_ASSIGN(const std::string other, held[i]->set_aside());
        tell_aside(other);
    }
    LFS_TRY(finish_keys(plan, configs, held));
    fmt::print("export rules are as of {}: repeat any later change (lumeofs export list)\n",
               date_text(restored_time));
    for (const raft::Member& one : others)
        fmt::print("{} is expected at {}\n", metad_name(one.id), one.address);
    tell_next(metad_name(config.node_id),
              "Start the other metads empty (lumeofs-metad-tool set-aside DATA_DIR): they join "
              "automatically.");
    return {};
}

Status set_aside(const Given& given) {
    LFS_ASSIGN(const auto held, hold_used(given.source));
    std::unique_ptr<HeldDataDir> part;
    if (given.options.has("--group")) {
        const uint64_t group = parse_number(given["--group"]).value_or(0);
        if (group == 0 || group > kLastGroup)
            return Status(Errc::inval,
                          "--group is the number of a volume, as `lumeofs volume` shows it");
        LFS_ASSIGN(part, held->volume(static_cast<uint32_t>(group)));
    }
    LFS_ASSIGN(const std::string aside, (part ? *part : *held).set_aside());
    tell_aside(aside);
    return {};
}

Status force_single(const Given& given) {
    LFS_ASSIGN(const auto held, hold_used(given.source));
    LFS_ASSIGN(Image image, image_of_data_dir(fs, given.source, held->scratch()));
    const std::string name = metad_name(image.member.id);
    if (image.member.address.empty())
        return Status(Errc::inval, name + " was removed from its group: use another server");
    LFS_TRY(check_stopped(image.others, true));
    describe(image);
    fmt::print(
        "{} will continue alone. Changes that only the other metads had are lost, and open files "
        "return EIO.\n"
        "If another disk survives, run check on it first and use the one with the highest entry.\n"
        "To continue, type: {}\n",
        name,
        kConsent);
    std::fflush(stdout);
    char typed[64] = "";
    if (!std::fgets(typed, sizeof typed, stdin) || !std::string_view(typed).starts_with(kConsent))
        return Status(Errc::canceled, "nothing has changed");
    tell_of_mirror(image);
    image.lost = std::exchange(image.others, {});
    LFS_ASSIGN(const std::string aside, held->refound(std::move(image), {}));
    tell_aside(aside);
    tell_next(name, "Add new metads with lumeofs join --metad.");
    return {};
}

struct Command {
    CommandSyntax syntax;
    Status (*run)(const Given&);
};

std::vector<Command> commands() {
    const CommandOption source{"SOURCE", "A backup, or the data_dir of a stopped metad"};
    const CommandOption data_dir{"DATA_DIR", "The data_dir of a stopped metad"};
    const CommandOption until{"--until=WHEN", "Replay the log of a backup up to this time, or end"};
    const CommandOption path{"--path=PATH", "A path in the file system"};
    return {
        {{"check",
          "Verify the metadata; exit with status 0 if it is intact",
          {source, until, {"--key=FILE", "Also verify that this cluster.key can restore it"}}},
         check},
        {{"digest", "Print a checksum of all rows, to compare replicas", {source, until}}, digest},
        {{"dump", "List inode, mode, owner, group, size, mtime and path", {source, until, path}},
         dump},
        {{"extract",
          "Copy a file or directory tree to a local directory",
          {source,
           until,
           path,
           {"--to=DIR", "The target directory"},
           {"--metads=LIST", "The metadata servers of the running cluster"},
           {"--key=FILE", "Key file, or none"}}},
         extract},
        {{"restore",
          "Restore to the first server and set the others aside",
          {source,
           until,
           {"--config=FILE", "Configuration of a metadata server; may be repeated"},
           {"--lost", "Confirm that unreachable metadata servers are lost"},
           {"--new-key", "Replace a lost cluster key; every host then needs a new key"}}},
         restore},
        {{"set-aside",
          "Move the metadata to DATA_DIR/before-restore",
          {data_dir, {"--group=N", "Act on this volume instead of the cluster and `default`"}}},
         set_aside},
        {{"force-single", "Continue with this server alone; all others are lost", {data_dir}},
         force_single},
    };
}

CommandSyntax syntax() {
    CommandSyntax all{"lumeofs-metad-tool",
                      "Inspect or restore metadata without a running metad",
                      {},
                      project_version(),
                      kFooter};
    for (const Command& command : commands()) all.commands.push_back(command.syntax);
    return all;
}

Status run(const CommandLine& line) {
    const std::vector<Command> all = commands();
    const auto command =
        std::ranges::find(all, line.command, [](const Command& one) { return one.syntax.name; });
    Given given{line.value_or("SOURCE", line["DATA_DIR"]), line, {}, line.has("--lost")};
    if (given.options.has("--until")) {
        const std::string text = given["--until"];
        const Result<Nanos> until = text == "end" ? Result<Nanos>(kUntilEnd) : parse_date(text);
        if (!until)
            return until.status().with_context(
                "--until must be a time such as '2027-01-31 14:02:00', or end");
        given.until = *until;
    }
    return command->run(given);
}

}  // namespace

int main(int argc, char** argv) {
    const CommandLine line = read_command_line(syntax(), argc, argv);
    if (line.exit_status >= 0) return line.exit_status;
    LogOptions log;
    log.level = LogLevel::error;
    log.program = "lumeofs-metad-tool";
    init_log(log);
    const Status status = run(line);
    if (status.is_ok()) return kExitOk;
    std::fflush(stdout);
    fmt::print(stderr, "lumeofs-metad-tool: {}\n", status.text());
    return status.code() == Errc::inval ? kExitUsage : kExitFailure;
}
