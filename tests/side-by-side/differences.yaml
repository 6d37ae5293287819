# The differences that stay: why, in which part of the answer, and in which steps of which scenarios.

# By design
- reason: kcp ends a refusal with "access denied"
  paths: [body.message]
  steps: {access: [2, 6], tokens: [5]}
- reason: the code is the same, and the message says what is wrong where upstream names its Go types, functions or etcd keys
  paths: [body.message]
  steps: {access: [7], bodies: [32, 38], create: [8, 9], delete: [11, 12], list: [12, 14, 22], patch-merge: [19, 25, 26], update: [7, 16],
          watch: [25]}
- reason: the code is the same, and the cause has other words
  paths: [body.message, "body.details.causes[0]"]
  steps: {patch-merge: [12, 13], patch-strategic: [19, 21], signing: [3], window: [5]}
- reason: upstream reports one cause twice
  paths: ["body.details.causes[1]"]
  steps: {answers-uid: [1], apply: [23], delete: [18], patch-json: [18], patch-merge: [6], patch-strategic: [18]}
- reason: the refusal names the kind and group that were asked for
  paths: [body.message, body.details.kind, body.details.group]
  steps: {crd-defaults: [19], events: [8, 13], rbac: [19, 21]}
- reason: a 404 is always a Status
  paths: [body, headers]
  steps: {across: [2, 3, 6], discovery: [24]}
- reason: a watch from a revision that does not come ends with an error, so that its client lists again
  paths: [body]
  steps: {clients-future: [1]}
- reason: a deletion is a write with a revision of its own
  paths: [body.metadata.resourceVersion]
  steps: {delete: [23]}
- reason: a token's Secret is filled as it is created, and the garbage collector removes it with its account
  paths: [body.metadata.resourceVersion, body.metadata.ownerReferences]
  steps: {signing: [16]}
- reason: Hanse has no Deployments to check an expression against
  paths: [body.status.typeChecking]
  steps: {policy: [19]}
- reason: the hash is opaque, and names the version in which Hanse stores the kind
  paths: [body.resources*storageVersionHash]
  steps: {discovery: [7, 8, 9]}
- reason: a region has many addresses, and clients use that of their kubeconfig
  paths: [body.serverAddressByClientCIDRs]
  steps: {discovery: [2]}
- reason: JSON is labelled as JSON
  paths: [headers.content-type]
  steps: {discovery: [42]}
- reason: both refuse the result of a patch that has no kind, and upstream also warns that its metadata is unknown
  paths: [headers.warning]
  steps: {patch-json: [26]}
- reason: a quota is a precondition of each write, so only the controller of quotas writes `status.used`
  paths: [body.metadata.managedFields]
  steps: {managers: [10]}
- reason: the commit that creates a CRD also establishes it, so no second writer owns its status
  paths: [body.metadata.managedFields]
  steps: {managers: [17]}

# By chance
- reason: upstream sends its last bookmark when a timer of its cache fires, and not always; Hanse sends it last
  paths: ["body[BOOKMARK]"]
  steps: {clients-bookmark: [1, 2], watch: [4]}
- reason: which unknown fields upstream names first follows the order of a Go map
  paths: [body.message]
  steps: {apply-lists: [11, 12]}
- reason: the request races with the controller of namespaces
  paths: [body.metadata.resourceVersion, body.status.conditions]
  steps: {namespaces: [17]}
