# The permissions that kubernetes.sh needs in its namespace. The pods themselves need none.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: elenchus-fleet
rules:
  - { apiGroups: [batch], resources: [jobs], verbs: [create, get, list, watch, delete] }
  - { apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [create, get, list, watch, delete] }
  - { apiGroups: [""], resources: [pods/exec], verbs: [create, get] }
  - { apiGroups: [""], resources: [pods/log], verbs: [get] }
  - { apiGroups: [""], resources: [events], verbs: [list] }
