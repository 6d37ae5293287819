package main

import (
	"context"
	"fmt"
	"net"
	"net/http"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/log"

	acme "github.com/cert-manager/cert-manager/internal/apis/acme/install"
	certmanager "github.com/cert-manager/cert-manager/internal/apis/certmanager/install"
	meta "github.com/cert-manager/cert-manager/internal/apis/meta/install"
	"github.com/cert-manager/cert-manager/internal/webhook/admission/certificaterequest/approval"
	"github.com/cert-manager/cert-manager/internal/webhook/admission/certificaterequest/identity"
	"github.com/cert-manager/cert-manager/internal/webhook/admission/resourcevalidation"
	"github.com/cert-manager/cert-manager/pkg/webhook/admission"
)

// serveWebhook serves cert-manager's admission plugins on a free port of 127.0.0.1.
// cert-manager's own server listens on every address, and its authorizer imports CEL, gRPC and OpenTelemetry, which are slow to build.
func serveWebhook(client kubernetes.Interface, certificate, key string) error {
	log.SetLogger(klog.Background())
	scheme := runtime.NewScheme()
	for _, install := range []func(*runtime.Scheme){acme.Install, certmanager.Install, meta.Install} {
		install(scheme)
	}
	plugins := admission.PluginChain{identity.NewPlugin(), approval.NewPlugin(reviewer{client}, client.Discovery()), resourcevalidation.NewPlugin()}
	routes := http.NewServeMux()
	routes.Handle("/mutate", admission.NewCustomMutationWebhook(plugins))
	routes.Handle("/validate", admission.NewCustomValidationWebhook(scheme, plugins))

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Printf("https://%s\n", listener.Addr())
	return http.ServeTLS(listener, routes, certificate, key)
}

// reviewer decides with a SubjectAccessReview whether a user may approve a CertificateRequest.
type reviewer struct{ client kubernetes.Interface }

func (r reviewer) Authorize(ctx context.Context, request authorizer.Attributes) (authorizer.Decision, string, error) {
	user := request.GetUser()
	spec := authorizationv1.SubjectAccessReviewSpec{
		User:   user.GetName(),
		UID:    user.GetUID(),
		Groups: user.GetGroups(),
		Extra:  map[string]authorizationv1.ExtraValue{},
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Verb:      request.GetVerb(),
			Group:     request.GetAPIGroup(),
			Version:   request.GetAPIVersion(),
			Resource:  request.GetResource(),
			Namespace: request.GetNamespace(),
			Name:      request.GetName(),
		},
	}
	for name, values := range user.GetExtra() {
		spec.Extra[name] = values
	}
	review, err := r.client.AuthorizationV1().SubjectAccessReviews().Create(ctx, &authorizationv1.SubjectAccessReview{Spec: spec}, metav1.CreateOptions{})
	if err != nil {
		return authorizer.DecisionNoOpinion, "", err
	}
	if !review.Status.Allowed {
		return authorizer.DecisionNoOpinion, review.Status.Reason, nil
	}
	return authorizer.DecisionAllow, review.Status.Reason, nil
}
