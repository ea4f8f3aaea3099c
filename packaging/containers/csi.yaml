# The CSI driver, for the system of kubernetes.yaml: it takes that one's configuration and certificates. docs/kubernetes.md says more.
# In another namespace than `default`, change the ClusterRoleBinding. With another kubelet directory, replace /var/lib/kubelet everywhere.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.daos.io
spec:
  attachRequired: false
  fsGroupPolicy: File
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: daos
provisioner: csi.daos.io
allowVolumeExpansion: true
parameters:
  pool: tank
  properties: rd_fac:1
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: daos-csi
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: daos-csi
rules:
- {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch]}
- {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
- {apiGroups: [""], resources: [events], verbs: [create, patch]}
- {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: daos-csi
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: daos-csi}
subjects:
- {kind: ServiceAccount, name: daos-csi, namespace: default}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: daos-csi-controller
spec:
  # There is no leader election.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels: {app: daos-csi, part: controller}
  template:
    metadata:
      labels: {app: daos-csi, part: controller}
    spec:
      serviceAccountName: daos-csi
      # The agent sees which programs have ended.
      shareProcessNamespace: true
      initContainers:
      # A sidecar: it starts first and stops last.
      - name: agent
        restartPolicy: Always
        image: localhost/daos
        imagePullPolicy: IfNotPresent
        command: [daos_agent, start]
        volumeMounts:
        - {name: configuration, mountPath: /etc/daos}
        - {name: agent, mountPath: /run/daos_agent}
      containers:
      - name: controller
        image: localhost/daos
        imagePullPolicy: IfNotPresent
        command: [daos_csi, controller, --endpoint=/run/csi.sock, --watch-claims]
        volumeMounts:
        - {name: agent, mountPath: /run/daos_agent}
      volumes:
      - name: agent
        emptyDir: {}
      - name: configuration
        projected:
          sources:
          - configMap:
              name: daos
              items:
              - {key: daos_agent.yml, path: daos_agent.yml}
          - secret:
              name: daos-certs
              items:
              - {key: daosCA.crt, path: certs/daosCA.crt}
              - {key: agent.crt, path: certs/agent.crt}
              - {key: agent.key, path: certs/agent.key, mode: 0400}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: daos-csi-node
spec:
  selector:
    matchLabels: {app: daos-csi, part: node}
  template:
    metadata:
      labels: {app: daos-csi, part: node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations:
      - operator: Exists
      containers:
      - name: node
        image: localhost/daos
        imagePullPolicy: IfNotPresent
        command:
        - daos_csi
        - node
        - --node-id=$(NODE)
        - --endpoint=/var/lib/kubelet/plugins/csi.daos.io/csi.sock
        - --mounter=/var/lib/kubelet/plugins/csi.daos.io/mounter.sock
        - --registry=/var/lib/kubelet/plugins_registry
        env:
        - name: NODE
          valueFrom:
            fieldRef: {fieldPath: spec.nodeName}
        securityContext:
          privileged: true
        volumeMounts:
        - {name: sockets, mountPath: /var/lib/kubelet/plugins/csi.daos.io}
        - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
        - {name: staging, mountPath: /var/lib/kubelet/plugins/kubernetes.io/csi/csi.daos.io, mountPropagation: Bidirectional}
        - {name: pods, mountPath: /var/lib/kubelet/pods, mountPropagation: Bidirectional}
      volumes:
      - name: sockets
        hostPath: {path: /var/lib/kubelet/plugins/csi.daos.io, type: DirectoryOrCreate}
      - name: registry
        hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}
      - name: staging
        hostPath: {path: /var/lib/kubelet/plugins/kubernetes.io/csi/csi.daos.io, type: DirectoryOrCreate}
      - name: pods
        hostPath: {path: /var/lib/kubelet/pods, type: Directory}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: daos-mounter
spec:
  # A node's mounts end with this pod: drain the node before you delete it.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: {app: daos-mounter}
  template:
    metadata:
      labels: {app: daos-mounter}
    spec:
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations:
      - operator: Exists
      # dfuse has to see its callers, to end the waits of those that are killed.
      hostPID: true
      initContainers:
      - name: agent
        restartPolicy: Always
        image: localhost/daos
        imagePullPolicy: IfNotPresent
        command: [daos_agent, start]
        volumeMounts:
        - {name: configuration, mountPath: /etc/daos}
        - {name: agent, mountPath: /run/daos_agent}
      containers:
      - name: mounter
        image: localhost/daos
        imagePullPolicy: IfNotPresent
        command: [daos_csi, mounter, --endpoint=/var/lib/kubelet/plugins/csi.daos.io/mounter.sock]
        securityContext:
          privileged: true
        volumeMounts:
        - {name: agent, mountPath: /run/daos_agent}
        - {name: sockets, mountPath: /var/lib/kubelet/plugins/csi.daos.io}
        - {name: staging, mountPath: /var/lib/kubelet/plugins/kubernetes.io/csi/csi.daos.io, mountPropagation: Bidirectional}
        - {name: pods, mountPath: /var/lib/kubelet/pods, mountPropagation: Bidirectional}
      volumes:
      - name: pods
        hostPath: {path: /var/lib/kubelet/pods, type: Directory}
      - name: sockets
        hostPath: {path: /var/lib/kubelet/plugins/csi.daos.io, type: DirectoryOrCreate}
      - name: staging
        hostPath: {path: /var/lib/kubelet/plugins/kubernetes.io/csi/csi.daos.io, type: DirectoryOrCreate}
      - name: agent
        emptyDir: {}
      - name: configuration
        projected:
          sources:
          - configMap:
              name: daos
              items:
              - {key: daos_agent.yml, path: daos_agent.yml}
          - secret:
              name: daos-certs
              items:
              - {key: daosCA.crt, path: certs/daosCA.crt}
              - {key: agent.crt, path: certs/agent.crt}
              - {key: agent.key, path: certs/agent.key, mode: 0400}
