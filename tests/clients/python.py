"""Kubernetes' Python client: typed objects, pages, apply, and a watch that is quiet for longer than an idle connection lives."""

import threading

from kubernetes import client, config, dynamic, watch

config.load_kube_config()
core = client.CoreV1Api()


def create(name):
    return core.create_namespaced_config_map("default", {"metadata": {"name": name, "labels": {"by": "python"}}})


def listed(**options):
    return core.list_namespaced_config_map("default", label_selector="by=python", **options)


stale, _ = create("a"), create("b")
assert core.patch_namespaced_config_map("a", "default", {"data": {"k": "Grüße"}}).data == {"k": "Grüße"}
try:
    core.replace_namespaced_config_map("a", "default", stale)
    raise AssertionError("a stale update was taken")
except client.ApiException as error:
    assert error.status == 409
assert [item.metadata.name for item in listed(_continue=listed(limit=1).metadata._continue).items] == ["b"]
print("ok typed", flush=True)

maps = dynamic.DynamicClient(client.ApiClient(), cache_file="discovery.json").resources.get(api_version="v1", kind="ConfigMap")
wanted = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"more": "x"}}
assert dict(maps.server_side_apply(body=wanted, namespace="default", field_manager="python").data) == {"k": "Grüße", "more": "x"}
print("ok dynamic", flush=True)

# With a time-out the client does not connect again: all events come on one connection.
threading.Timer(100, create, ["late"]).start()
events = watch.Watch().stream(core.list_namespaced_config_map, "default", resource_version=listed().metadata.resource_version, timeout_seconds=200)
assert next(events)["object"].metadata.name == "late"
print("ok quiet", flush=True)
