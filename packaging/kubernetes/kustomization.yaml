# SPDX-License-Identifier: Apache-2.0
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [driver.yaml, controller.yaml, node.yaml]
images:
  - name: lumeofs-csi
    newName: localhost/lumeofs-csi
    newTag: 0.5.0
