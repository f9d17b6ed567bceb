// SPDX-License-Identifier: Apache-2.0
// The write fence, `synceronly`.
#include "cli/ops/ops.h"

namespace lumeofs::cli {
namespace {

int tell_fence(Call& call, const ApiRequest& request) {
    return call.tell(call.ask(request), [](const Json& fence) -> std::string {
        if (!fence["enabled"].flag()) return "off: clients may write\n";
        return format("on since {}: {} refused\n",
                      fence["since_at"].text(),
                      count_text(fence["refused_writes"].number(), "write"));
    });
}

}  // namespace

int show_write_fence(Call& call) { return tell_fence(call, {"GET", "/synceronly"}); }
int set_write_fence(Call& call) {
    return tell_fence(call, {"POST", "/synceronly", {{"enable", true}}});
}
int lift_write_fence(Call& call) {
    return tell_fence(call, {"POST", "/synceronly", {{"enable", false}}});
}

}  // namespace lumeofs::cli
