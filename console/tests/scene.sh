#!/usr/bin/env bash
# Fills `hansed up --stretched world --standby us=ap` with a provider, two tenants and their orders. It runs in that
# directory, with the administrator's KUBECONFIG, and leaves a kubeconfig for petra, alice and bob there.
set -euo pipefail
markup='<img src=x onerror=alert(1)><script>alert(2)</script>'
server=$(kubectl config view --minify -o jsonpath='{..server}' | cut -d/ -f1-3)
at() { kubectl --server "$server/clusters/root:$1" "${@:2}"; }
await() { until "$@" >/dev/null 2>await.log; do ((SECONDS < 300)) || { cat await.log && exit 1; }; sleep 0.2; done; }
bind() { await sh -c 'hanse api bind "$@" | grep "is bound"' - "root:services:$1" -w ":root:$2" "${@:3}"; }
version() {
    echo "{name: $1, served: true, storage: $2, subresources: {status: {}},
        schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}"
}
publish() {
    echo "!!map {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: databases.data.example.com},
        spec: {group: data.example.com, scope: Namespaced, names: {plural: databases, kind: Database}, versions: [$1]}}" >crd.yaml
    hanse api publish -w :root:services -f crd.yaml --export databases --claim secrets,configmaps --for group:system:authenticated
}
# WORKSPACE NAME [STATUS REASON MESSAGE]
order() {
    await at "$1" get databases
    at "$1" create -f - <<<"!!map {apiVersion: data.example.com/v1beta1, kind: Database, metadata: {name: $2}}"
    (($# == 2)) || at "$1" patch database "$2" --subresource status --type merge \
        -p "$(printf '{"status": {"conditions": [{"type": "Ready", "status": "%s", "reason": "%s", "message": "%s"}]}}' "${@:3}")"
}

await sh -c 'hanse kubeconfig update | grep -c ^world | grep 1'
for place in services=eu acme=world acme:shop=world acme:shop:staging=us acme:lab=ap acme:archive=eu globex=us globex:web=us; do
    hanse ws create ":root:${place%=*}" --region "${place#*=}"
done
for name in petra alice bob; do hanse user add $name >$name; done
hanse grant petra cluster-admin root:services
for path in acme acme:shop acme:shop:staging acme:lab acme:archive; do hanse grant alice admin "root:$path"; done
hanse grant bob view root:globex:web

publish "$(version v1beta1 true)"
bind databases acme:shop --accept all
bind databases acme:lab
bind databases acme:archive --accept all
bind databases globex:web --accept configmaps --reject secrets
order acme:shop orders True Running ''
order acme:shop reports False NoCapacity 'no server has 2 TiB free'
order acme:lab trial
order globex:web sessions False "$markup" "$markup"
publish "$(version v1beta1 false), $(version v1 true)"
# WORKSPACE OBJECT REASON MESSAGE
event() {
    at "$1" create -f - <<<"!!map {apiVersion: v1, kind: Event, metadata: {name: $2}, type: Warning, reason: '$3', message: '$4',
        involvedObject: {namespace: default, name: $2, uid: '$(at "$1" get database "$2" --ignore-not-found -o jsonpath='{.metadata.uid}')'}}"
}
event acme:shop reports Scheduling 'waiting for a larger server'
event acme:shop reports-disk Provisioning 'the pool is full'
event globex:web sessions "$markup" "$markup"

# A kind whose objects may have any name, and that nobody else may bind.
at services create -f - <<'END'
apiVersion: apis.kcp.io/v1alpha1
kind: APIResourceSchema
metadata: {name: one.signs.odd.example.com}
spec:
  group: odd.example.com
  scope: Cluster
  nameValidation: PathSegmentName
  names: {plural: signs, kind: Sign}
  versions: [{name: v1, served: true, storage: true, schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}]
---
apiVersion: apis.kcp.io/v1alpha2
kind: APIExport
metadata: {name: signs}
spec: {resources: [{group: odd.example.com, name: signs, schema: one.signs.odd.example.com}]}
END
bind signs globex:web
await at globex:web get signs
at globex:web create -f - <<'END'
apiVersion: odd.example.com/v1
kind: Sign
metadata: {name: "<img src=x onerror=alert(1)> $(touch pwned) 'a', \"b\" #?&="}
status: {phase: <b>odd</b>, message: {an: object}, conditions: [7, null, {type: [1]}]}
END

head -c 500000 /dev/urandom >dump && at acme:archive create secret generic dump --from-file dump
hanse ws budget :root:acme --bytes 1Mi
hanse ws budget :root:globex --workspaces 1
