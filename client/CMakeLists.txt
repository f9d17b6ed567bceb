# SPDX-License-Identifier: Apache-2.0
lumeo_room(client client UNITS 3 LAYERS journal coherence inode cache names rpc base
    LINKS lumeo_rpc lumeo_wire absl::btree)
lumeo_room(remote client/remote LINKS lumeo_client lumeo_admin)
lumeo_speaks_messages(lumeo_client lumeo_remote)
