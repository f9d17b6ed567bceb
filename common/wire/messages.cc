// SPDX-License-Identifier: Apache-2.0
#include "common/wire/messages.h"

// These definitions are not inline, so no other file may include them. See schema/README.md.
#include "schema/chunk_copying_generated.h"
#include "schema/cluster_copying_generated.h"
#include "schema/common_copying_generated.h"
#include "schema/handover_copying_generated.h"
#include "schema/meta_copying_generated.h"
#include "schema/mirror_copying_generated.h"
