about: Keys twice in a built-in kind
steps:
- POST configmaps: '{"metadata": {"name": "a", "labels": {"a": "1"}}, "metadata": {"labels": {"b": "2"}}}'
- POST configmaps: '{"metadata": {"name": "b", "finalizers": ["a.b/c", "a.b/d"], "finalizers": ["a.b/e"]}, "data": {"a": "1"}, "data": null}'
- POST configmaps: '{"metadata": {"name": "c", "name": null}, "data": {"a": "1", "b": "1"}, "data": {"a": "2"}}'
- PUT configmaps/c?fieldValidation=Strict: '{"metadata": {"name": "c"}, "data": {}, "data": {}}'
