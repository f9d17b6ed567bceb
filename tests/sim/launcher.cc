// SPDX-License-Identifier: Apache-2.0
// The Launcher of deployers.h.
#include <sys/stat.h>

#include "tests/sim/keepers.h"

namespace lumeofs::sim {
namespace {

class Launcher : public Keeper {
public:
    Launcher(Cluster& cluster, size_t client, Prng random, Kept& kept)
        : Keeper(cluster, client, random, kept, "launcher") {
        use_.reset();
    }

private:
    static constexpr const char* kName = "program";
    using Opened = Result<client::Opened>;

    void round() override {
        if (!ino_) return install();
        if (!random_.chance(1, 10)) return open();
        // While a reader keeps the file open, the leader hears of no close.
        close(reader_);
        if (random_.chance(1, 3)) return open();
        vfs_.open({}, ino_, 0, then("open", [this](const Opened& file) {
                      reader_ = file->handle;
                      open();
                  }));
    }

    void install() {
        const auto made = [this](const auto&) {
            find(kName, then("find", [this](const Result<client::Attr>& file) {
                     ino_ = file->ino;
                     begin();
                 }));
        };
        vfs_.mknod({.check = true},
                   kRootInode,
                   kName,
                   S_IFREG | 0755,
                   0,
                   then("mknod", made, Errc::exist));
    }

    void open() {
        const bool writes = random_.chance(client_ == 0 ? 1 : 3, 4);
        use_ = DeployBook::Use{writes};
        const auto opened = then(
            "open",
            [this](const Opened& file) { file ? hold(file->handle) : rest(); },
            Errc::txtbsy);
        if (writes && random_.chance(1, 2))
            return vfs_.create({}, kRootInode, kName, 0755, kReadWrite, opened);
        vfs_.open({}, ino_, writes ? kReadWrite : client::OpenMode::kExecute, opened);
    }

    void hold(client::HandleId handle) {
        handle_ = handle;
        kept_.deploys.forget_lapsed(cluster_);
        if (use_) use_->is_open = true;
        for (const auto& rival : kept_.deploys.uses) {
            if (!use_ || !rival || !rival->is_open || rival->writes == use_->writes) continue;
            cluster_.fail(fmt::format(
                "F7: {} {}",
                name_,
                use_->writes ? "writes a running program" : "runs a file that is being written"));
        }
        soon(random_.chance(1, 6) ? 8 * kSecond : 20 * kMillisecond, [this] { rest(); });
    }

    void rest() {
        use_.reset();
        close(handle_);
        soon(random_.chance(1, 3) ? kSecond : 10 * kMillisecond, [this] { begin(); });
    }

    std::optional<DeployBook::Use>& use_ = kept_.deploys.uses[client_];
    InodeId ino_;
    client::HandleId handle_ = 0, reader_ = 0;
};

}  // namespace

void DeployBook::forget_lapsed(Cluster& cluster) {
    for (size_t i = 0; i < uses.size(); ++i) {
        const Process& process = cluster.client(i);
        if (uses[i] && (!process.loop || !process.vfs->status().lease_valid)) uses[i].reset();
    }
}

std::unique_ptr<Program> make_launcher(Cluster& cluster, size_t client, Prng random, Kept& kept) {
    return std::make_unique<Launcher>(cluster, client, random, kept);
}

}  // namespace lumeofs::sim
