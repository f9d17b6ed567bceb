// SPDX-License-Identifier: Apache-2.0
#include "csi/rpc/identity.h"

#include <algorithm>

#include "common/base/text.h"
#include "common/base/version.h"
#include "csi/rpc/requests.h"

namespace lumeofs::csi {
namespace {

constexpr Nanos kActivationPoll = 200 * kMillisecond;
constexpr Nanos kResponsePatience = 5 * kSecond;

}  // namespace

Status add_identity(Server& server,
                    const std::string& driver_name,
                    const std::function<bool()>& is_active) {
    const auto is_alnum = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; };
    const auto is_plain = [&](char c) { return is_alnum(c) || c == '.' || c == '-'; };
    if (driver_name.empty() || driver_name.size() > 63 || !is_alnum(driver_name.front()) ||
        !is_alnum(driver_name.back()) || !std::ranges::all_of(driver_name, is_plain)) {
        return Status(Errc::config,
                      "--driver-name must be a domain name of up to 63 characters, not '" +
                          excerpt(driver_name) + "'");
    }
    const auto add = [&server](const std::string& method, const google::protobuf::Message& reply) {
        server.add_raw("/csi.v1.Identity/" + method,
                       [bytes = reply.SerializeAsString()](const auto&...) { return bytes; });
    };

    v1::GetPluginInfoResponse info;
    info.set_name(driver_name);
    info.set_vendor_version(project_version());
    add("GetPluginInfo", info);

    v1::GetPluginCapabilitiesResponse offered;
    offered.add_capabilities()->mutable_service()->set_type(
        v1::PluginCapability::Service::CONTROLLER_SERVICE);
    offered.add_capabilities()->mutable_volume_expansion()->set_type(
        v1::PluginCapability::VolumeExpansion::ONLINE);
    add("GetPluginCapabilities", offered);

    // The answer waits, because a sidecar logs each one and asks again after a second.
    server.add_raw("/csi.v1.Identity/Probe", [is_active](const std::string&, const Call& call) {
        while (!is_active() && call.pause(kActivationPoll)) {
        }
        v1::ProbeResponse probe;
        probe.mutable_ready()->set_value(is_active());
        return probe.SerializeAsString();
    });
    return {};
}

Status check_responds(const std::string& socket) {
    return call_socket(socket, "/csi.v1.Identity/GetPluginInfo", Call::lasting(kResponsePatience));
}

}  // namespace lumeofs::csi
