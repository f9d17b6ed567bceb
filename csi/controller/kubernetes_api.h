// SPDX-License-Identifier: Apache-2.0
// KubernetesApi: requests to the API server, through libcurl. Blocking; thread-safe.
#pragma once

#include <string>

#include "common/admin/api.h"
#include "common/base/result.h"

namespace lumeofs::csi {

class KubernetesApi {
public:
    // `url` is https://HOST:PORT. `credentials` is a directory with `token` and `ca.crt`, which are
    // read for each request. Construct it before any thread starts.
    KubernetesApi(std::string url, std::string credentials, Nanos timeout);

    // Errc::unavailable if there is no answer. A PATCH is a merge patch.
    Result<ApiAnswer> send(const std::string& method,
                           const std::string& path,
                           const Json& json = {}) const;
    // Errc::unavailable with "cannot ACTION: …" unless the answer is a success.
    static Status check(const ApiAnswer& answer, const std::string& action);
    static std::string escape(const std::string& text);  // for a query

private:
    std::string url_, credentials_;
    Nanos timeout_;
};

}  // namespace lumeofs::csi
