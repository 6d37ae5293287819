package main

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"
)

var boats = schema.GroupVersionResource{Group: "sea.example.com", Version: "v1", Resource: "boats"}

const boatSchema = `{"group":"sea.example.com","scope":"Cluster","names":{"plural":"boats","kind":"Boat"},"versions":[{"name":"v1","served":true,
	"storage":true,"subresources":{"status":{}},"schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}]}`

func apis(resource string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: "apis.kcp.io", Version: "v1alpha1", Resource: resource}
}

func at(config *rest.Config, url string) *rest.Config {
	config = rest.CopyConfig(config)
	config.Host = url
	return config
}

// create stores an object of a kind, with the fields of a JSON text.
func create(ctx context.Context, config *rest.Config, resource schema.GroupVersionResource, kind, name, fields string) *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	text := fmt.Sprintf(`{"apiVersion":%q,"kind":%q,"metadata":{"name":%q},"spec":%s}`, resource.GroupVersion(), kind, name, fields)
	must(object.UnmarshalJSON([]byte(text)), "%s", text)
	made, err := dynamic.NewForConfigOrDie(config).Resource(resource).Create(ctx, object, metav1.CreateOptions{})
	must(err, "create %s %s", kind, name)
	return made
}

// fleet is a controller for all consumers of an export, in the way of kcp's multicluster provider.
type fleet struct {
	config *rest.Config
	url    string
	lock   sync.Mutex
	// How often each of `<type> <kind> <cluster>` has come.
	seen map[string]int
}

// follow lists once, and then only resumes its watch: a second list would hide a missed event.
func (f *fleet) follow(ctx context.Context, resource schema.GroupVersionResource) {
	all := dynamic.NewForConfigOrDie(at(f.config, f.url+"/clusters/*")).Resource(resource)
	list, err := all.List(ctx, metav1.ListOptions{})
	must(err, "list %s", resource.Resource)
	check(len(list.Items) == 0, "%d %s before the first consumer", len(list.Items), resource.Resource)
	watcher, err := watchtools.NewRetryWatcherWithContext(ctx, list.GetResourceVersion(), &cache.ListWatch{WatchFuncWithContext: all.Watch})
	must(err, "watch %s", resource.Resource)
	go func() {
		for event := range watcher.ResultChan() {
			f.handle(ctx, event)
		}
	}()
}

func (f *fleet) handle(ctx context.Context, event watch.Event) {
	what := fmt.Sprint(event.Type, event.Object)
	if object, ok := event.Object.(*unstructured.Unstructured); ok {
		cluster := object.GetAnnotations()["kcp.io/cluster"]
		what = fmt.Sprint(event.Type, " ", object.GetKind(), " ", cluster)
		switch {
		case object.GetKind() == "APIBinding" && event.Type == watch.Modified:
			return
		case object.GetKind() == "APIBinding" && !strings.Contains(fmt.Sprint(object.Object["status"]), "status:True type:Ready"):
			what += " not ready"
		case object.GetKind() == "Boat" && event.Type == watch.Added:
			own := dynamic.NewForConfigOrDie(at(f.config, f.url+"/clusters/"+cluster)).Resource(boats)
			for ctx.Err() == nil {
				patch := []byte(`{"status":{"moored":true}}`)
				if _, err := own.Patch(ctx, object.GetName(), types.MergePatchType, patch, metav1.PatchOptions{}, "status"); err == nil {
					break
				}
				time.Sleep(50 * time.Millisecond)
			}
		}
	}
	f.lock.Lock()
	defer f.lock.Unlock()
	f.seen[what]++
}

// provider serves consumers that come and go, beside those of a rival with the same resource, through a restart.
func provider(ctx context.Context, stage *stage) string {
	server, path, _ := strings.Cut(stage.config.Host, "/clusters/")
	create(ctx, stage.config, apis("apiresourceschemas"), "APIResourceSchema", "a.boats.sea.example.com", boatSchema)
	for _, name := range []string{"sea", "rival"} {
		create(ctx, stage.config, apis("apiexports"), "APIExport", name, `{"latestResourceSchemas":["a.boats.sea.example.com"]}`)
	}
	f := &fleet{config: stage.config, seen: map[string]int{}}
	eventually(ctx, 30*time.Second, "an endpoint", func() string {
		slices, err := dynamic.NewForConfigOrDie(stage.config).Resource(apis("apiexportendpointslices")).List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=sea"})
		check(err == nil && len(slices.Items) == 1, "one slice: %v %v", slices, err)
		endpoints, _, _ := unstructured.NestedSlice(slices.Items[0].Object, "status", "endpoints")
		if len(endpoints) != 1 {
			return fmt.Sprint(endpoints)
		}
		f.url = endpoints[0].(map[string]any)["url"].(string)
		return ""
	})
	_, served, err := discovery.NewDiscoveryClientForConfigOrDie(at(f.config, f.url+"/clusters/*")).ServerGroupsAndResources()
	check(err == nil && strings.Contains(fmt.Sprint(served), "boats/status"), "discovery: %v %v", served, err)
	f.follow(ctx, apis("apibindings"))
	f.follow(ctx, boats)

	wanted, events := map[string]int{}, 0
	expect := func(cluster string, counts map[string]int) {
		for what, count := range counts {
			wanted[what+" "+cluster], events = count, events+count
		}
		eventually(ctx, 60*time.Second, "the events", func() string {
			f.lock.Lock()
			defer f.lock.Unlock()
			if !reflect.DeepEqual(f.seen, wanted) {
				return fmt.Sprintf("%v, wanted %v", f.seen, wanted)
			}
			return ""
		})
	}
	root := at(f.config, server+"/clusters/root")
	for round := range 9 {
		export, own := []string{"rival", "sea", "sea"}[round%3], workspace(ctx, root, "consumer")
		config := at(root, server+"/clusters/"+own)
		binding := create(ctx, config, apis("apibindings"), "APIBinding", export, fmt.Sprintf(`{"reference":{"export":{"path":%q,"name":%q}}}`, path, export))
		for number := range 10 {
			create(ctx, config, boats, "Boat", fmt.Sprint("boat-", number), "{}")
			if round == 4 && number == 4 {
				stage.restart(ctx)
			}
		}
		if export == "rival" {
			continue
		}
		cluster := binding.GetAnnotations()["kcp.io/cluster"]
		expect(cluster, map[string]int{"ADDED APIBinding": 1, "ADDED Boat": 10, "MODIFIED Boat": 10})
		if round%2 == 0 {
			err = dynamic.NewForConfigOrDie(config).Resource(apis("apibindings")).Delete(ctx, export, metav1.DeleteOptions{})
		} else {
			err = dynamic.NewForConfigOrDie(root).Resource(workspaces).Delete(ctx, strings.TrimPrefix(own, "root:"), metav1.DeleteOptions{})
		}
		must(err, "a consumer leaves")
		expect(cluster, map[string]int{"DELETED APIBinding": 1, "DELETED Boat": 10})
	}
	return fmt.Sprintf("%d events of 6 consumers, none missed, none of the 3 foreign ones", events)
}
