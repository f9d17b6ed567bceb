// SPDX-License-Identifier: Apache-2.0
// Backups. Another release of zstd may pack the same pieces otherwise.
#include "common/backup/folder.h"
#include "tests/formats/formats.h"

namespace lumeofs::formats {
namespace {

backup::Head backup_head(backup::Kind kind) {
    return {kind, 1, 2, 3, 4, NodeId{5}, Term{6}, 7, {8, 9, 10, 11}, {12, 13, 14, 15}, 16};
}

Files write_backups() {
    Bytes commands;
    for (const char* command : {"one", "", "three"})
        backup::append_command(as_view(command), &commands);
    Files files;
    for (const auto kind : {backup::Kind::full, backup::Kind::log}) {
        const bool is_log = kind == backup::Kind::log;
        Bytes& file = files[is_log ? "/backups/log" : "/backups/full"];
        backup::Encoder encoder;
        for (const Bytes& part : {encoder.head(backup_head(kind)),
                                  encoder.piece(is_log ? commands : Bytes(5'000, 'a')),
                                  encoder.piece(is_log ? commands : Bytes(3, 'b')),
                                  encoder.tail()}) {
            file.insert(file.end(), part.begin(), part.end());
        }
    }
    return files;
}

void read_backups(const Files& fixture) {
    sim::SimDisk disk;
    put_files(disk, fixture);
    std::string found;
    const auto full = backup::read_through(disk, "/backups/full", [&found](View piece) {
        found += as_text(piece);
        return Status();
    });
    CHECK((full && *full == backup_head(backup::Kind::full)));
    CHECK(std::exchange(found, "") == std::string(5'000, 'a') + "bbb");
    const auto log = backup::read_through(disk, "/backups/log", [&found](View piece) -> Status {
        LFS_ASSIGN(const auto commands, backup::commands_in(piece));
        for (const View command : commands) found += std::string(as_text(command)) + ",";
        return {};
    });
    CHECK((log && *log == backup_head(backup::Kind::log)));
    CHECK(found == "one,,three,one,,three,");
}

}  // namespace

const Format kBackup = {
    "backup", backup::kRevision, "backup::kRevision", write_backups, read_backups, false};

}  // namespace lumeofs::formats
