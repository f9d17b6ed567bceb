// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/kubernetes_api.h"

#include <curl/curl.h>
#include <fmt/format.h>

#include "common/base/text.h"
#include "csi/controller/secret_store.h"

namespace lumeofs::csi {
namespace {

constexpr size_t kApiAnswerBytesMax = 4 << 20;

size_t append_answer(char* data, size_t /*one*/, size_t size, void* text) {
    const size_t total = static_cast<std::string*>(text)->append(data, size).size();
    return total > kApiAnswerBytesMax ? 0 : size;
}

}  // namespace

KubernetesApi::KubernetesApi(std::string url, std::string credentials, Nanos timeout)
    : url_(std::move(url)), credentials_(std::move(credentials)), timeout_(timeout) {
    curl_global_init(CURL_GLOBAL_DEFAULT);
}

// The server's message is left out: it can quote the request.
Status KubernetesApi::check(const ApiAnswer& answer, const std::string& action) {
    if (answer.is_ok()) return {};
    return Status(Errc::unavailable,
                  fmt::format("cannot {}: Kubernetes answers {} {}",
                              action,
                              answer.status,
                              excerpt(answer.json["reason"].text())));
}

std::string KubernetesApi::escape(const std::string& text) {
    const std::unique_ptr<char, void (*)(void*)> escaped(curl_easy_escape(nullptr, text.c_str(), 0),
                                                         curl_free);
    return escaped.get();
}

Result<ApiAnswer> KubernetesApi::send(const std::string& method,
                                      const std::string& path,
                                      const Json& json) const {
    LFS_ASSIGN(const std::string line, directory_secrets(credentials_)->read("token"));
    const std::string token(trim(line)), authority = credentials_ + "/ca.crt";
    const std::string body = json.compact(), url = url_ + path;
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
    set(CURLOPT_TIMEOUT_MS, static_cast<long>(timeout_ / kMillisecond));
    set(CURLOPT_WRITEFUNCTION, &append_answer);
    set(CURLOPT_WRITEDATA, &received);
    set(CURLOPT_ERRORBUFFER, error);
    if (const CURLcode code = curl_easy_perform(curl.get()); code != CURLE_OK) {
        return Status(Errc::unavailable,
                      fmt::format("cannot reach Kubernetes at {}: {}",
                                  url_,
                                  *error != 0 ? error : curl_easy_strerror(code)));
    }
    long status = 0;
    curl_easy_getinfo(curl.get(), CURLINFO_RESPONSE_CODE, &status);
    return ApiAnswer{static_cast<int>(status), Json::parse(received)};
}

}  // namespace lumeofs::csi
