// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/kubernetes_secrets.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>

#include "csi/rpc/requests.h"

namespace lumeofs::csi {
namespace {

class KubernetesSecrets final : public SecretStore {
public:
    KubernetesSecrets(KubernetesApi api, std::string secret_namespace)
        : api_(std::move(api)), namespace_(std::move(secret_namespace)) {}

    Result<std::string> read(const std::string& name) override {
        LFS_ASSIGN(const ApiAnswer answer, send("GET", "/" + name));
        LFS_TRY(check(answer, "read", name));
        std::string key;
        if (absl::Base64Unescape(answer.json["data"][kSecretKey].text(), &key) && !key.empty())
            return key;
        return Status(Errc::unavailable, "the Secret " + name + " has no entry named 'key'");
    }

    Status write(const std::string& name, const std::string& key) override {
        Json secret = Json::object().set("stringData", Json::object().set(kSecretKey, key));
        LFS_ASSIGN(const ApiAnswer patched, send("PATCH", "/" + name, secret));
        if (patched.status != 404) return check(patched, "update", name);
        const Json labels = Json::object().set("app.kubernetes.io/managed-by", "lumeofs-csi");
        secret.merge({{"apiVersion", "v1"},
                      {"kind", "Secret"},
                      {"metadata", {{"name", name}, {"labels", labels}}}});
        LFS_ASSIGN(const ApiAnswer created, send("POST", "", secret));
        return check(created, "create", name);
    }

    Status remove(const std::string& name) override {
        LFS_ASSIGN(const ApiAnswer answer, send("DELETE", "/" + name));
        return answer.status == 404 ? Status() : check(answer, "delete", name);
    }

private:
    Status check(const ApiAnswer& answer, const char* action, const std::string& name) const {
        return KubernetesApi::check(answer,
                                    fmt::format("{} the Secret {}/{}", action, namespace_, name));
    }

    Result<ApiAnswer> send(const std::string& method,
                           const std::string& path,
                           const Json& json = {}) const {
        return api_.send(method, "/api/v1/namespaces/" + namespace_ + "/secrets" + path, json);
    }

    const KubernetesApi api_;
    const std::string namespace_;
};

}  // namespace

std::unique_ptr<SecretStore> kubernetes_secrets(const KubernetesApi& api,
                                                const std::string& secret_namespace) {
    return std::make_unique<KubernetesSecrets>(api, secret_namespace);
}

}  // namespace lumeofs::csi
