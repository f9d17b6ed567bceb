// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/process_probe.h"

#include <pthread.h>

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>

namespace lumeofs::fusefs {
namespace {

constexpr std::chrono::milliseconds kFirstProbePatience{50};

struct ProcessProbe {
    std::function<bool()> question;
    std::mutex mutex;
    std::condition_variable answered;
    std::optional<bool> answer;
};
using SharedProbe = std::shared_ptr<ProcessProbe>;

void* run_probe(void* argument) {
    const std::unique_ptr<SharedProbe> owned(static_cast<SharedProbe*>(argument));
    ProcessProbe& probe = **owned;
    const bool answer = probe.question();
    const std::lock_guard lock(probe.mutex);
    if (!probe.answer) probe.answer = answer;
    probe.answered.notify_one();
    return nullptr;
}

bool start_probe(const SharedProbe& probe) {
    auto owned = std::make_unique<SharedProbe>(probe);
    pthread_t thread = {};
    if (pthread_create(&thread, nullptr, run_probe, owned.get()) != 0) return false;
    [[maybe_unused]] const SharedProbe* freed_by_thread = owned.release();
    pthread_detach(thread);
    return true;
}

}  // namespace

bool probe_process(const std::function<bool()>& question) {
    const auto probe = std::make_shared<ProcessProbe>();
    probe->question = question;
    for (auto patience = kFirstProbePatience; start_probe(probe); patience *= 2) {
        std::unique_lock lock(probe->mutex);
        probe->answered.wait_for(lock, patience, [&probe] { return probe->answer.has_value(); });
        if (const std::optional<bool> answer = probe->answer) return *answer;
    }
    return question();  // no thread is available
}

}  // namespace lumeofs::fusefs
