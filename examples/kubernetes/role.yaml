# All that Elenchus needs, in the namespace of the pods. Bind it to the user of the campaign's context.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: elenchus }
rules:
  - { apiGroups: [""], resources: [pods], verbs: [get, list, watch] }
  - { apiGroups: [""], resources: [pods/log], verbs: [get] }
  - { apiGroups: [""], resources: [pods/exec], verbs: [create, get] }
  - { apiGroups: [""], resources: [pods/ephemeralcontainers], verbs: [update] }
  # Only for `delete-pod` and `skip-back-off`.
  - { apiGroups: [""], resources: [pods], verbs: [delete] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  # Only for `upgrade`.
  - { apiGroups: [""], resources: [pods], verbs: [patch] }
