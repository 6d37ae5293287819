# Where a cluster that is entered through Hanse answers otherwise than directly. The form is that of differences.yaml.

- reason: access to the workspace decides, so Hanse refuses anonymous users and impersonation before the cluster is asked
  paths: [status, body.message]
  steps: {access: [2, 3, 6, 7]}
- reason: Hanse says who the user is, and does not know the cluster's own tokens
  paths: [status, body]
  steps: {tokens: [4, 5, 6, 7, 10]}

# Between any two clusters
- reason: each signs its tokens with a key of its own
  paths: [body.data.token]
  steps: {signing: [16]}
- reason: each sends bookmarks at times of its own
  paths: ["body[BOOKMARK*"]
  steps: {watch: [4]}
