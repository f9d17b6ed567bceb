// SPDX-License-Identifier: Apache-2.0
// The S3 gateways that the cluster knows.
#include "cli/ops/ops.h"

namespace lumeofs::cli {

int list_gateways(Call& call) {
    return call.tell("GET /gateways",
                     as_table("HOST=host URL=url STATE=state RELEASE=release "
                              "CERTIFICATE-EXPIRES=certificate_expires_at"));
}

int remove_gateway(Call& call) {
    ApiRequest request = call.request("DELETE /gateways url");
    request.arguments.set("host", call["gateway_host"]);
    return call.tell(call.ask(request), message_text);
}

}  // namespace lumeofs::cli
