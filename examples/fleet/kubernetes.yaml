# The template of kubernetes.sh, which replaces the @WORDS@ and creates each `part` when it is needed.
# For node selectors, tolerations, pull secrets or environment variables, edit a copy and give it to --manifest.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: "@NAME@"
  labels: { elenchus-fleet: "@NAME@", part: claim }
spec:
  accessModes: [ReadWriteMany]
  storageClassName: "@CLASS@"
  resources:
    requests: { storage: "@SIZE@" }
---
# Copies files to the claim before the Job, and the results from it afterwards. It has the image and the
# security context of the shards, so that a refusal shows before the Job starts.
apiVersion: v1
kind: Pod
metadata:
  name: "@NAME@"
  labels: { elenchus-fleet: "@NAME@", part: copy }
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext: { runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: @FSGROUP@ }
  containers:
    - name: copy
      image: "@IMAGE@"
      command: [sleep, "86400"]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
        seccompProfile: { type: "@PROFILE@" }
      resources:
        requests: { cpu: 100m, memory: 64Mi }
        limits: { cpu: "1" }
      volumeMounts: [{ name: results, mountPath: /results }]
  volumes: [{ name: results, persistentVolumeClaim: { claimName: "@CLAIM@" } }]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: "@NAME@"
  labels: { elenchus-fleet: "@NAME@", part: job }
spec:
  completionMode: Indexed
  completions: @SHARDS@
  parallelism: @SHARDS@
  # A new pod resumes its shard, and runs broken trials again.
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      # An eviction, a preemption or a lost node costs no retry.
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget }]
      # A mistake in the campaign would only recur.
      - action: FailIndex
        onExitCodes: { containerName: elenchus, operator: In, values: [254] }
  template:
    metadata:
      labels: { elenchus-fleet: "@NAME@", part: shard }
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      # Variables such as ETCD_PORT, for the namespace's Services, would configure the servers under test.
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: @FSGROUP@ }
      containers:
        - name: elenchus
          image: "@IMAGE@"
          # The user's arguments are in shard.sh, where neither YAML nor Kubernetes interprets them.
          command: [sh, -c, 'exec sh /results/@NAME@/shard.sh $((JOB_COMPLETION_INDEX + 1))']
          env: [{ name: HOME, value: /tmp }]
          # Live trials create user namespaces and mounts, which the default profiles forbid.
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            seccompProfile: { type: "@PROFILE@" }
            appArmorProfile: @APPARMOR@
          # The default of --jobs follows the CPU limit. A memory limit would kill nodes, like an unplanned fault.
          resources:
            requests: { cpu: "@CPUS@", memory: "@MEMORY@" }
            limits: { cpu: "@CPUS@" }
          volumeMounts: [{ name: results, mountPath: /results }]
      volumes: [{ name: results, persistentVolumeClaim: { claimName: "@CLAIM@" } }]
