package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	ctrlclient "sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

// harbour is the reconciler of one endpoint of an export. It gives each boat a finalizer, and its own URL as status.
type harbour struct {
	url   string
	cache ctrlclient.Reader
	// The boats of the only consumer, through the endpoint.
	boats dynamic.ResourceInterface
	// The names of the boats that any harbour has finalized, or has found to be gone.
	released *sync.Map
}

func emptyBoat() *unstructured.Unstructured {
	boat := &unstructured.Unstructured{}
	boat.SetGroupVersionKind(boats.GroupVersion().WithKind("Boat"))
	return boat
}

func mooredAt(boat *unstructured.Unstructured) string {
	url, _, _ := unstructured.NestedString(boat.Object, "status", "harbour")
	return url
}

// Reconcile does it for one boat.
func (h *harbour) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	err := h.reconcile(ctx, request)
	if apierrors.IsNotFound(err) {
		h.released.Store(request.Name, true)
		err = nil
	}
	return ctrl.Result{}, err
}

func (h *harbour) reconcile(ctx context.Context, request ctrl.Request) error {
	boat := emptyBoat()
	err := h.cache.Get(ctx, request.NamespacedName, boat)
	if apierrors.IsNotFound(err) {
		// The boat has left this region. The server tells whether it is gone.
		_, err = h.boats.Get(ctx, request.Name, metav1.GetOptions{})
		return err
	}
	if err != nil {
		return err
	}
	if boat.GetDeletionTimestamp() != nil {
		h.released.Store(request.Name, true)
		if controllerutil.RemoveFinalizer(boat, finalizer) {
			_, err = h.boats.Update(ctx, boat, metav1.UpdateOptions{})
		}
	} else if controllerutil.AddFinalizer(boat, finalizer) {
		_, err = h.boats.Update(ctx, boat, metav1.UpdateOptions{})
	} else if mooredAt(boat) == "" {
		boat.Object["status"] = map[string]any{"harbour": h.url}
		_, err = h.boats.UpdateStatus(ctx, boat, metav1.UpdateOptions{})
	}
	return err
}

// openHarbour starts a manager for all consumers at one endpoint. Its end is sent to `over`.
func openHarbour(ctx context.Context, config *rest.Config, url, consumer string, released *sync.Map, over chan<- error) {
	all := at(config, url+"/clusters/*")
	eventually(ctx, 30*time.Second, "boats at "+url, func() string {
		if _, err := dynamic.NewForConfigOrDie(all).Resource(boats).List(ctx, metav1.ListOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	made, err := ctrl.NewManager(all, ctrl.Options{Metrics: server.Options{BindAddress: "0"}})
	must(err, "a manager")
	own := dynamic.NewForConfigOrDie(at(config, url+"/clusters/"+consumer)).Resource(boats)
	// See `stand` for the priority queue.
	options := controller.Options{MaxConcurrentReconciles: 4, UsePriorityQueue: pointer(false), SkipNameValidation: pointer(true)}
	must(ctrl.NewControllerManagedBy(made).For(emptyBoat()).WithOptions(options).
		Complete(&harbour{url, made.GetCache(), own, released}), "a controller")
	go func() { over <- made.Start(ctx) }()
}

// endpointsOf returns the URLs of the export `sea`.
func endpointsOf(ctx context.Context, config *rest.Config) (urls []string) {
	slice, err := dynamic.NewForConfigOrDie(config).Resource(apis("apiexportendpointslices")).Get(ctx, "sea", metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	must(err, "the endpoints")
	endpoints, _, _ := unstructured.NestedSlice(slice.Object, "status", "endpoints")
	for _, endpoint := range endpoints {
		urls = append(urls, endpoint.(map[string]any)["url"].(string))
	}
	return urls
}

// relocate moves a workspace to the other one of two regions, and calls `work` again and again until it is there.
func relocate(ctx context.Context, config *rest.Config, work func()) {
	client := discovery.NewDiscoveryClientForConfigOrDie(config).RESTClient()
	var state struct{ Region, Phase, Message string }
	ask := func(request *rest.Request) {
		body, err := request.AbsPath("/move").DoRaw(ctx)
		must(err, "the move of %s: %s", config.Host, body)
		must(json.Unmarshal(body, &state), "%s", body)
	}
	ask(client.Get())
	to := map[string]string{"eu": "us", "us": "eu"}[state.Region]
	var ordered sync.WaitGroup
	var refusal error
	ordered.Go(func() {
		order := client.Post().AbsPath("/move").SetHeader("Content-Type", "application/json")
		refusal = order.Body(fmt.Appendf(nil, `{"region":%q}`, to)).Do(ctx).Error()
	})
	work()
	ordered.Wait()
	must(refusal, "move %s to %s", config.Host, to)
	for end := time.Now().Add(time.Minute); state.Region != to || state.Phase != "Settled"; ask(client.Get()) {
		check(state.Phase != "Withdrawn" && time.Now().Before(end), "%s does not move to %s: %v", config.Host, to, state)
		work()
	}
}

// moves runs a provider's controller at the endpoints of two regions, while first its consumer and then its own workspace move.
func moves(ctx context.Context, stage *stage) string {
	host, path, _ := strings.Cut(stage.config.Host, "/clusters/")
	create(ctx, stage.config, apis("apiresourceschemas"), "APIResourceSchema", "a.boats.sea.example.com", boatSchema)
	create(ctx, stage.config, apis("apiexports"), "APIExport", "sea", `{"latestResourceSchemas":["a.boats.sea.example.com"]}`)
	var urls []string
	eventually(ctx, 30*time.Second, "an endpoint in each region", func() string {
		if urls = endpointsOf(ctx, stage.config); len(urls) != 2 {
			return fmt.Sprint(urls)
		}
		return ""
	})
	consumer := at(stage.config, host+"/clusters/"+workspace(ctx, at(stage.config, host+"/clusters/root"), "consumer"))
	binding := create(ctx, consumer, apis("apibindings"), "APIBinding", "sea", fmt.Sprintf(`{"reference":{"export":{"path":%q,"name":"sea"}}}`, path))
	released, over := &sync.Map{}, make(chan error, len(urls))
	for _, url := range urls {
		openHarbour(ctx, stage.config, url, binding.GetAnnotations()["kcp.io/cluster"], released, over)
	}

	own, uids, last := dynamic.NewForConfigOrDie(consumer).Resource(boats), map[string]types.UID{}, ""
	launch := func() {
		last = fmt.Sprint("boat-", len(uids))
		uids[last] = create(ctx, consumer, boats, "Boat", last, "{}").GetUID()
		pause(ctx, 5*time.Millisecond)
	}
	// settle launches more boats, and waits until all are moored. It returns the endpoint that has moored the last one.
	settle := func(when string) (url string) {
		for range 10 {
			launch()
		}
		eventually(ctx, time.Minute, when, func() string {
			check(len(over) == 0, "%s: a manager has ended", when)
			released.Range(func(name, _ any) bool { panic(failure{fmt.Sprintf("%s: %v was released", when, name)}) })
			list, err := own.List(ctx, metav1.ListOptions{})
			must(err, "%s: list", when)
			check(len(list.Items) == len(uids), "%s: %d of %d boats", when, len(list.Items), len(uids))
			for _, boat := range list.Items {
				check(boat.GetUID() == uids[boat.GetName()] && boat.GetDeletionTimestamp() == nil, "%s: %v", when, boat)
				if mooredAt(&boat) == "" || !controllerutil.ContainsFinalizer(&boat, finalizer) {
					return boat.GetName() + " is not moored"
				}
				if boat.GetName() == last {
					url = mooredAt(&boat)
				}
			}
			return ""
		})
		return url
	}
	first := settle("before the moves")
	relocate(ctx, consumer, launch)
	second := settle("after the consumer's move")
	check(first != second, "the consumer is still served at %s", first)
	relocate(ctx, stage.config, launch)
	check(settle("after the provider's move") == second, "the consumer has left %s with its provider", second)
	check(slices.Equal(endpointsOf(ctx, stage.config), urls), "the endpoints are not %v any more", urls)

	// Only a controller that knows a boat lets it go.
	for name := range uids {
		must(own.Delete(ctx, name, metav1.DeleteOptions{}), "delete %s", name)
	}
	eventually(ctx, time.Minute, "deleted boats are finalized", func() string {
		list, err := own.List(ctx, metav1.ListOptions{})
		must(err, "list at the end")
		if len(list.Items) > 0 {
			return list.Items[0].GetName() + " is there"
		}
		return ""
	})
	for name := range uids {
		_, isReleased := released.Load(name)
		check(isReleased, "%s is gone without its controller", name)
	}
	return fmt.Sprintf("%d boats through two moves, none missed, none finalized", len(uids))
}
