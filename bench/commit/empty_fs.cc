// SPDX-License-Identifier: Apache-2.0
// empty_fs MOUNTPOINT LOG-DIRECTORY: the least that a committed change can cost behind FUSE.
//
// The file system keeps only names, in memory. It answers a mkdir, create, rename or unlink once
// the replicas have synced a record of it. One thread reads /dev/fuse, and sends all changes of a
// turn together. The kernel checks permissions, as for LumeoFS. An unmount ends the program.
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <deque>
#include <map>
#include <string>

#include "bench/commit/replicas.h"
#include "bench/commit/require.h"

namespace lumeofs::commit {
namespace {

constexpr size_t kRecordBytes = 256;
constexpr uint64_t kCacheSeconds = 9;
constexpr uint64_t kFileBit = uint64_t{1} << 60;  // in an inode number
constexpr int kIdleReadsMax = 110, kReadsPerYield = 8;

struct Request {
    fuse_in_header header;
    char body[2 * FUSE_MIN_READ_BUFFER];
};

template <typename Struct>
std::string bytes_of(const Struct& value) {
    return {reinterpret_cast<const char*>(&value), sizeof value};
}

fuse_attr attributes_of(uint64_t inode) {
    fuse_attr attributes{};
    attributes.ino = inode;
    attributes.mode = inode & kFileBit ? S_IFREG | 0644 : S_IFDIR | 0755;
    attributes.nlink = 1;
    return attributes;
}

std::string entry_of(uint64_t inode) {
    return bytes_of(
        fuse_entry_out{inode, 0, kCacheSeconds, kCacheSeconds, 0, 0, attributes_of(inode)});
}

std::string capabilities() {
    fuse_init_out init{};
    init.major = FUSE_KERNEL_VERSION;
    init.minor = FUSE_KERNEL_MINOR_VERSION;
    init.flags = FUSE_PARALLEL_DIROPS;
    init.max_background = 64;
    init.max_write = FUSE_MIN_READ_BUFFER;
    return bytes_of(init);
}

class EmptyFileSystem {
public:
    EmptyFileSystem(int device, int leader) : device_(device), leader_(leader) {}

    void serve() {
        while (read_requests()) {
            if (!unsent_.empty()) send_all(leader_, unsent_);
            unsent_.clear();
            pollfd sources[] = {{leader_, POLLIN, 0}, {device_, POLLIN, 0}};
            require(poll(sources, 2, -1) > 0, "poll");
            if (sources[0].revents != 0) answer_committed();
        }
    }

private:
    using Name = std::pair<uint64_t, std::string>;  // with the inode of its directory

    // Spins briefly unless a commit is under way: a caller's next request usually follows at once.
    // Returns false after an unmount.
    bool read_requests() {
        for (int idle_reads = 0; idle_reads < kIdleReadsMax;) {
            if (read(device_, &request_, sizeof request_) > 0) {
                handle_request();
                idle_reads = 0;
                continue;
            }
            if (errno == ENODEV) return false;
            require(errno == EAGAIN, "read a request");
            if (!held_replies_.empty()) break;
            if (idle_reads++ % kReadsPerYield == 0) sched_yield();
        }
        return true;
    }

    void handle_request() {
        switch (request_.header.opcode) {
            case FUSE_INIT: return answer(reply(capabilities()));
            case FUSE_GETATTR: {
                const fuse_attr attributes = attributes_of(request_.header.nodeid);
                return answer(reply(bytes_of(fuse_attr_out{kCacheSeconds, 0, 0, attributes})));
            }
            case FUSE_LOOKUP: {
                const auto found = inodes_.find(name_at(0));
                if (found == inodes_.end()) return answer(reply("", ENOENT));
                return answer(reply(entry_of(found->second)));
            }
            case FUSE_MKDIR: return commit(add_entry(sizeof(fuse_mkdir_in), 0));
            case FUSE_CREATE:
                return commit(add_entry(sizeof(fuse_create_in), kFileBit) +
                              bytes_of(fuse_open_out{}));
            case FUSE_RENAME: move_entry(); return commit("");
            case FUSE_UNLINK: inodes_.erase(name_at(0)); return commit("");
            case FUSE_FLUSH:
            case FUSE_RELEASE: return answer(reply(""));
            case FUSE_FORGET:
            case FUSE_BATCH_FORGET:
            case FUSE_INTERRUPT: return;
            default: return answer(reply("", ENOSYS));
        }
    }

    Name name_at(size_t offset) const { return {request_.header.nodeid, request_.body + offset}; }

    std::string add_entry(size_t name_offset, uint64_t type_bit) {
        return entry_of(inodes_[name_at(name_offset)] = ++last_inode_ | type_bit);
    }

    void move_entry() {
        fuse_rename_in rename{};
        std::memcpy(&rename, request_.body, sizeof rename);
        const Name from = name_at(sizeof rename);
        const Name to{rename.newdir, request_.body + sizeof rename + from.second.size() + 1};
        inodes_[to] = inodes_[from];
        inodes_.erase(from);
    }

    std::string reply(const std::string& body, int error = 0) const {
        const auto size = uint32_t(sizeof(fuse_out_header) + body.size());
        return bytes_of(fuse_out_header{size, -error, request_.header.unique}) + body;
    }

    void answer(const std::string& message) const {
        // ENOENT: the kernel has abandoned the request.
        require(write(device_, message.data(), message.size()) > 0 || errno == ENOENT, "reply");
    }

    void commit(const std::string& reply_body) {
        unsent_.append(reinterpret_cast<const char*>(&request_), kRecordBytes);
        held_replies_.push_back(reply(reply_body));
    }

    void answer_committed() {
        char echo[64 * kRecordBytes];
        const ssize_t size = read(leader_, echo, sizeof echo);
        require(size > 0, "receive from the leader");
        echoed_bytes_ += size_t(size);
        for (; echoed_bytes_ >= kRecordBytes; echoed_bytes_ -= kRecordBytes) {
            answer(held_replies_.front());
            held_replies_.pop_front();
        }
    }

    int device_, leader_;
    Request request_{};
    std::map<Name, uint64_t> inodes_;
    uint64_t last_inode_ = FUSE_ROOT_ID;
    std::string unsent_;
    std::deque<std::string> held_replies_;
    size_t echoed_bytes_ = 0;
};

}  // namespace
}  // namespace lumeofs::commit

int main(int argc, char** argv) {
    using namespace lumeofs::commit;
    if (argc != 3) {
        std::fputs("usage: empty_fs MOUNTPOINT LOG-DIRECTORY\n", stderr);
        return 2;
    }
    const int leader = start_replicas(argv[2]);
    const int device = open("/dev/fuse", O_RDWR | O_NONBLOCK);
    require(device >= 0, "/dev/fuse");
    const std::string options =
        "rootmode=40000,user_id=0,group_id=0,default_permissions,fd=" + std::to_string(device);
    require(mount("empty_fs", argv[1], "fuse.empty_fs", 0, options.c_str()) == 0, argv[1]);
    EmptyFileSystem(device, leader).serve();
}
