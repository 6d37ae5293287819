"""Two equal real clusters: one is asked directly, the other as a workspace, through a region that does not hold its agent."""

import os, pathlib, subprocess

import yaml

from servers import Server, start_kubernetes

USER = ("hanse:kcp-admin", "hanse:view,hanse:edit,hanse:admin,hanse:cluster-admin")  # as the agent impersonates the administrator


def start_cluster(servers, programs, port, name):
    """A cluster that lets the administrator of Hanse do everything, and is asked under that name."""
    server = start_kubernetes(servers, programs, port, name, USER)
    binding = """{"metadata": {"name": "hanse:cluster-admin"}, "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
                  "subjects": [{"kind": "Group", "name": "hanse:cluster-admin"}]}"""
    server.ask("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", binding, {"Content-Type": "application/json"})
    server.headers["Authorization"] += "-other"
    return server


def start_entered(servers, hansed, programs, port):
    """Takes 40 ports. `hanse` is the program beside `hansed`."""
    behind = start_cluster(servers, programs, port + 30, "behind")
    kubeconfig = servers.folder / "hanse" / "kubeconfig"
    servers.start("hansed", hansed, "up", data_dir=kubeconfig.parent, port_base=port)
    servers.wait("hansed", lambda: "\nready" in (servers.folder / "hansed.log").read_text())
    os.environ["KUBECONFIG"] = str(kubeconfig)
    subprocess.run(["kubectl", "config", "use-context", "ap"], check=True, capture_output=True)
    servers.start("agent", hansed.with_name("hanse"), "agent", kubeconfig=servers.folder / "behind.kubeconfig", under="root")
    server = Server("entered", kubeconfig, servers)
    server.url, server.address = server.url._replace(path="/clusters/root:kube"), behind.address
    servers.wait("agent", lambda: server.ask("GET", "/apis/apps/v1")["status"] == 200)
    return server


def differences(scenarios):
    """Those of entered.yaml. What excuses Hanse's own answers excuses nothing here."""
    for scenario in scenarios.values():
        for holder in [scenario, *scenario["steps"]]:
            holder.pop("known", None)
    return yaml.safe_load(pathlib.Path(__file__).with_name("entered.yaml").read_text())
