# SPDX-License-Identifier: Apache-2.0
# Runs the backups, ledgers, outbox senders and change feeds of `lightcone job create`.
# It needs the secrets lightcone-runner and lightcone-jobs: see docs/how-to/kubernetes.md.
# Bind a cloud role to this account, so that the nodes do not get it too. It has no permissions in Kubernetes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: lightcone-jobs
  labels: {app.kubernetes.io/name: lightcone}
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: lightcone-jobs
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: jobs}
  template:
    metadata:
      labels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: jobs}
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: jobs}
      serviceAccountName: lightcone-jobs
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: runner
          image: lightcone:0.6
          command: [lightcone, job, run]
          env:
            - {name: LIGHTCONE_ADDRESS, value: "lightcone-peers:7401"}
            - {name: LIGHTCONE_CERTS, value: /certs}
            # Required for the jobs of keyspaces that are restricted to some regions.
            - {name: LIGHTCONE_REGION, value: ""}
          resources:
            # A base backup needs LIGHTCONE_S3_BUFFER_MB (200 unless s3.conf sets it) and about 100 MB more,
            # and a change feed up to 256 MiB.
            requests: {cpu: 100m, memory: 768Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
            - {name: secrets, mountPath: /etc/lightcone/jobs, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: lightcone-runner, defaultMode: 288} # 0440
        - name: secrets
          secret: {secretName: lightcone-jobs, defaultMode: 288}
