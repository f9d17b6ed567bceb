// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/volume_trouble.h"

#include "common/base/planted_bug.h"
#include "common/base/volume_words.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kVolumesNamed = 3;  // with the same problem

bool lists(const Json& nodes, NodeId node) {
    return std::ranges::count(nodes.items(), node.value, &Json::number) != 0;
}

bool knows_all(const Json& share, const Watched& nodes) {
    const auto all_in = [](const std::vector<NodeId>& some, const Json& list, bool are) {
        return std::ranges::all_of(some, [&](NodeId node) { return lists(list, node) == are; });
    };
    return share["is_counted"].flag() && all_in(nodes.away, share["online"], false) &&
           all_in(nodes.leaving, share["leaving"], true) &&
           all_in(nodes.resting, share["resting"], true);
}

// Such a problem of `default` says so: it does not stand for that of another volume.
bool is_of_one_volume(const ProblemKind& kind) {
    return kind.code.starts_with("MIRROR_") || kind.code.starts_with("SNAPSHOT_") ||
           kind.code == "SYNCER_ONLY" || kind.code == "QUOTA_FULL" ||
           kind.code == "CHUNKS_UNKNOWN" || kind.code == "CHANGES_DROPPED";
}

Problem problem_of(const Json& said, const ProblemKind& kind, const VolumeFacts& volume) {
    const std::string& name = volume.volume.name;
    Problem one{"VOLUME_DOWN", "@" + name, "volume " + name + ": " + said["title"].text()};
    one.kind.row = static_cast<size_t>(&kind - std::data(kProblemKinds));
    if (!said["about"].text().empty()) one.about += " " + said["about"].text();
    for (const Json& step : said["next"].items()) {
        one.next.push_back({sentence_for_volume(step["text"].text(), name),
                            command_for_volume(step["command"].text(), name)});
    }
    if (one.next.empty())
        one.next.push_back({sentence_for_volume(std::string(kind.help), name), ""});
    if (kind.code == "METADATA_OLD") {
        if (!volume.share["is_adopting"].flag())
            one.next.push_back(
                {"to continue from this state", "lumeofs raft adopt --lost --volume " + name});
        one.impact = "file operations on this volume are blocked";
    } else {
        one.impact = said["impact"].text();
    }
    one.count = said["count"].number();
    one.age = static_cast<uint32_t>(said["age_ms"].number() / 1'000) * kSecond;
    for (const Json& file : said["files"].items())
        one.files.push_back("@" + name + (file.text().starts_with('/') ? "" : " ") + file.text());
    return one;
}

// Surveys are seconds apart, so the first one that misses a leader may come long after its loss.
Nanos leaderless_for(const VolumeFacts& one) {
    uint64_t ms = 0;
    for (const auto& [node, said] : one.replicas) ms = std::max(ms, said["leaderless_ms"].number());
    return static_cast<Nanos>(std::min<uint64_t>(ms, UINT32_MAX)) * kMillisecond;
}

Problem without_leader(const VolumeFacts& one, bool was_restored) {
    const Volume& volume = one.volume;
    Problem problem{
        "VOLUME_DOWN",
        "@" + volume.name,
        fmt::format("volume {} has no leader; it is on {}", volume.name, names_of(volume.wanted)),
        {{"start its offline metadata servers", "lumeofs volume query"}}};
    if (was_restored)
        problem.next.push_back(
            {"a metadata server dropped by the restore may hold it: add each one again first",
             "lumeofs raft add NODE --learner"});
    const auto last = [](const auto& replica) { return end_of_log(replica.second); };
    const auto best = std::ranges::max_element(one.replicas, {}, last);
    const auto is_open = [](const auto& replica) {
        return !replica.second["last_index"].is_null();
    };
    if (best != one.replicas.end() && last(*best).second != 0 &&
        std::ranges::all_of(one.replicas, is_open)) {
        problem.next.push_back(
            {"if they are lost, and were removed or emptied",
             fmt::format(
                 "lumeofs raft recover {} --volume {}", metad_name(best->first), volume.name)});
    }
    const bool is_new = volume.state == wire::VolumeState::creating;
    problem.next.push_back({is_new
                                ? "if the metadata server that was creating it is lost and "
                                  "removed, delete the volume and create it again"
                                : "if all its disks are lost, restore it (VOLUMES.md) or delete it",
                            "lumeofs volume delete " + volume.name + " --lost"});
    problem.age = leaderless_for(one);
    problem.told_after = (is_new ? 5 : 1) * kElectionTimeoutMax;
    return problem;
}

// It was recovered or restored while group 0 did not know the metads that had it.
void look_for_two_leaders(const VolumeFacts& one, std::vector<Problem>& found) {
    std::vector<NodeId> leaders;
    for (const auto& [node, said] : one.replicas) {
        if (!said["share"].is_null()) leaders.push_back(node);
    }
    if (leaders.size() < 2) return;
    found.push_back(
        {"VOLUME_DOWN",
         "@" + one.volume.name,
         fmt::format("volume {} exists twice, led by {}", one.volume.name, names_of(leaders)),
         {{"choose one; stop the metadata servers of the other, and run on each",
           fmt::format("lumeofs-metad-tool set-aside DATA_DIR --group {}", one.volume.group)}}});
    found.back().told_after = kElectionTimeoutMax;
}

void look_at_replicas(const VolumeFacts& one, bool was_restored, std::vector<Problem>& found) {
    const std::string &name = one.volume.name, about = "@" + name;
    std::vector<NodeId> lacking;
    const std::vector<Seat> seats = one.seats();
    for (NodeId node : one.volume.wanted) {
        const auto seat = std::ranges::find(seats, node, &Seat::node);
        if (seat == seats.end() || !seat->votes || !seat->is_well) lacking.push_back(node);
    }
    std::string why;
    for (const auto& [node, said] : one.replicas) {
        const std::string place = fmt::format("{} on {}", name, metad_name(node));
        if (!said["trouble"].is_null())
            why = "; " + metad_name(node) + ": " + said["trouble"].text();
        if (const Json failed = said["backup"]["trouble"]; !failed.is_null())
            found.push_back(
                {"BACKUP_FAILED", "@" + place, "volume " + place + ": " + failed.text()});
        if (said["backup"]["is_late"].flag())
            found.push_back({"BACKUP_OLD",
                             "@" + place,
                             "volume " + place + " has had no backup for over 26 hours"});
    }
    const auto is_good = [](const Seat& seat) { return seat.votes && seat.is_well; };
    const bool is_whole =
        std::ranges::count_if(seats, is_good) >=
        static_cast<ptrdiff_t>(std::min(one.volume.wanted.size(), kHostsOfVolume));
    if (!one.leader() && one.followed()) {
        found.push_back(
            {"VOLUME_SHORT",
             about,
             fmt::format("volume {} is led by {}, which does not respond to the cluster's leader",
                         name,
                         metad_name(one.followed())),
             {{"fix the network between them; to see their state", "lumeofs raft"}}});
        found.back().age = leaderless_for(one);
        found.back().told_after = kElectionTimeoutMax;
    } else if (!one.leader()) {
        found.push_back(without_leader(one, was_restored));
        found.back().title += why;
    } else if (!one.volume.settled && is_whole && why.empty()) {
        found.push_back(
            {"VOLUME_MOVING",
             about,
             fmt::format("volume {} is moving to {}", name, names_of(one.volume.wanted)),
             {{"watch progress", "lumeofs volume query"}}});
    } else if (!lacking.empty()) {
        found.push_back({"VOLUME_SHORT",
                         about,
                         fmt::format("volume {} lacks {}{}", name, names_of(lacking), why),
                         {{"show the state of each server", "lumeofs volume query"}}});
    }
}

}  // namespace

std::string add_counts(const std::vector<VolumeFacts>& volumes,
                       const Watched& nodes,
                       ChunkCount* count) {
    std::string why;
    for (const VolumeFacts& one : volumes) {
        for (const Json& said : one.share["nodes"].items()) {
            ChunkCount::OfNode& of = count->nodes[NodeId{said["node"].number()}];
            of.held += said["held"].number();
            of.bytes += said["bytes"].number();
            of.last_copies += said["last_copies"].number();
            of.needed += said["needed"].number();
        }
        if (knows_all(one.share, nodes) || planted_bug("volumes.untold_is_empty")) continue;
        count->whole = false;
        why = fmt::format(
            "the chunks of the volume {} {}",
            one.volume.name,
            one.leader() ? "are being counted: try again" : "cannot be counted: it has no leader");
    }
    return why;
}

// A chunkd that is down makes the same problem in all of them: a few are named.
void look_at_volumes(const Facts& facts, std::vector<Problem>& found) {
    for (Problem& one : found) {
        if (!facts.volumes.empty() && is_of_one_volume(kProblemKinds[one.kind.row]))
            one.title = "volume default: " + one.title;
    }
    std::vector<Problem> theirs;
    for (const VolumeFacts& one : facts.volumes) {
        look_for_two_leaders(one, theirs);
        if (one.volume.state != wire::VolumeState::creating || !one.leader())
            look_at_replicas(one, facts.generation != 0, theirs);
        for (const Json& said : one.share["problems"].items()) {
            const ProblemKind* kind = find_problem_kind(said["code"].text());
            // An export rule belongs to one volume, though another may have a rule just like it.
            const bool is_of_all =
                !said["code"].text().starts_with("EXPORT_") &&
                std::ranges::count(found, said["title"].text(), &Problem::title) != 0;
            if (kind && !(is_of_all && said["files"].items().empty()))
                theirs.push_back(problem_of(said, *kind, one));
        }
    }
    std::map<size_t, size_t> all, told;  // by kind
    for (const Problem& one : theirs) ++all[one.kind.row];
    for (Problem& one : theirs) {
        const size_t number = ++told[one.kind.row], more = all[one.kind.row] - number;
        if (number == kVolumesNamed && more > 0)
            one.title += fmt::format(" (and {} more like it)", more);
        if (number <= kVolumesNamed) found.push_back(std::move(one));
    }
}

size_t spare_seats(const VolumeFacts& volume) {
    size_t voters = 0, well = 0;
    for (const Seat& seat : volume.seats())
        voters += seat.votes, well += seat.votes && seat.is_well;
    return well - std::min(well, voters / 2 + 1);
}

std::string why_volumes_need(const Facts& facts, NodeId metad) {
    for (const VolumeFacts& one : facts.volumes) {
        const std::vector<Seat> seats = one.seats();
        const auto seat = std::ranges::find(seats, metad, &Seat::node);
        const bool counts = one.leader() ? seat != seats.end() && seat->votes && seat->is_well
                                         : one.replicas.contains(metad);
        // A voter that lags for a moment is still needed if the others are no majority.
        const auto voters = std::ranges::count_if(seats, &Seat::votes);
        const auto well = std::ranges::count_if(
            seats, [](const Seat& other) { return other.votes && other.is_well; });
        const bool is_needed = seat != seats.end() && seat->votes && well <= voters / 2 &&
                               one.replicas.contains(metad);
        if ((counts || is_needed) && spare_seats(one) == 0)
            return "the volume " + one.volume.name +
                   " would have no majority of its metadata servers";
    }
    return "";
}

}  // namespace lumeofs::metad
