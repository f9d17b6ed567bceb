// SPDX-License-Identifier: Apache-2.0
// SharedMemory: an anonymous file that is mapped here, and other processes get as a descriptor.
// LifeSign: tells when the main thread of another process has ended. Both are move-only.
#pragma once

#include <cstdint>
#include <span>

#include "common/base/result.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

class SharedMemory {
public:
    SharedMemory() = default;
    static Result<SharedMemory> create(const char* name, size_t size);  // zeroed
    static Result<SharedMemory> map(OwnedFd file);
    SharedMemory(SharedMemory&& other) noexcept { *this = std::move(other); }
    SharedMemory& operator=(SharedMemory&& other) noexcept;
    SharedMemory(const SharedMemory&) = delete;
    SharedMemory& operator=(const SharedMemory&) = delete;
    ~SharedMemory();

    Status grow(size_t size);  // the bytes may move
    // For an unused part of bytes(). Reserved memory is mapped, and released memory is zeroed.
    bool reserve(std::span<uint8_t> part) const;
    void release(std::span<uint8_t> part) const;
    std::span<uint8_t> bytes() const { return bytes_; }
    int fd() const { return file_.get(); }

private:
    OwnedFd file_;
    std::span<uint8_t> bytes_;
};

// A killed client may never exit: one of its threads can wait in the kernel for a request that the
// same process was to answer. The kernel still releases a robust mutex of the main thread. A core
// dump waits for all threads even before that, so the signals that cause one are noted first.
class LifeSign {
public:
    LifeSign() = default;  // it never ends
    static LifeSign create();
    static LifeSign watch(OwnedFd file);  // one that another process has created
    static void hold(OwnedFd file);       // once, for the rest of the calling thread's life

    bool has_ended();
    int fatal_signal() const;  // 0: none was noted
    int fd() const { return memory_.fd(); }

private:
    SharedMemory memory_;
    bool ended_ = false;
};

}  // namespace lumeofs::fusefs
