// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/kubernetes_secrets.h"

#include <absl/strings/escaping.h>
#include <curl/curl.h>
#include <fmt/format.h>

#include "common/admin/api.h"
#include "common/base/text.h"
#include "csi/rpc/requests.h"

namespace lumeofs::csi {
namespace {

class KubernetesSecrets final : public SecretStore {
public:
    explicit KubernetesSecrets(KubernetesAccess access) : access_(std::move(access)) {}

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
    static constexpr long kTimeoutSeconds = 10;
    static constexpr size_t kAnswerBytesMax = 4 << 20;

    // The server's message is left out: it can quote the request.
    Status check(const ApiAnswer& answer, const char* action, const std::string& name) const {
        if (answer.is_ok()) return {};
        return Status(Errc::unavailable,
                      fmt::format("cannot {} the Secret {}/{}: Kubernetes answers {} {}",
                                  action,
                                  access_.secret_namespace,
                                  name,
                                  answer.status,
                                  excerpt(answer.json["reason"].text())));
    }

    static size_t receive(char* data, size_t /*one*/, size_t size, void* text) {
        return static_cast<std::string*>(text)->append(data, size).size() > kAnswerBytesMax ? 0
                                                                                            : size;
    }

    Result<ApiAnswer> send(const std::string& method,
                           const std::string& path,
                           const Json& json = {}) {
        LFS_ASSIGN(const std::string line, directory_secrets(access_.credentials)->read("token"));
        const std::string token(trim(line)), authority = access_.credentials + "/ca.crt";
        const std::string body = json.compact();
        const std::string url = fmt::format(
            "{}/api/v1/namespaces/{}/secrets{}", access_.url, access_.secret_namespace, path);
        const char* type = method == "PATCH" ? "Content-Type: application/merge-patch+json"
                                             : "Content-Type: application/json";
        const std::unique_ptr<curl_slist, void (*)(curl_slist*)> headers(
            curl_slist_append(nullptr, type), curl_slist_free_all);
        std::string received;
        char error[CURL_ERROR_SIZE] = "";
        const std::unique_ptr<CURL, void (*)(CURL*)> curl(curl_easy_init(), curl_easy_cleanup);
        const auto set = [&curl](CURLoption option, auto value) {
            curl_easy_setopt(curl.get(), option, value);
        };
        set(CURLOPT_URL, url.c_str());
        set(CURLOPT_CUSTOMREQUEST, method.c_str());
        set(CURLOPT_HTTPHEADER, headers.get());
        if (!json.is_null()) set(CURLOPT_POSTFIELDS, body.c_str());
        set(CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
        set(CURLOPT_XOAUTH2_BEARER, token.c_str());
        set(CURLOPT_CAINFO, authority.c_str());
        set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
        set(CURLOPT_NOPROXY, "*");
        set(CURLOPT_NOSIGNAL, 1L);
        set(CURLOPT_TIMEOUT, kTimeoutSeconds);
        set(CURLOPT_WRITEFUNCTION, &receive);
        set(CURLOPT_WRITEDATA, &received);
        set(CURLOPT_ERRORBUFFER, error);
        if (const CURLcode code = curl_easy_perform(curl.get()); code != CURLE_OK) {
            return Status(Errc::unavailable,
                          fmt::format("cannot reach Kubernetes at {}: {}",
                                      access_.url,
                                      *error != 0 ? error : curl_easy_strerror(code)));
        }
        long status = 0;
        curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &status);
        return ApiAnswer{static_cast<int>(status), Json::parse(received)};
    }

    const KubernetesAccess access_;
};

}  // namespace

std::unique_ptr<SecretStore> kubernetes_secrets(const KubernetesAccess& access) {
    curl_global_init(CURL_GLOBAL_DEFAULT);
    return std::make_unique<KubernetesSecrets>(access);
}

}  // namespace lumeofs::csi
