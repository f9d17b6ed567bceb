// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/shared_memory.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <string>

#include "fuse/guard/device_gate.h"
#include "fuse/kernel/resident.h"

namespace lumeofs::fusefs {
namespace {

Status no_shared_memory() {
    return {Errc::io, std::string("cannot allocate shared memory: ") + std::strerror(errno)};
}

// The guard and the client may be of different releases: only append.
struct Life {
    pthread_mutex_t mutex;
    std::atomic<int> fatal_signal;
    std::atomic<bool> has_ended;  // the mutex tells only the first guard that looks
};

Life* life_in(const SharedMemory& memory) { return reinterpret_cast<Life*>(memory.bytes().data()); }

const SharedMemory* g_own_life = nullptr;  // it stays mapped, or the kernel could not mark it

// A core dump would hold a reader inside the gate, and may itself wait for the recovery.
void note_fatal_signal(int number) {
    close_own_device_gate();
    life_in(*g_own_life)->fatal_signal = number;
    signal(number, SIG_DFL);
    raise(number);
}

}  // namespace

Result<SharedMemory> SharedMemory::create(const char* name, size_t size) {
    OwnedFd file(memfd_create(name, MFD_CLOEXEC));
    if (!file || ftruncate(file.get(), static_cast<off_t>(size)) != 0) return no_shared_memory();
    return map(std::move(file));
}

Result<SharedMemory> SharedMemory::map(OwnedFd file) {
    struct stat found = {};
    if (fstat(file.get(), &found) != 0) return no_shared_memory();
    const auto size = static_cast<size_t>(found.st_size);
    void* const at = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
    if (at == MAP_FAILED) return no_shared_memory();  // NOLINT(performance-no-int-to-ptr)
    madvise(at, size, MADV_DONTDUMP);                 // a core dump would fill all its holes
    SharedMemory memory;
    memory.file_ = std::move(file);
    memory.bytes_ = {static_cast<uint8_t*>(at), size};
    return memory;
}

SharedMemory& SharedMemory::operator=(SharedMemory&& other) noexcept {
    std::swap(file_, other.file_);
    std::swap(bytes_, other.bytes_);
    return *this;
}

SharedMemory::~SharedMemory() {
    if (!bytes_.empty()) munmap(bytes_.data(), bytes_.size());
}

Status SharedMemory::grow(size_t size) {
    if (size <= bytes_.size()) return {};
    if (ftruncate(fd(), static_cast<off_t>(size)) != 0) return no_shared_memory();
    void* const at = mremap(bytes_.data(), bytes_.size(), size, MREMAP_MAYMOVE);
    if (at == MAP_FAILED) return no_shared_memory();  // NOLINT(performance-no-int-to-ptr)
    bytes_ = {static_cast<uint8_t*>(at), size};
    return {};
}

// A read fault maps 16 written pages at once, but only one that fallocate() has reserved.
bool SharedMemory::reserve(std::span<uint8_t> part) const {
    static std::array<uint8_t, size_t{64} << 10> zeros;
    for (std::span left = part; !left.empty();) {
        const size_t length = std::min(left.size(), zeros.size());
        const ssize_t written = pwrite(fd(), zeros.data(), length, left.data() - bytes_.data());
        if (written <= 0) return false;
        left = left.subspan(static_cast<size_t>(written));
    }
    map_for_reading(part);
    return true;
}

void SharedMemory::release(std::span<uint8_t> part) const {
    constexpr int kPunch = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    fallocate(fd(), kPunch, part.data() - bytes_.data(), std::ssize(part));
}

LifeSign LifeSign::create() {
    LifeSign sign;
    Result<SharedMemory> memory = SharedMemory::create("lumeofs-life", sizeof(Life));
    if (!memory) return sign;
    sign.memory_ = std::move(*memory);
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&life_in(sign.memory_)->mutex, &kind);
    pthread_mutexattr_destroy(&kind);
    return sign;
}

LifeSign LifeSign::watch(OwnedFd file) {
    LifeSign sign;
    Result<SharedMemory> memory = SharedMemory::map(std::move(file));
    if (memory) sign.memory_ = std::move(*memory);
    return sign;
}

void LifeSign::hold(OwnedFd file) {
    Result<SharedMemory> memory = SharedMemory::map(std::move(file));
    if (!memory) return;
    g_own_life = new SharedMemory(std::move(*memory));
    pthread_mutex_lock(&life_in(*g_own_life)->mutex);
    struct sigaction noting = {};
    noting.sa_handler = note_fatal_signal;
    noting.sa_flags = SA_NODEFER;
    for (const int number : {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGQUIT, SIGSEGV, SIGSYS, SIGTRAP}) {
        struct sigaction before = {};
        sigaction(number, nullptr, &before);
        if (before.sa_handler == SIG_DFL) sigaction(number, &noting, nullptr);  // or a sanitizer's
    }
}

int LifeSign::fatal_signal() const {
    return memory_.bytes().empty() ? 0 : life_in(memory_)->fatal_signal.load();
}

bool LifeSign::has_ended() {
    ended_ |= fatal_signal() != 0;
    if (ended_ || memory_.bytes().empty()) return ended_;
    if (life_in(memory_)->has_ended) return true;
    const int found = pthread_mutex_trylock(&life_in(memory_)->mutex);
    ended_ = found == EOWNERDEAD;
    if (ended_) life_in(memory_)->has_ended = true;
    if (found == 0 || ended_) pthread_mutex_unlock(&life_in(memory_)->mutex);
    return ended_;
}

}  // namespace lumeofs::fusefs
