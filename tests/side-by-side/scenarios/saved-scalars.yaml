about: Texts that look like something else
steps:
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGEKZGF0YToKICBrOiAyMDI2LTAxLTAyCg==
  type: application/yaml
  only: [status, body.data]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGIKZGF0YToKICBrOiAxMjozMAo=
  type: application/yaml
  only: [status, body.data]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGMKZGF0YToKICBrOiBubwo=
  type: application/yaml
  only: [status, body.data]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGQKZGF0YToKICBrOiDigJxxdW90ZWTigJ0K
  type: application/yaml
  only: [status, body.data]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGUKZGF0YToKICBrOiBhwqBiCg==
  type: application/yaml
  only: [status, body.data]
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGYKZGF0YToKICBrOiA+LQogICAgb25lCiAgICB0d28K
  type: application/yaml
  only: [status, body.data]
- POST configmaps: !!binary bWV0YWRhdGE6IHtuYW1lOiBnLCBmaW5hbGl6ZXJzOiBbPi0KICBhLmIvY119
  type: application/yaml
  only: [status]
