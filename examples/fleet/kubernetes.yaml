# Start with `kubectl apply -f kubernetes.yaml`. Once the job has completed or failed (README.md
# shows how to wait for either), run `elenchus merge /results/register/campaign-1-*of8`.
apiVersion: batch/v1
kind: Job
metadata:
  name: elenchus
spec:
  completions: 8
  parallelism: 8
  completionMode: Indexed
  # A restarted pod resumes where it stopped. A finding (exit code 1) fails its index without a retry.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes: { containerName: elenchus, operator: In, values: [1, 2, 254] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: elenchus
          image: registry.example/elenchus:latest # your own image with the binary in its PATH
          command: [sh, -c]
          args:
            - >-
              exec elenchus campaign --sim --nemesis all --time-limit 60s --workloads register,set,bank
              --count 1000 --seed 1 --store /results --shard "$((JOB_COMPLETION_INDEX + 1))/8"
          resources:
            requests: { cpu: "2", memory: 2Gi }
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: elenchus-results } # ReadWriteMany
