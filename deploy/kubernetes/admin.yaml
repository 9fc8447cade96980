# SPDX-License-Identifier: Apache-2.0
# A pod for running the CLI as the user root with `kubectl exec`. It needs the secret lightcone-root: see docs/how-to/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: lightcone-admin
  labels: {app.kubernetes.io/name: lightcone, app.kubernetes.io/component: admin}
spec:
  # As process 1, sleep ignores SIGTERM.
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 7400
    runAsGroup: 7400
    fsGroup: 7400
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: admin
      image: lightcone:0.6
      command: [sleep, infinity]
      workingDir: /tmp
      env:
        # This service also resolves to nodes that are not ready.
        - {name: LIGHTCONE_ADDRESS, value: "lightcone-peers:7401"}
        - {name: LIGHTCONE_CERTS, value: /certs}
        - {name: TMPDIR, value: /tmp}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: certs, mountPath: /certs, readOnly: true}
        - {name: secrets, mountPath: /etc/lightcone/jobs, readOnly: true}
        # For the temporary files of `report`, `debug bundle` and `backup restore --until`.
        - {name: scratch, mountPath: /tmp}
  volumes:
    - name: scratch
      emptyDir: {}
    - name: certs
      secret: {secretName: lightcone-root, defaultMode: 288} # 0440
    - name: secrets
      secret: {secretName: lightcone-jobs, defaultMode: 288, optional: true}
