package main

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"

	"golang.org/x/net/websocket"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Stands in for virt-api: an aggregated API server with start, stop and the console.
func (o operator) serveActions() {
	const base = "/apis/subresources.kubevirt.io/v1"
	routes := http.NewServeMux()
	routes.HandleFunc("GET "+base, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"kind": "APIResourceList", "groupVersion": "subresources.kubevirt.io/v1", "resources": [{"name": "virtualmachines/start"}]}`)
	})
	for action, strategy := range map[string]string{"start": "Always", "stop": "Halted"} {
		routes.HandleFunc("PUT "+base+"/namespaces/{namespace}/virtualmachines/{name}/"+action, func(w http.ResponseWriter, r *http.Request) {
			if err := o.patch(machines, r.PathValue("namespace"), r.PathValue("name"), `{"spec": {"runStrategy": "`+strategy+`"}}`); err != nil {
				http.Error(w, err.Error(), http.StatusConflict)
				return
			}
			w.WriteHeader(http.StatusAccepted)
		})
	}
	routes.Handle("GET "+base+"/namespaces/{namespace}/virtualmachineinstances/{name}/console", websocket.Server{Handler: func(connection *websocket.Conn) {
		line, request := "", connection.Request()
		_ = websocket.Message.Receive(connection, &line)
		fmt.Fprintf(connection, "%s/%s heard %s over %s", request.PathValue("namespace"), request.PathValue("name"), line, connection.Config().Protocol)
	}})
	port := httptest.NewTLSServer(routes).Listener.Addr().(*net.TCPAddr).Port
	o.create(schema.GroupVersionResource{Version: "v1", Resource: "services"}, "default", fields{
		"apiVersion": "v1", "kind": "Service", "metadata": fields{"name": "virt-api"},
		"spec": fields{"type": "ExternalName", "externalName": "localhost"},
	})
	o.create(schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}, "", fields{
		"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": fields{"name": "v1.subresources.kubevirt.io"},
		"spec": fields{
			"group": "subresources.kubevirt.io", "version": "v1", "groupPriorityMinimum": int64(1000), "versionPriority": int64(15),
			"insecureSkipTLSVerify": true, "service": fields{"namespace": "default", "name": "virt-api", "port": int64(port)},
		},
	})
}
