// Command cert-manager runs the controllers and the webhook of cert-manager in one process, with the CA and self-signed issuers only.
// cert-manager's own commands are modules that are not published. docs/tour/cert-manager starts this one.
//
// It prints the webhook's URL on standard output.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"k8s.io/klog/v2"

	"github.com/cert-manager/cert-manager/pkg/controller"

	// These packages register a controller or an issuer when they are imported.
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/revisionmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/clusterissuers"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
)

const workersPerController = 2

func main() {
	// Not the default set, in which controller-runtime may define -kubeconfig.
	flags := flag.NewFlagSet("cert-manager", flag.ExitOnError)
	kubeconfig := flags.String("kubeconfig", "kubeconfig", "the cluster, which has cert-manager's CRDs")
	certificate := flags.String("tls-cert-file", "webhook.crt", "the webhook's certificate, for 127.0.0.1")
	key := flags.String("tls-private-key-file", "webhook.key", "the key of that certificate")
	flags.Parse(os.Args[1:])
	if err := run(*kubeconfig, *certificate, *key); err != nil {
		klog.Exit(err)
	}
}

// run returns at the first failure. A signal ends the process at once, because all state is in the cluster.
func run(kubeconfig, certificate, key string) error {
	factory, err := controller.NewContextFactory(context.Background(), controller.ContextOptions{
		Kubeconfig:    kubeconfig,
		IssuerOptions: controller.IssuerOptions{ClusterResourceNamespace: "cert-manager"},
		CertificateOptions: controller.CertificateOptions{
			CopiedAnnotationPrefixes:                 []string{"*", "-kubectl.kubernetes.io/"},
			CertificateRequestMinimumBackoffDuration: time.Hour,
			CertificateRequestMaximumBackoffDuration: 32 * time.Hour,
		},
	})
	if err != nil {
		return err
	}
	shared, err := factory.Build("webhook")
	if err != nil {
		return err
	}
	ctx := shared.RootContext
	ended := make(chan error)
	for name, construct := range controller.Known() {
		instance, err := construct(factory)
		if err != nil {
			return fmt.Errorf("controller %s: %w", name, err)
		}
		go func() { ended <- fmt.Errorf("controller %s: %w", name, instance.Run(workersPerController, ctx)) }()
	}
	// A factory starts only the informers that the controllers have already asked for.
	shared.SharedInformerFactory.Start(ctx.Done())
	shared.KubeSharedInformerFactory.Start(ctx.Done())
	go func() { ended <- fmt.Errorf("webhook: %w", serveWebhook(shared.Client, certificate, key)) }()
	return <-ended
}
