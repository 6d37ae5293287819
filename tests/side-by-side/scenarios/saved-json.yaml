about: JSON as editors save it
steps:
- POST configmaps: !!binary DQp7DQoJIm1ldGFkYXRhIjogew0KCQkibmFtZSI6ICJhIg0KCX0NCn0NCg==
  type: application/json
- POST configmaps: !!binary ewoJIm1ldGFkYXRhIjoJeyJuYW1lIjoiYiJ9Cn0=
  type: application/yaml
- POST configmaps: !!binary //57ACIAbQBlAHQAYQBkAGEAdABhACIAOgAgAHsAIgBuAGEAbQBlACIAOgAgACIAYwAiAH0AfQA=
  type: application/json
  only: [status]
