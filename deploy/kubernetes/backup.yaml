# SPDX-License-Identifier: Apache-2.0
# Continuous backup of the keyspace `shop` to S3. It needs the secrets lightcone-root and lightcone-backup: see docs/how-to/backup.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: lightcone-backup-shop
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: backup-shop}
  template:
    metadata:
      labels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: backup-shop}
    spec:
      # By default, the pod would stay on a dead host for five minutes.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: follow
          image: lightcone:0.5
          command: [lightcone, backup, follow, shop]
          args:
            - --to=s3://backups/prod
            - --s3-config=/backup/s3.conf
            - --key-file=/backup/backup.key
            - --compress
          env:
            - {name: LIGHTCONE_ADDRESS, value: "lightcone-peers:7401"}
            - {name: LIGHTCONE_CERTS, value: /certs}
          resources:
            # A base backup needs LIGHTCONE_S3_BUFFER_MB (200 unless s3.conf sets it) and about 100 MB more.
            requests: {cpu: 100m, memory: 384Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: certs, mountPath: /certs, readOnly: true}
            - {name: backup, mountPath: /backup, readOnly: true}
      volumes:
        - name: certs
          secret: {secretName: lightcone-root, defaultMode: 288} # 0440
        - name: backup
          secret: {secretName: lightcone-backup, defaultMode: 288}
