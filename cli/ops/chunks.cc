// SPDX-License-Identifier: Apache-2.0
// Chunks and files: where their copies are, and whether these are good.
#include <sys/stat.h>

#include "cli/ops/ops.h"
#include "cli/transfer.h"

namespace lumeofs::cli {
namespace {

// "" for a file that has all its data.
std::string incomplete_note(const Json& file) {
    if (file["incomplete"].flag()) {
        return "incomplete: its writer did not store all data, so it cannot be opened. Replace or "
               "delete it\n";
    }
    if (!file["lost_data"].flag()) return "";
    return "incomplete: it has lost data, so it cannot be renamed or linked. Rewrite, `touch` or "
           "delete it\n";
}

// In the notation of a storage policy.
std::string layout_text(const Json& chunk) {
    const auto count_role = [copies = chunk["replicas"].items()](std::string_view role) {
        return std::ranges::count(copies, role, [](const Json& one) { return one["role"].text(); });
    };
    if (count_role("data") == 0) return "replica:" + chunk["wanted"].text();
    return format("ec:{}+{}", count_role("data"), count_role("parity"));
}

// Each gets "layout" and "nodes": the primary first, and with its state one that is not online.
std::vector<Json> with_nodes(std::vector<Json> chunks, std::string_view key) {
    for (Json& chunk : chunks) {
        std::vector<std::string> nodes, classes;
        for (const Json& copy : chunk["replicas"].items()) {
            const std::string note =
                copy[copy["role"].text() == "joining" ? "role" : "state"].text();
            classes.push_back(copy["class"].is_null() ? "?" : copy["class"].text());
            const bool is_parity = copy["role"].text() == "parity";
            nodes.push_back(copy[key].text() + (is_parity ? "(parity)" : "") +
                            (note == "online" ? "" : "(" + note + ")"));
        }
        chunk.set("nodes", format("{}", fmt::join(nodes, " ")));
        if (!classes.empty() && std::ranges::count(classes, classes.front()) == std::ssize(classes))
            classes.erase(classes.begin() + 1, classes.end());
        chunk.set("class", format("{}", fmt::join(classes, ",")));
        chunk.set("layout", layout_text(chunk));
    }
    return chunks;
}

std::string chunks_text(const std::vector<Json>& chunks) {
    return table_text(with_nodes(chunks, "node"),
                      "CHUNK=id STATE=state LENGTH=length_bytes NODES=nodes INDEX=index "
                      "INODE=file.inode FILE=file.path");
}

ApiAnswer ask_file(Call& call) {
    const Json file = call["file"];
    return call.ask({"GET", "/file", {{parse_number(file.text()) ? "inode" : "path", file}}},
                    "chunks");
}

std::string verified_text(const Json& file) {
    const size_t found = file["findings"].items().size();
    const uint64_t copies = file["copies"].number(), shards = file["shards"].number();
    const std::string copies_text = copies == 1 ? "1 copy, " : format("{} copies, ", copies);
    const std::string note = incomplete_note(file);
    const std::string text = format("{}: {}, {}{}",
                                    printable(file["file_name"].text()),
                                    count_text(file["chunks"].number(), "chunk"),
                                    copies > 0 || shards == 0 ? copies_text : "",
                                    shards > 0 ? count_text(shards, "shard") + ", " : "");
    if (found == 0) return text + (note.empty() ? "all good\n" : note);
    return text + count_text(found, "finding") + "\n" + note +
           table_text(file["findings"], "CHUNK=chunk NODE=node STATE=state BAD-BLOCKS=bad_blocks");
}

}  // namespace

int list_chunks(Call& call) {
    ApiRequest request = call.request("GET /chunks node state");
    request.arguments.set("limit", 1'000);
    return call.tell(call.ask(request),
                     [](const Json& list) { return chunks_text(list["items"].items()); });
}

int show_chunk(Call& call) {
    if (call["chunk"].is_null()) return list_chunks(call);
    return call.tell("GET /chunks/*",
                     [](const Json& chunk) { return chunks_text(std::vector<Json>(1, chunk)); });
}

int repair_chunk(Call& call) {
    return call.tell("POST /chunks/*/repair", [](const Json& one) {
        return task_text(one) + "\n" +
               table_text(one["copies"], "NODE=node STATE=state BAD-BLOCKS=bad_blocks");
    });
}

int show_file(Call& call) {
    return call.tell(ask_file(call), [](const Json& file) {
        std::string head = format("{}: inode {}, mode {}, {} ({} allocated), links {}{}{}\n",
                                  printable(file["file_name"].text()),
                                  file["inode"].text(),
                                  file["mode"].text(),
                                  count_text(file["file_size"].number(), "byte"),
                                  size_text(file["allocated_bytes"].number()),
                                  file["nlink"].text(),
                                  file["inline"].flag() ? ", inline" : "",
                                  file["open"].flag() ? ", open" : "");
        head += incomplete_note(file);
        const auto chunks = with_nodes(file["chunks"].items(), "node_id");
        if (chunks.empty()) return head;
        return head + table_text(chunks,
                                 "INDEX=index CHUNK=chunk_id STATE=state LENGTH=size "
                                 "LAYOUT=layout CLASS=class NODES=nodes");
    });
}

// A copy that was bad and is mended now is told of, and is no failure.
int verify(Call& call) {
    if (!call["remote"].is_null()) return compare(call);
    const ApiAnswer file = ask_file(call);
    if (!file.is_ok()) return call.complain(file);
    if (S_ISDIR(std::strtoul(file.json["mode"].text().c_str(), nullptr, 8))) {
        return call.complain(api_error(
            400,
            "bad_request",
            call["file"].text() + " is a directory: verify a file, or scrub a chunk server",
            "lumeofs scrub start NODE"));
    }
    const std::vector<Json> chunks = file.json["chunks"].items();
    std::vector<Json> findings;
    size_t copies = 0, shards = 0;
    for (const Json& chunk : chunks) {
        const ApiAnswer read = call.ask("POST /chunks/" + chunk["chunk_id"].text() + "/repair");
        if (!read.is_ok() && read.status != 409) return call.complain(read);
        const std::string state = read.is_ok() ? chunk["state"].text()
                                               : "no intact replica is online: see lumeofs status";
        if (state != "ok") findings.push_back({{"chunk", chunk["chunk_id"]}, {"state", state}});
        const std::vector<Json> holders = chunk["replicas"].items();
        const bool is_coded = !holders.empty() && holders[0]["role"].text() == "data";
        for (Json& copy : read.json["copies"].items()) {
            ++(is_coded ? shards : copies);
            if (copy["state"].text() != "good")
                findings.push_back(copy.set("chunk", chunk["chunk_id"]));
        }
    }
    const bool is_incomplete = !incomplete_note(file.json).empty();
    call.tell({200,
               {{"file_name", file.json["file_name"]},
                {"chunks", chunks.size()},
                {"copies", copies},
                {"shards", shards},
                {"incomplete", file.json["incomplete"].flag()},
                {"lost_data", file.json["lost_data"].flag()},
                {"findings", findings}}},
              verified_text);
    const auto mended = [](const Json& copy) { return copy["state"].text() == "repaired"; };
    return !is_incomplete && std::ranges::all_of(findings, mended) ? 0 : kExitTrouble;
}

}  // namespace lumeofs::cli
