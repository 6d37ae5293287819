about: YAML in Windows-1252, and with control characters
steps:
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGEKZGF0YToKICBrOiBHcvzfZQo=
  type: application/yaml
  only: [status]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGIKZGF0YToKICBrOiBhG2IK
  type: application/yaml
  only: [status]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGMKZGF0YToKICBrOiBHcsO8w59lIPCfmqIKGg==
  type: application/yaml
  only: [status]
