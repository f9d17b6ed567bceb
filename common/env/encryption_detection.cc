// SPDX-License-Identifier: Apache-2.0
#include "common/env/encryption_detection.h"

#include <fcntl.h>
#include <linux/fscrypt.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "common/env/block_devices.h"
#include "common/env/posix_file_system.h"

namespace lumeofs {
namespace {

// Other targets of cryptsetup, such as CRYPT-INTEGRITY and CRYPT-VERITY, do not encrypt.
bool is_dm_crypt(const std::string& device) {
    const std::string uuid = device_attribute(device, "dm/uuid");
    return uuid.starts_with("CRYPT-LUKS") || uuid.starts_with("CRYPT-PLAIN");
}

std::string device_path(const std::string& device) {
    if (const std::string name = device_attribute(device, "dm/name"); !name.empty())
        return "/dev/mapper/" + name;
    std::error_code error;
    const std::string name = std::filesystem::canonical(device, error).filename();
    return error ? "" : "/dev/" + name;
}

bool has_fscrypt_key(const std::string& dir) {
    const int fd = ::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) return false;
    fscrypt_get_policy_ex_arg found{};
    found.policy_size = sizeof found.policy;
    bool is_known = ioctl(fd, FS_IOC_GET_ENCRYPTION_POLICY_EX, &found) == 0;
    fscrypt_get_key_status_arg key{};
    if (found.policy.version == FSCRYPT_POLICY_V2) {
        key.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER;
        std::ranges::copy(found.policy.v2.master_key_identifier, key.key_spec.u.identifier);
    } else {
        key.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_DESCRIPTOR;
        std::ranges::copy(found.policy.v1.master_key_descriptor, key.key_spec.u.descriptor);
    }
    is_known = is_known && ioctl(fd, FS_IOC_GET_ENCRYPTION_KEY_STATUS, &key) == 0;
    ::close(fd);
    return is_known && key.status == FSCRYPT_KEY_STATUS_PRESENT;
}

// The search ends at the mount point, so the declaration vanishes with an unmounted disk.
bool is_declared_encrypted(std::filesystem::path dir, dev_t device) {
    for (struct stat found{}; stat(dir.c_str(), &found) == 0 && found.st_dev == device;
         dir = dir.parent_path()) {
        if (stat((dir / "ENCRYPTED").c_str(), &found) == 0 && S_ISREG(found.st_mode)) return true;
        if (dir == dir.root_path()) break;
    }
    return false;
}

Result<std::string> nearest_existing(const std::string& dir) {
    std::error_code error;
    std::filesystem::path path = std::filesystem::absolute(dir, error);
    while (!error) {
        LFS_ASSIGN(const bool exists, PosixFileSystem().exists(path));
        if (exists) break;
        path = path.parent_path();
    }
    if (!error) path = std::filesystem::canonical(path, error);
    if (error) return Status(Errc::io, "cannot examine " + dir + ": " + error.message());
    return std::string(std::filesystem::is_directory(path, error) ? path : path.parent_path());
}

// /proc/swaps writes white space and backslashes as \ooo.
std::string without_octal_escapes(std::string text) {
    for (size_t at = 0; (at = text.find('\\', at)) != text.npos && at + 4 <= text.size(); ++at) {
        const int byte = (text[at + 1] - '0') * 64 + (text[at + 2] - '0') * 8 + text[at + 3] - '0';
        text.replace(at, 4, 1, static_cast<char>(byte));
    }
    return text;
}

}  // namespace

std::string_view Encryption::name() const {
    constexpr std::string_view kNames[] = {"none", "dm-crypt", "fscrypt", "declared", ""};
    return kNames[static_cast<size_t>(kind)];
}

Encryption encryption_of_devices(const std::vector<std::string>& devices) {
    for (const std::string& device : devices) {
        if (!is_dm_crypt(device) && !encryption_of_devices(devices_below(device)).is_usable())
            return {Encryption::Kind::none, device_path(device)};
    }
    return {devices.empty() ? Encryption::Kind::none : Encryption::Kind::dm_crypt};
}

Result<Encryption> detect_encryption(const std::string& dir) {
    LFS_ASSIGN(const std::string real, nearest_existing(dir));
    struct statx found {};
    if (statx(AT_FDCWD, real.c_str(), 0, STATX_TYPE, &found) != 0)
        return Status(Errc::io, "cannot examine " + real);
    if ((found.stx_attributes & STATX_ATTR_ENCRYPTED) != 0)
        return Encryption{has_fscrypt_key(real) ? Encryption::Kind::fscrypt
                                                : Encryption::Kind::locked};
    const dev_t device = makedev(found.stx_dev_major, found.stx_dev_minor);
    Encryption below = encryption_of_devices(block_devices_of(real, device));
    if (below.is_usable() || !is_declared_encrypted(real, device)) return below;
    return Encryption{Encryption::Kind::declared};
}

std::vector<std::string> plain_swap(const std::string& swaps, const std::string& sysfs) {
    std::vector<std::string> plain;
    std::ifstream table(swaps);
    std::string path, type, rest;
    std::getline(table, rest);  // the heading
    while (table >> path >> type && std::getline(table, rest)) {
        path = without_octal_escapes(path);
        if (type == "file") {
            if (const auto found = detect_encryption(path); found && found->is_usable()) continue;
        } else {
            const std::string name = path.substr(path.rfind('/') + 1);
            const std::string device =
                (std::filesystem::path(sysfs) / "class/block" / name).string();
            const bool is_memory = name.starts_with("zram") &&
                                   !device_attribute(device, "backing_dev").starts_with('/');
            if (is_memory || encryption_of_devices({device}).is_usable()) continue;
        }
        plain.push_back(path);
    }
    return plain;
}

}  // namespace lumeofs
