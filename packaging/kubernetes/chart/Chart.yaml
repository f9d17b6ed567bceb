# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: lumeofs-csi
description: The Kubernetes (CSI) driver of LumeoFS
type: application
version: 0.4.0
