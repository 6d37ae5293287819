# An agent inside its cluster. It needs the namespace `hanse` and the Secret `invitation`: docs/use/mounts.md.
apiVersion: v1
kind: ServiceAccount
metadata: {name: agent, namespace: hanse}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "hanse:agent"}
rules:
- {verbs: [impersonate], apiGroups: [""], resources: [users]}
- {verbs: [impersonate], apiGroups: [""], resources: [groups], resourceNames: ["hanse:view", "hanse:edit", "hanse:admin", "hanse:cluster-admin"]}
- {verbs: [get, create], apiGroups: [rbac.authorization.k8s.io], resources: [clusterrolebindings]}
- {verbs: [bind], apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [view, edit, admin]}
- {verbs: [get, create, patch], apiGroups: [""], resources: [secrets], resourceNames: [hanse-agent]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "hanse:agent"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "hanse:agent"}
subjects: [{kind: ServiceAccount, name: agent, namespace: hanse}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: agent, namespace: hanse}
spec:
  selector: {matchLabels: {app: hanse-agent}}
  template:
    metadata: {labels: {app: hanse-agent}}
    spec:
      serviceAccountName: agent
      containers:
      - name: agent
        image: example.com/hanse # your build
        command: [hanse, agent, "--identity=secret:hanse-agent"]
        env: [{name: HANSE_AGENT_TOKEN, valueFrom: {secretKeyRef: {name: invitation, key: token, optional: true}}}]
        securityContext: {runAsNonRoot: true, readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
