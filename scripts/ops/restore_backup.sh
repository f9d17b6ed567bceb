#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# usage: restore_backup.sh BACKUP [--until WHEN] [--config FILE]
# Brings the metadata back into the metad of this host. All metads must be stopped.
exec lumeofs backup restore "$@"
