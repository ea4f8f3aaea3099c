# A DAOS system: three storage hosts with a volume each, and a client that administers it, too. docs/kubernetes.md says what it needs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: daos
data:
  daos_server.yml: |
    mgmt_svc_replicas: [daos-0.daos, daos-1.daos, daos-2.daos]
    provider: ofi+tcp
    telemetry_port: 9191
    control_metadata:
      path: /var/daos
    engines:
    - targets: 2
      fabric_iface: eth0
      fabric_iface_port: 31316
      storage:
      - class: ram                 # working copy of the metadata
        scm_mount: /mnt/daos0
        scm_size: 4                # GiB, as the volume `memory`
      - class: file
        bdev_list: [/var/daos/data0]
        bdev_size: 4               # GB; leave 1 GiB of the volume `storage` free
        bdev_roles: [wal, meta, data]
  daos_agent.yml: |
    access_points: [daos-0.daos, daos-1.daos, daos-2.daos]
    disable_caching: true          # a storage pod comes back at another address
    enable_evict_on_start: true    # closes what the pod had open when its node died
  daos_control.yml: |
    hostlist: [daos-0.daos, daos-1.daos, daos-2.daos]
---
apiVersion: v1
kind: Service
metadata:
  name: daos
spec:
  clusterIP: None
  # Servers find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app: daos
  ports:
  - name: control
    port: 10001
  - name: metrics
    port: 9191
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: daos
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: daos
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: daos
spec:
  serviceName: daos
  replicas: 3
  podManagementPolicy: Parallel
  # An upgrade has steps of its own: docs/upgrading.md.
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      name: storage
    spec:
      # Of the default storage class. Name one of local SSDs here, and never that of daos_csi.
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 5Gi
  selector:
    matchLabels:
      app: daos
  template:
    metadata:
      labels:
        app: daos
    spec:
      automountServiceAccountToken: false
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: daos
      containers:
      - name: server
        image: localhost/daos
        imagePullPolicy: IfNotPresent
        command: [daos_server, start]
        # Ready once its engine has joined and the pools are rebuilt.
        readinessProbe:
          timeoutSeconds: 10
          failureThreshold: 1
          httpGet:
            path: /ready
            port: 9191
        volumeMounts:
        - name: configuration
          mountPath: /etc/daos
        - name: memory
          mountPath: /mnt/daos0
        - name: storage
          mountPath: /var/daos
      volumes:
      - name: memory
        emptyDir:
          medium: Memory
          sizeLimit: 4Gi
      - name: configuration
        projected:
          sources:
          - configMap:
              name: daos
              items:
              - {key: daos_server.yml, path: daos_server.yml}
          - secret:
              name: daos-certs
              items:
              - {key: daosCA.crt, path: certs/daosCA.crt}
              - {key: server.crt, path: certs/server.crt}
              - {key: server.key, path: certs/server.key, mode: 0400}
              - {key: agent.crt, path: certs/clients/agent.crt}
              - {key: admin.crt, path: certs/clients/admin.crt}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: daos
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: daos
---
apiVersion: v1
kind: Pod
metadata:
  name: daos-client
  annotations:
    kubectl.kubernetes.io/default-container: client
spec:
  automountServiceAccountToken: false
  # The agent sees which programs have ended.
  shareProcessNamespace: true
  containers:
  - name: client
    image: localhost/daos
    imagePullPolicy: IfNotPresent
    command: [sleep, infinity]
    volumeMounts:
    - name: configuration
      mountPath: /etc/daos
    - name: agent
      mountPath: /run/daos_agent
  - name: agent
    image: localhost/daos
    imagePullPolicy: IfNotPresent
    command: [daos_agent, start]
    volumeMounts:
    - name: configuration
      mountPath: /etc/daos
    - name: agent
      mountPath: /run/daos_agent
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
          - {key: daos_control.yml, path: daos_control.yml}
      - secret:
          name: daos-certs
          items:
          - {key: daosCA.crt, path: certs/daosCA.crt}
          - {key: agent.crt, path: certs/agent.crt}
          - {key: agent.key, path: certs/agent.key, mode: 0400}
          - {key: admin.crt, path: certs/admin.crt}
          - {key: admin.key, path: certs/admin.key, mode: 0400}
