// SPDX-License-Identifier: Apache-2.0
#include "cli/bundle_archive.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <fstream>

#include "cli/process.h"
#include "common/base/text.h"
#include "common/env/daemon.h"

namespace lumeofs::cli {
namespace {

constexpr std::string_view kArchiveSuffix = ".tar.gz";

Status bundle_error(const std::string& what) {
    return Status(Errc::io, what + ": " + std::strerror(errno));
}

Result<std::string> read_open_file_end(int fd, size_t bytes_max) {
    struct stat about = {};
    if (fstat(fd, &about) != 0 || !S_ISREG(about.st_mode))
        return Status(Errc::inval, "not a regular file");
    std::string text(std::min(static_cast<size_t>(about.st_size), bytes_max), '\0');
    const off_t offset = about.st_size - std::ssize(text);
    const ssize_t count = pread(fd, text.data(), text.size(), offset);
    if (count < 0) return bundle_error("cannot read it");
    text.resize(static_cast<size_t>(count));
    if (offset > 0) text.erase(0, text.find('\n'));  // the cut may be inside a key
    return text;
}

}  // namespace

Result<std::string> read_file_end(const std::string& path, size_t bytes_max) {
    const int fd = ::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == ELOOP) return Status(Errc::loop, "symbolic links are not followed");
    if (fd < 0) return bundle_error("cannot open it");
    Result<std::string> text = read_open_file_end(fd, bytes_max);
    close(fd);
    return text;
}

BundleArchive::~BundleArchive() {
    std::error_code ignored;
    if (!scratch_.empty()) std::filesystem::remove_all(scratch_, ignored);
    if (archive_ < 0) return;
    close(archive_);
    if (!is_finished_) unlink(path_.c_str());
}

Status BundleArchive::open(const std::string& directory) {
    path_ = fmt::format("{}/lumeofs-support-{}-XXXXXX{}", directory, host_name(), kArchiveSuffix);
    archive_ = mkostemps(path_.data(), kArchiveSuffix.size(), O_CLOEXEC);
    if (archive_ < 0) return bundle_error("cannot create a file in " + directory);
    name_ = std::filesystem::path(path_).stem().stem();
    const char* chosen = std::getenv("TMPDIR");
    const std::string temporary = chosen != nullptr && chosen[0] == '/' ? chosen : "/tmp";
    std::string scratch = temporary + "/lumeofs-support-XXXXXX";
    if (mkdtemp(scratch.data()) == nullptr)
        return bundle_error("cannot create a directory in " + temporary + " (set TMPDIR)");
    scratch_ = scratch;
    return {};
}

void BundleArchive::add(const std::string& name, const Result<std::string>& text) {
    if (!text)
        return missing_.push_back(
            escape_controls(redactor_.redact(fmt::format("{}: {}", name, text.status().text()))));
    // Servers and configurations supply parts of the name, which must stay inside the bundle.
    const auto inside = std::filesystem::path("/" + redactor_.redact(name)).lexically_normal();
    const std::filesystem::path file = scratch_ / name_ / inside.relative_path();
    std::error_code ignored;
    std::filesystem::create_directories(file.parent_path(), ignored);
    if (!(std::ofstream(file) << redactor_.redact(*text) << std::flush))
        failure_ = bundle_error("cannot write " + file.string() + " (set TMPDIR)");
    ++files_;
}

void BundleArchive::add_output(const std::string& name, const std::vector<std::string>& command) {
    const std::string output = scratch_ / "output";
    unlink(output.c_str());
    const Result<int> ended = run_program({command, output}, 15 * kSecond);
    add(name, ended ? read_file_end(output, kFileBytesMax) : Result<std::string>(ended.status()));
}

Status BundleArchive::finish() {
    if (!missing_.empty()) add("missing.txt", fmt::format("{}\n", fmt::join(missing_, "\n")));
    LFS_TRY(failure_);
    const std::string packed = scratch_ / "packed", errors = scratch_ / "errors";
    LFS_ASSIGN(const int status,
               run_program({{"tar", "-C", scratch_, "-czf", packed, name_}, errors}, 10 * kMinute));
    if (status != 0) return Status(Errc::io, "tar has failed: " + tail_of(errors, 1));
    LFS_ASSIGN(const std::string bytes, read_file_end(packed, SIZE_MAX));
    for (std::string_view rest = bytes; !rest.empty();) {
        const ssize_t count = write(archive_, rest.data(), rest.size());
        if (count < 0) return bundle_error("cannot write " + path_);
        rest.remove_prefix(static_cast<size_t>(count));
    }
    if (fsync(archive_) != 0) return bundle_error("cannot write " + path_);
    is_finished_ = true;
    return {};
}

}  // namespace lumeofs::cli
