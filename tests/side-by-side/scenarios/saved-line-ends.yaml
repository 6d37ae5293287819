about: Block texts with other line ends
steps:
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjENCmtpbmQ6IENvbmZpZ01hcA0KbWV0YWRhdGE6DQogIG5hbWU6IGENCmRhdGE6DQogIGs6IHwNCiAgICBvbmUNCiAgICB0d28NCg==
  type: application/yaml
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjENa2luZDogQ29uZmlnTWFwDW1ldGFkYXRhOg0gIG5hbWU6IGINZGF0YToNICBrOiB8DSAgICBvbmUNICAgIHR3bw0=
  type: application/yaml
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGMKZGF0YToKICBrOiB8CiAgICBvbmU=
  type: application/yaml
