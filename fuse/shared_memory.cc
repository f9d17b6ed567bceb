// SPDX-License-Identifier: Apache-2.0
#include "fuse/shared_memory.h"

#include <pthread.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstring>
#include <string>

namespace lumeofs::fusefs {
namespace {

Status no_shared_memory() {
    return {Errc::io, std::string("cannot allocate shared memory: ") + std::strerror(errno)};
}

pthread_mutex_t* mutex_in(const SharedMemory& memory) {
    return reinterpret_cast<pthread_mutex_t*>(memory.bytes().data());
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

LifeSign LifeSign::create() {
    LifeSign sign;
    Result<SharedMemory> memory = SharedMemory::create("lumeofs-life", sizeof(pthread_mutex_t));
    if (!memory) return sign;
    sign.memory_ = std::move(*memory);
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
    pthread_mutexattr_setpshared(&kind, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&kind, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(mutex_in(sign.memory_), &kind);
    pthread_mutexattr_destroy(&kind);
    return sign;
}

LifeSign LifeSign::hold(OwnedFd file) {
    LifeSign sign;
    Result<SharedMemory> memory = SharedMemory::map(std::move(file));
    if (!memory) return sign;
    sign.memory_ = std::move(*memory);
    pthread_mutex_lock(mutex_in(sign.memory_));
    return sign;
}

bool LifeSign::has_ended() {
    if (ended_ || memory_.bytes().empty()) return ended_;
    const int found = pthread_mutex_trylock(mutex_in(memory_));
    ended_ = found == EOWNERDEAD;
    if (found == 0 || ended_) pthread_mutex_unlock(mutex_in(memory_));
    return ended_;
}

}  // namespace lumeofs::fusefs
