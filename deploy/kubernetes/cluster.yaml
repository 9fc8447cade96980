# SPDX-License-Identifier: Apache-2.0
# Three nodes with TLS, in any namespace. They need the secret lightcone-node: see docs/how-to/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: lightcone
  labels: {app.kubernetes.io/name: lightcone}
spec:
  selector: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
  ports:
    - {name: rpc, port: 7401, targetPort: rpc}
---
# Gives each pod a DNS name. Nodes must reach each other to become ready, so unready pods are published too.
apiVersion: v1
kind: Service
metadata:
  name: lightcone-peers
  labels: {app.kubernetes.io/name: lightcone}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
  ports:
    - {name: peer, port: 7400, targetPort: peer}
    - {name: rpc, port: 7401, targetPort: rpc}
    - {name: metrics, port: 7399, targetPort: metrics}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lightcone
  labels: {app.kubernetes.io/name: lightcone}
spec:
  maxUnavailable: 1
  # Lets `rollout` deliver a fix while several pods are crashing.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
---
# Admits only the traffic below to all Lightcone pods. It needs a network plugin that enforces policies.
# Applications are selected by namespace, because anyone who can create a pod can choose its labels.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: lightcone
  labels: {app.kubernetes.io/name: lightcone}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: lightcone}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
    - ports: [{port: 7401}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: lightcone}
        - namespaceSelector:
            matchLabels: {lightcone-client: "true"}
    # Metrics need no credentials. The kubelet's probes are always admitted.
    - ports: [{port: 7399}]
      from:
        - namespaceSelector:
            matchLabels: {lightcone-monitoring: "true"}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: lightcone
  labels: {app.kubernetes.io/name: lightcone}
spec:
  serviceName: lightcone-peers
  replicas: 3
  # With ordered startup, the first pod would wait forever for a quorum.
  podManagementPolicy: Parallel
  # RollingUpdate ignores the disruption budget, and deletes a pod while another is down. The script `rollout` replaces pods instead.
  # The null removes the default that an existing StatefulSet has, which is invalid with OnDelete.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
    spec:
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          # Otherwise a control plane host counts as empty, and no worker may take a second pod.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: node}
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: node
          image: lightcone:0.6
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: HOST
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          args:
            - --set=data_dir=/var/lib/lightcone
            - --set=tls.dir=/etc/lightcone/tls
            # [::] accepts IPv4 too, even on a host without IPv6.
            - --set=listen.peer=[::]:7400
            - --set=listen.rpc=[::]:7401
            - --set=listen.http=[::]:7399
            - --set=advertise.peer=$(POD).lightcone-peers.$(NAMESPACE).svc:7400
            - --set=advertise.rpc=$(POD).lightcone-peers.$(NAMESPACE).svc:7401
            # Pods on one machine fail together and share a clock, although their names differ.
            - --set=host=$(HOST)
            - --set=join=lightcone-peers.$(NAMESPACE).svc:7400
          ports:
            - {name: peer, containerPort: 7400}
            - {name: rpc, containerPort: 7401}
            - {name: metrics, containerPort: 7399}
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          # With `quorum`, a partitioned pod leaves the Service and uses up the disruption budget. It is not restarted.
          readinessProbe:
            httpGet: {path: "/readyz?quorum", port: metrics}
            timeoutSeconds: 2
            periodSeconds: 2
          # No CPU limit: a throttled node loses its leases.
          resources:
            requests: {cpu: "1", memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/lightcone}
            - {name: tls, mountPath: /etc/lightcone/tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: lightcone-node, defaultMode: 288} # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
