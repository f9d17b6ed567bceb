// SPDX-License-Identifier: Apache-2.0
#include "cli/help_topics.h"

#include <fmt/format.h>

#include "cli/commands.h"
#include "common/config/nearest_name.h"

namespace lumeofs::cli {
namespace {

struct Topic {
    const char* heading;
    std::string_view commands;  // each between two spaces
};

constexpr Topic kTopics[] = {
    {"Cluster health", " status explain doctor events notify mute support-bundle "},
    {"Setup and servers",
     " cluster nodes node host disk gateway raft volume upgrade vip init join config dev "},
    {"Data maintenance", " recovery rebalance gc scrub chunks chunk verify "},
    {"Files and directories",
     " file upload download ls cat clone rm chown job dirstat largest policy quota "},
    {"Data protection", " snapshot versions trash changes backup synceronly mirror "},
    {"Clients and access", " sessions client token export key certificate audit sync warmup "},
    {"Monitoring and API", " top oplog stats bench profile slow metrics api "},
};

constexpr std::string_view kExamples[] = {
    "status --watch",
    "explain NODE_DOWN",
    "notify /usr/local/bin/lumeofs-mail",
    "gateway remove h4",
    "key confirm /media/safe/cluster.key",
    "mute NODE_DOWN datanode-2 --for 2h",
    "node maintenance datanode-2 --hours 2",
    "node maintenance datanode-2 --end",
    "node decommission datanode-2 --wait",
    "node remove datanode-2",
    "disk add datanode-2 /disk3",
    "disk remove datanode-2 /disk1 --wait",
    "disk replace datanode-2 /disk2",
    "raft transfer master-2",
    "raft readmit master-3",
    "volume create projects",
    "upgrade status",
    "upgrade mount /mnt --options soft,timeo=30",
    "recovery speed fast",
    "rebalance start --wait",
    "scrub start datanode-1 --wait",
    "chunks --state missing",
    "file info /docs/report.pdf",
    "verify /docs/report.pdf",
    "upload report.pdf /docs/report.pdf",
    "download /docs/report.pdf report.pdf",
    "ls /docs",
    "clone /images/base.img /images/vm1.img",
    "rm -r /scratch/run7",
    "versions /home/anna/thesis.tex",
    "chown -R anna:staff /home/anna",
    "policy set /archive ec:4+2",
    "quota set /home/anna --bytes 90G:100G",
    "snapshot create /home monday",
    "snapshot delete /home monday",
    "snapshot schedule /home --every 1h --keep 24",
    "snapshot rollback /home monday",
    "snapshot diff /home monday tuesday",
    "largest /home --depth 1",
    "warmup /mnt/imagenet",
    "warmup /mnt/imagenet --check",
    "bench /mnt/projects",
    "top --by user",
    "top /mnt --by file",
    "changes keep 7d",
    "changes list /home/anna --since 2h",
    "trash time /home 7d",
    "trash restore /home/anna/notes.txt",
    "backup now --to /backup/lumeofs",
    "backup schedule --to /backup/lumeofs --daily 02:00 --keep 30d",
    "backup restore /backup/lumeofs",
    "init --address 10.0.0.1 --disks /disk1,/disk2",
    "join --address 10.0.0.2 --disks /disk1,/disk2",
    "token create --name web --export /www --ro",
    "token create --role chunkd --uses 3",
    "token revoke web",
    "token extend web --expires 90d",
    "export set 10.1.0.0/16 /home --ro",
    "host retire 10.0.0.4 --plan",
    "host retire 10.0.0.4 --keep-keys",
    "host replace 10.0.0.3 --plan",
    "host replace 10.0.0.3 - --disks /disk1,/disk2 --lost",
    "api GET /nodes",
    "dev up --chunkds 4",
};

// The names that other tools have for a command.
constexpr std::pair<std::string_view, std::string_view> kSynonyms[] = {
    {"chunkds", "nodes"},
    {"cp", "clone"},
    {"df", "status"},
    {"du", "dirstat"},
    {"fsck", "verify"},
    {"get", "download"},
    {"health", "status"},
    {"help", "--help"},
    {"list", "ls"},
    {"log", "events"},
    {"logs", "events"},
    {"metads", "nodes"},
    {"put", "upload"},
    {"stat", "file info"},
    {"version", "--version"},
};

std::vector<std::string_view> nearest_commands(std::string_view typed) {
    for (const auto& [synonym, command] : kSynonyms) {
        if (synonym == typed) return {command};
    }
    std::vector<std::string_view> names, lacking_group;
    for (const Command& command : commands()) {
        names.push_back(command.name);
        if (command.name.ends_with(" " + std::string(typed))) lacking_group.push_back(command.name);
    }
    if (!lacking_group.empty()) return lacking_group;
    const std::string_view nearest = nearest_name(typed, names);
    if (nearest.empty()) return {};
    return {nearest};
}

}  // namespace

std::string help_heading(std::string_view command) {
    if (!command.contains(' ')) {
        std::string word = " ";
        word.append(command).append(" ");
        for (const Topic& topic : kTopics) {
            if (topic.commands.contains(word)) return topic.heading;
        }
    }
    return "Subcommands";
}

std::string help_examples(std::string_view command) {
    const std::string prefix = std::string(command) + " ";
    std::string lines;
    for (const std::string_view example : kExamples) {
        if (example.starts_with(prefix)) lines.append("\n  lumeofs ").append(example);
    }
    return lines.empty() ? lines : "Examples:" + lines;
}

std::string command_advice(std::string_view typed) {
    if (typed == "mount" || typed == "umount" || typed == "unmount")
        return "; use mount(8) and umount(8); see docs/MOUNTING.md";
    const std::vector<std::string_view> nearest = nearest_commands(typed);
    if (nearest.empty()) return " (see lumeofs --help)";
    return fmt::format("; did you mean `lumeofs {}`?", fmt::join(nearest, "` or `lumeofs "));
}

}  // namespace lumeofs::cli
