// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/systemd.h"

#include <systemd/sd-bus.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-login.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <fstream>

namespace lumeofs::fusefs {
namespace {

constexpr const char* kBusName = "org.freedesktop.systemd1";
constexpr const char* kManagerPath = "/org/freedesktop/systemd1";
constexpr const char* kManager = "org.freedesktop.systemd1.Manager";

using BusMessage = std::unique_ptr<sd_bus_message, decltype(&sd_bus_message_unref)>;

std::string take_string(char* allocated) {
    std::string text = allocated ? allocated : "";
    std::free(allocated);
    return text;
}

std::string object_of(const std::string& unit) {
    char* path = nullptr;
    sd_bus_path_encode("/org/freedesktop/systemd1/unit", unit.c_str(), &path);
    return take_string(path);
}

std::string interface_of(const char* kind) { return std::string(kBusName) + "." + kind; }

// A failed append leaves a message that cannot be sent, so only the call is checked.
struct VariantWriter {
    sd_bus_message* message;

    void operator()(const std::string& text) const {
        sd_bus_message_append(message, "v", "s", text.c_str());
    }
    void operator()(uint64_t number) const { sd_bus_message_append(message, "v", "t", number); }
    void operator()(const Systemd::Names& names) const {
        sd_bus_message_open_container(message, 'v', "as");
        write_strings(names);
        sd_bus_message_close_container(message);
    }
    void operator()(const Systemd::Pids& pids) const {
        sd_bus_message_open_container(message, 'v', "au");
        sd_bus_message_append_array(message, 'u', pids.data(), pids.size() * sizeof(uint32_t));
        sd_bus_message_close_container(message);
    }
    void operator()(const Systemd::Command& command) const {
        sd_bus_message_open_container(message, 'v', "a(sasb)");
        sd_bus_message_open_container(message, 'a', "(sasb)");
        sd_bus_message_open_container(message, 'r', "sasb");
        sd_bus_message_append(message, "s", command.words.front().c_str());
        write_strings(command.words);
        sd_bus_message_append(message, "b", 0);
        for (int depth = 0; depth < 3; ++depth) sd_bus_message_close_container(message);
    }
    void write_strings(const std::vector<std::string>& strings) const {
        sd_bus_message_open_container(message, 'a', "s");
        for (const std::string& one : strings) sd_bus_message_append(message, "s", one.c_str());
        sd_bus_message_close_container(message);
    }
};

}  // namespace

std::optional<Systemd> Systemd::connect() {
    std::string first_process;  // hidepid may hide it from an ordinary user
    std::ifstream("/proc/1/comm") >> first_process;
    if (sd_booted() <= 0 || (!first_process.empty() && first_process != "systemd"))
        return std::nullopt;
    // Root connects directly, as systemctl does: D-Bus may be absent, or have stopped already.
    const bool is_root = geteuid() == 0;
    sd_bus* bus = nullptr;
    if ((is_root ? sd_bus_new(&bus) : sd_bus_open_system(&bus)) < 0) return std::nullopt;
    Systemd systemd;
    systemd.bus_.reset(bus, sd_bus_close_unref);
    if (is_root &&
        (sd_bus_set_address(bus, "unix:path=/run/systemd/private") < 0 || sd_bus_start(bus) < 0))
        return std::nullopt;
    return systemd;
}

std::string Systemd::own_unit() {
    char* unit = nullptr;
    sd_pid_get_unit(0, &unit);
    return take_string(unit);
}

std::string Systemd::cgroup_of(pid_t pid) {
    char* path = nullptr;
    sd_pid_get_cgroup(pid, &path);
    return take_string(path);
}

bool Systemd::is_shutting_down() {
    char* state = nullptr;
    sd_bus_get_property_string(
        bus_.get(), kBusName, kManagerPath, kManager, "SystemState", nullptr, &state);
    return take_string(state) == "stopping";
}

Result<std::vector<Systemd::Job>> Systemd::stop_jobs() {
    sd_bus_message* reply = nullptr;
    const int result = sd_bus_call_method(
        bus_.get(), kBusName, kManagerPath, kManager, "ListJobs", nullptr, &reply, "");
    if (result < 0) return Status(Errc::io, std::strerror(-result));
    const BusMessage owner(reply, sd_bus_message_unref);
    sd_bus_message_enter_container(reply, 'a', "(usssoo)");
    std::vector<Job> jobs;
    uint32_t id = 0;
    const char *unit = nullptr, *type = nullptr, *state = nullptr;
    while (sd_bus_message_read(reply, "(usssoo)", &id, &unit, &type, &state, nullptr, nullptr) >
           0) {
        if (std::strcmp(type, "stop") == 0)
            jobs.push_back({id, unit, std::strcmp(state, "running") == 0});
    }
    return jobs;
}

bool Systemd::is_blocked(const Job& job) {
    sd_bus_message* reply = nullptr;
    if (sd_bus_call_method(bus_.get(),
                           kBusName,
                           kManagerPath,
                           kManager,
                           "GetJobBefore",
                           nullptr,
                           &reply,
                           "u",
                           job.id) < 0)
        return false;
    const BusMessage owner(reply, sd_bus_message_unref);
    sd_bus_message_enter_container(reply, 'a', "(usssoo)");
    return sd_bus_message_at_end(reply, 0) == 0;
}

std::string Systemd::text(const std::string& unit, const char* kind, const char* property) {
    char* value = nullptr;
    sd_bus_get_property_string(bus_.get(),
                               kBusName,
                               object_of(unit).c_str(),
                               interface_of(kind).c_str(),
                               property,
                               nullptr,
                               &value);
    return take_string(value);
}

bool Systemd::flag(const std::string& unit, const char* kind, const char* property) {
    int value = 0;
    sd_bus_get_property_trivial(bus_.get(),
                                kBusName,
                                object_of(unit).c_str(),
                                interface_of(kind).c_str(),
                                property,
                                nullptr,
                                'b',
                                &value);
    return value != 0;
}

Status Systemd::start_transient(const std::string& unit, const std::vector<Property>& properties) {
    sd_bus_message* call = nullptr;
    int result = sd_bus_message_new_method_call(
        bus_.get(), &call, kBusName, kManagerPath, kManager, "StartTransientUnit");
    if (result < 0) return {Errc::io, std::strerror(-result)};
    const BusMessage owner(call, sd_bus_message_unref);
    sd_bus_message_append(call, "ss", unit.c_str(), "fail");
    sd_bus_message_open_container(call, 'a', "(sv)");
    sd_bus_message_append(call, "(sv)", "CollectMode", "s", "inactive-or-failed");
    for (const Property& property : properties) {
        sd_bus_message_open_container(call, 'r', "sv");
        sd_bus_message_append(call, "s", property.name);
        std::visit(VariantWriter{call}, property.value);
        sd_bus_message_close_container(call);
    }
    sd_bus_message_close_container(call);
    sd_bus_message_append(call, "a(sa(sv))", 0);
    sd_bus_error error = {};
    result = sd_bus_call(bus_.get(), call, 0, &error, nullptr);
    if (result >= 0) return {};
    const std::string why = error.message ? error.message : std::strerror(-result);
    sd_bus_error_free(&error);
    return {Errc::io, why};
}

}  // namespace lumeofs::fusefs
