// SPDX-License-Identifier: Apache-2.0
#include "csi/controller/static_volumes.h"

namespace lumeofs::csi {

bool is_static_volume(const StringMap& context) {
    return context.contains(kSourceKey) && !context.contains(kProvisionedKey);
}

Result<StringMap> PersistentVolumes::context_of(const std::string& handle) const {
    // Most are named like their handles, which spares the list of all.
    for (const std::string& filter :
         {"&fieldSelector=" + KubernetesApi::escape("metadata.name=" + handle), std::string()}) {
        std::string next;
        do {
            LFS_ASSIGN(const ApiAnswer page,
                       api.send("GET",
                                "/api/v1/persistentvolumes?limit=200&continue=" +
                                    KubernetesApi::escape(next) + filter));
            LFS_TRY(KubernetesApi::check(page, "list the PersistentVolumes"));
            for (const Json& volume : page.json["items"].items()) {
                const Json csi = volume["spec"]["csi"];
                if (csi["driver"].text() != driver || csi["volumeHandle"].text() != handle)
                    continue;
                StringMap context;
                for (const char* key : {kSourceKey, kProvisionedKey}) {
                    const Json value = csi["volumeAttributes"][key];
                    if (!value.is_null()) context[key] = value.text();
                }
                return context;
            }
            next = page.json["metadata"]["continue"].text();
        } while (!next.empty());
    }
    return Status(Errc::noent, "no PersistentVolume has the handle " + handle);
}

}  // namespace lumeofs::csi
