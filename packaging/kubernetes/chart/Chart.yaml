# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: lumeofs-csi
description: The Kubernetes (CSI) driver of LumeoFS
type: application
version: 0.5.0
# For matchLabelKeys and ReadWriteOncePod. The -0 admits versions such as 1.34.1-gke.100.
kubeVersion: ">=1.27.0-0"
