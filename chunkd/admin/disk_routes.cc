// SPDX-License-Identifier: Apache-2.0
#include "chunkd/admin/disk_routes.h"

#include <fmt/format.h>

#include "chunkd/service/disk_manager.h"
#include "common/base/text.h"

namespace lumeofs::chunkd {
namespace {

Json disk_json(const Here& here, const ManagedDisk& disk) {
    const store::DiskSpaceInfo& space = disk.info.space;
    return {{"path", disk.dir},
            {"uuid", disk.info.removed ? Json() : Json(disk.info.uuid)},
            {"state", disk.state},
            {"class", Json::unless_empty(disk.info.storage_class.text())},
            {"encryption", disk_encryption(here, disk.info)},
            {"slow", disk.info.slow},
            {"chunks", disk.info.chunks},
            {"used_bytes", space.used_bytes},
            {"free_bytes", space.free_bytes},
            {"total_bytes", space.total_bytes},
            {"error", disk.info.removed ? Json() : Json::unless_empty(disk.info.reason)}};
}

// The work is stuck if its obstacle needs an administrator, and paused if that passes by itself.
Json disks_json(Here& here) {
    const store::MoveProgress moves = here.disks->progress();
    const Errc obstacle = moves.obstacle.code();
    Progress task{"disk moves"};
    if (moves.is_active) {
        const bool is_stuck = obstacle == Errc::nospc || obstacle == Errc::nodata;
        task.state = obstacle == Errc::ok ? "running" : is_stuck ? "stuck" : "paused";
        task.why = moves.obstacle.text();
    }
    task.done = moves.moved;
    task.left = moves.left;
    task.bytes_left = moves.bytes_left;
    task.per_second = moves.chunks_per_second;
    task.bytes_per_second = moves.bytes_per_second;
    std::vector<Json> disks;
    for (const ManagedDisk& disk : here.disks->disks()) disks.push_back(disk_json(here, disk));
    return task.json().merge({{"id", here.name}, {"disks", disks}});
}

// `new_path`: of a disk that the order adds.
store::Done answer_with_disks(Here& here, const ApiDone& done, const std::string& new_path = "") {
    return [&here, done, new_path](const Status& status) {
        const Errc code = status.code();
        if (status.is_ok()) return done({202, disks_json(here)});
        const Result<std::string> dir = here.disks->directory_of(new_path);
        if (code == Errc::acces && dir) {
            ApiAnswer answer = api_error(
                409,
                "conflict",
                fmt::format("{} may not write to {}. On its host, create that directory for the "
                            "user of the chunk server. The systemd unit forbids /home and /root",
                            here.name,
                            *dir),
                "install -d -o lumeofs -g lumeofs -m 700 " + shell_word(*dir));
            answer.json.set("directory", *dir);
            return done(answer);
        }
        const bool is_refusal = code == Errc::config || code == Errc::corrupt || code == Errc::rofs;
        done(api_error(is_refusal ? Status(Errc::conflict, status.text()) : status));
    };
}

Result<StorageClass> assigned_class(const std::string& name) {
    return name == "auto" ? Result(StorageClass()) : parse_storage_class(name);
}

}  // namespace

Json disk_encryption(const Here& here, const store::DiskInfo& disk) {
    if (disk.missing || disk.removed) return {};  // the test has seen only its mount point
    return Json::unless_empty(here.encryption->last_result(disk.dir));
}

void list_disks(Here& here, const ApiRequest&, const ApiDone& done) {
    done({200, disks_json(here)});
}

void probe_disks(Here& here, const ApiRequest&, const ApiDone& done) {
    here.disks->probe_all([&here, done] {
        if (here.disks == nullptr)
            return done(api_error(Status(Errc::unavailable, "this chunkd is stopping")));
        done({200, disks_json(here)});
    });
}

void add_disk(Here& here, const ApiRequest& request, const ApiDone& done) {
    const std::string path = request.arguments["path"].text();
    const Json name = request.arguments["class"];
    LFS_OR_ANSWER(const StorageClass assigned,
                  assigned_class(name.is_null() ? "auto" : name.text()));
    here.disks->add(
        path, request.arguments["anyway"].flag(), answer_with_disks(here, done, path), assigned);
}

void set_disk_class(Here& here, const ApiRequest& request, const ApiDone& done) {
    LFS_OR_ANSWER(const StorageClass assigned, assigned_class(request.arguments["class"].text()));
    here.disks->set_class(
        request.arguments["path"].text(), assigned, answer_with_disks(here, done));
}

void replace_disk(Here& here, const ApiRequest& request, const ApiDone& done) {
    const Json& given = request.arguments;
    const std::string path = given["path"].text(), with = given["with"].text();
    here.disks->replace(path,
                        with,
                        given["anyway"].flag(),
                        answer_with_disks(here, done, with.empty() ? path : with));
}

void remove_disk(Here& here, const ApiRequest& request, const ApiDone& done) {
    const Json& given = request.arguments;
    here.disks->remove(given["path"].text(), given["lost"].flag(), answer_with_disks(here, done));
}

void drain_disk(Here& here, const ApiRequest& request, const ApiDone& done) {
    here.disks->drain(
        request.arguments["path"].text(), request.method == "POST", answer_with_disks(here, done));
}

void balance_disks(Here& here, const ApiRequest& request, const ApiDone& done) {
    here.disks->balance(request.method == "POST", answer_with_disks(here, done));
}

}  // namespace lumeofs::chunkd
