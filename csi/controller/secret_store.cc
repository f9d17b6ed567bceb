// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/secret_store.h"

#include "common/env/posix_file_system.h"

namespace lumeofs::csi {
namespace {

class DirectorySecrets final : public SecretStore {
public:
    explicit DirectorySecrets(const std::string& directory) : prefix_(directory + "/") {}

    Result<std::string> read(const std::string& name) override {
        const Result<Bytes> bytes = read_file(files_, prefix_ + name, kFileBytesMax);
        LFS_TRY(as_unavailable(bytes.status()));
        return std::string(as_text(*bytes));
    }
    Status write(const std::string& name, const std::string& key) override {
        return as_unavailable(replace_file(files_, prefix_ + name, as_view(key + "\n")));
    }
    Status remove(const std::string& name) override {
        const Status removed = files_.remove(prefix_ + name);
        return removed.code() == Errc::noent ? Status() : as_unavailable(removed);
    }

private:
    static constexpr uint64_t kFileBytesMax = 1 << 20;

    static Status as_unavailable(const Status& status) {
        return status.is_ok() ? status : Status(Errc::unavailable, status.to_string());
    }

    const std::string prefix_;
    PosixFileSystem files_;
};

}  // namespace

std::unique_ptr<SecretStore> directory_secrets(const std::string& directory) {
    return std::make_unique<DirectorySecrets>(directory);
}

}  // namespace lumeofs::csi
