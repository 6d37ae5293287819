about: Label and field selectors, and their errors
known:
  body.items[*].metadata.managedFields: shown by the scenario `managers`
setup:
- POST secrets: {metadata: {name: a, labels: {app: x}}, type: ex.com/a}
- POST secrets: {metadata: {name: b, labels: {app: "y", tier: web}}, type: ex.com/b}
- POST secrets: {metadata: {name: c}}
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - name: v1
        served: true
        storage: true
        selectableFields: [{jsonPath: .spec.colour}, {jsonPath: .spec.size}]
        schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {colour: {type: string}, size: {type: integer}}}}}}
steps:
- GET secrets?labelSelector=app in (x,y):
- GET secrets?labelSelector=app notin (x):
- GET secrets?labelSelector=!app:
- GET secrets?labelSelector=app!=x,tier:
- GET secrets?labelSelector=app==x:
- GET secrets?labelSelector=app=:
- GET secrets?labelSelector=app in ():
- GET secrets?labelSelector=app in (x:
- GET secrets?labelSelector=a b:
- GET secrets?labelSelector=-x=1:
- GET secrets?labelSelector=app>5:
- GET secrets?labelSelector=app>x:
- GET secrets?labelSelector=,:
- GET secrets?fieldSelector=type=ex.com/a:
- GET secrets?fieldSelector=type!=ex.com/a,metadata.name!=c:
- GET secrets?fieldSelector=metadata.name=a:
- GET secrets?fieldSelector=metadata.uid=a:
- GET secrets?fieldSelector=data.x=a:
- GET secrets?fieldSelector=metadata.name:
- GET secrets?fieldSelector=metadata.name in (a):
- GET configmaps?fieldSelector=type=a:
- GET /api/v1/namespaces?fieldSelector=status.phase=Active,metadata.name=$ns:
- GET /api/v1/namespaces?fieldSelector=metadata.namespace=x:
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: a}, spec: {colour: red, size: 5}}
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: b}, spec: {colour: blue}}
- GET $ns.example.com/v1/boats?fieldSelector=spec.colour=red:
- GET $ns.example.com/v1/boats?fieldSelector=spec.size=5:
- GET $ns.example.com/v1/boats?fieldSelector=spec.size!=5:
- GET $ns.example.com/v1/boats?fieldSelector=spec.none=5:
