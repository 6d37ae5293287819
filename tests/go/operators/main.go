// Stand-ins for KubeVirt and for vcluster's Cluster API provider, whose own code needs containers. They do to the API
// what those do, and start nothing.
//
//	operators serve KUBECONFIG ORDERED    ORDERED is the kubeconfig that each VCluster yields
//	operators console KUBECONFIG SERVER NAMESPACE NAME    sends a line to an instance's console, and prints the answer
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/net/websocket"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

type fields = map[string]any

var (
	background = context.Background()
	machines   = schema.GroupVersionResource{Group: "kubevirt.io", Version: "v1", Resource: "virtualmachines"}
	instances  = schema.GroupVersionResource{Group: "kubevirt.io", Version: "v1", Resource: "virtualmachineinstances"}
	vclusters  = schema.GroupVersionResource{Group: "infrastructure.cluster.x-k8s.io", Version: "v1alpha1", Resource: "vclusters"}
	secrets    = schema.GroupVersionResource{Version: "v1", Resource: "secrets"}
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if os.Args[1] == "console" {
		console(must(clientcmd.BuildConfigFromFlags(os.Args[3], os.Args[2])), os.Args[4], os.Args[5])
		return
	}
	config := must(clientcmd.BuildConfigFromFlags("", os.Args[2]))
	config.QPS = -1
	cluster := operator{dynamic.NewForConfigOrDie(config)}
	cluster.serveActions()
	for range time.Tick(200 * time.Millisecond) {
		cluster.each(machines, cluster.runMachine)
		cluster.each(vclusters, func(vcluster *unstructured.Unstructured) { cluster.runCluster(vcluster, os.Args[3]) })
	}
}

type operator struct{ dynamic.Interface }

func (o operator) each(resource schema.GroupVersionResource, reconcile func(*unstructured.Unstructured)) {
	if list, err := o.Resource(resource).List(background, metav1.ListOptions{}); err == nil {
		for index := range list.Items {
			reconcile(&list.Items[index])
		}
	}
}

func (o operator) patch(resource schema.GroupVersionResource, namespace, name, patch string, subresource ...string) error {
	options := metav1.PatchOptions{FieldManager: "stand-in"}
	_, err := o.Resource(resource).Namespace(namespace).Patch(background, name, types.MergePatchType, []byte(patch), options, subresource...)
	return err
}

func (o operator) create(resource schema.GroupVersionResource, namespace string, object fields) {
	_, _ = o.Resource(resource).Namespace(namespace).Create(background, &unstructured.Unstructured{Object: object}, metav1.CreateOptions{})
}

func (o operator) runMachine(machine *unstructured.Unstructured) {
	namespace, name := machine.GetNamespace(), machine.GetName()
	strategy, _, _ := unstructured.NestedString(machine.Object, "spec", "runStrategy")
	state := "Stopped"
	if strategy == "Always" {
		state = "Running"
		spec, _, _ := unstructured.NestedMap(machine.Object, "spec", "template", "spec")
		owner := fields{"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "name": name, "uid": string(machine.GetUID())}
		o.create(instances, namespace, fields{
			"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "metadata": fields{"name": name, "ownerReferences": []any{owner}},
			"spec": spec, "status": fields{"phase": "Running", "nodeName": "stand-in"},
		})
	} else {
		_ = o.Resource(instances).Namespace(namespace).Delete(background, name, metav1.DeleteOptions{})
	}
	status := fmt.Sprintf(`{"status": {"printableStatus": %q, "observedGeneration": %d}}`, state, machine.GetGeneration())
	_ = o.patch(machines, namespace, name, status, "status")
}

// As the real one, it gives the Secret no owner.
func (o operator) runCluster(vcluster *unstructured.Unstructured, ordered string) {
	namespace, name := vcluster.GetNamespace(), vcluster.GetName()
	o.create(secrets, namespace, fields{
		"apiVersion": "v1", "kind": "Secret", "type": "cluster.x-k8s.io/secret",
		"metadata":   fields{"name": name + "-kubeconfig", "labels": fields{"cluster.x-k8s.io/cluster-name": name}},
		"stringData": fields{"value": string(must(os.ReadFile(ordered)))},
	})
	_ = o.patch(vclusters, namespace, name, `{"status": {"ready": true, "phase": "Deployed"}}`, "status")
}

func console(config *rest.Config, namespace, name string) {
	path := "/apis/subresources.kubevirt.io/v1/namespaces/" + namespace + "/virtualmachineinstances/" + name + "/console"
	socket := must(websocket.NewConfig(strings.Replace(config.Host, "https", "wss", 1)+path, config.Host))
	socket.Protocol, socket.TlsConfig = []string{"plain.kubevirt.io"}, must(rest.TLSConfigFor(config))
	socket.Header = http.Header{"Authorization": {"Bearer " + config.BearerToken}}
	connection, answer := must(websocket.DialConfig(socket)), ""
	must(connection.Write([]byte("hello")))
	if err := websocket.Message.Receive(connection, &answer); err != nil {
		log.Fatal(err)
	}
	fmt.Println(answer)
}
