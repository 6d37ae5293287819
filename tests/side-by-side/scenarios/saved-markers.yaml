about: Markers and comments around a document
steps:
- POST configmaps: !!binary 77u/IyBtYWRlIGJ5IGhhbmQKLS0tCmFwaVZlcnNpb246IHYxCmtpbmQ6IENvbmZpZ01hcAptZXRhZGF0YToKICBuYW1lOiBhCmRhdGE6CiAgazogR3LDvMOfZSDwn5qiCi4uLgo=
  type: application/yaml
- POST configmaps: !!binary JVlBTUwgMS4xCi0tLQphcGlWZXJzaW9uOiB2MQpraW5kOiBDb25maWdNYXAKbWV0YWRhdGE6CiAgbmFtZTogYgpkYXRhOgogIGs6IEdyw7zDn2Ug8J+aogo=
  type: application/yaml
- POST configmaps: !!binary YXBpVmVyc2lvbjogdjEKa2luZDogQ29uZmlnTWFwCm1ldGFkYXRhOgogIG5hbWU6IGMKZGF0YToKICBrOiBHcsO8w59lIPCfmqIKLS0tCg==
  type: application/yaml
- POST configmaps: !!binary CgphcGlWZXJzaW9uOiB2MQpraW5kOiBDb25maWdNYXAKbWV0YWRhdGE6CiAgbmFtZTogZApkYXRhOgogIGs6IHgJIyB3aHkKICAgCg==
  type: application/yaml
