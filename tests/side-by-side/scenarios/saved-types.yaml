about: Content types as other clients spell them
steps:
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGEKZGF0YToKICBrOiBHcsO8w59lIPCfmqIK
  type: Application/YAML
  only: [status]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGIKZGF0YToKICBrOiBHcsO8w59lIPCfmqIK
  type: application/yaml; charset=utf-8
  only: [status]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGMKZGF0YToKICBrOiBHcsO8w59lIPCfmqIK
  type: text/yaml
  only: [status]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGQKZGF0YToKICBrOiBHcsO8w59lIPCfmqIK
  type: application/x-yaml
  only: [status]
- DELETE configmaps/b: !!binary //5kAHIAeQBSAHUAbgA6ACAAWwBBAGwAbABdAA==
  type: application/yaml
- GET configmaps/b:
  only: [status]
