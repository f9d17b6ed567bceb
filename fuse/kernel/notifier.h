// SPDX-License-Identifier: Apache-2.0
// Notifier: tells the kernel to forget a name, or pages, on threads of its own: the kernel takes
// the lock of the directory or of the pages for it, which one of our own unanswered requests may
// hold. An order that waits so holds up no other one.
//
// Pages: a program reads the end of a file through the kernel's pages while another one appends
// past them. Its page may be read just before the write, and end with zeros where the new record
// is; the kernel learns the new size with the answer to the write, and would show them. So the page
// goes first. (Who opens the file while it is written to does not read through pages at all.)
//
// Names: another client has removed a directory, or moved it to where the kernel cannot be led
// (moved_directories.h). The node goes with the name, once nobody stands in it.
// single-thread: the loop, but for the threads inside, and the destructor.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "common/env/real_loop.h"
#include "fuse/kernel/convert.h"

namespace lumeofs::fusefs {

class Notifier {
public:
    static constexpr Nanos kPatience = 1 * kSecond;  // then things go on without the kernel
    static constexpr Nanos kForEver = 0;
    static constexpr size_t kThreadsMax = 64;

    Notifier(RealLoop& loop, fuse_session* session);
    // Requires: end() was called, and the kernel waits for no answer any more (it was unmounted).
    ~Notifier();
    Notifier(const Notifier&) = delete;
    Notifier& operator=(const Notifier&) = delete;

    void forget(fuse_ino_t parent, std::string name, std::function<void()> done);
    // For client/names/kernel_view.h: `done` comes only if the kernel has obeyed.
    void expire(fuse_ino_t parent, std::vector<std::string> names, std::function<void()> done);
    void forget_pages(fuse_ino_t ino,
                      std::vector<client::DataRange> ranges,
                      std::function<void()> done);
    // For the lease of pages (client/coherence/pages.h): `done` comes only when the kernel has
    // obeyed.
    void sweep(fuse_ino_t ino, std::vector<client::DataRange> ranges, std::function<void()> done);
    // Before attributes are told (Pages::size_to_raise). It waits for earlier raises of the file,
    // and for forget_pages(). Size 0 only waits.
    void raise_size(fuse_ino_t ino, uint64_t size, std::function<void()> done);
    // From now on nothing is waited for.
    void end();

private:
    struct Waiting {  // the loop's
        std::map<uint64_t, std::function<void()>> calls;
        uint64_t last = 0;
        bool ended = false;
        void finish(uint64_t number);
    };
    struct Order {
        fuse_ino_t ino;    // of the directory, or the file
        std::string name;  // empty: its pages
        std::vector<client::DataRange> ranges;
        Nanos patience = kPatience;
        uint64_t size = 0;  // to raise
        uint64_t number = 0;
        std::vector<std::string> expired = {};
    };
    void order(Order order, std::function<void()> done);
    struct Turn {
        std::optional<Order> order;
        std::function<void()> done;
    };
    void in_turn(fuse_ino_t ino, Turn turn);
    void next_turn(fuse_ino_t ino);
    void run();

    RealLoop& loop_;
    fuse_session* session_;
    std::shared_ptr<Waiting> waiting_ = std::make_shared<Waiting>();
    std::map<fuse_ino_t, std::deque<Turn>> turns_;  // the first of each file is under way
    std::mutex mutex_;                              // guards the next four
    std::condition_variable changed_;
    std::deque<Order> orders_;
    bool ended_ = false;
    size_t idle_ = 0;  // threads
    std::vector<std::thread> threads_;
};

}  // namespace lumeofs::fusefs
