package main

import (
	"context"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// asAccount makes the service account `default` the administrator of a workspace. Its configuration has no path, as that of a
// pod has none: the token names the workspace.
func asAccount(ctx context.Context, admin *rest.Config, server string) *rest.Config {
	client := kubernetes.NewForConfigOrDie(admin)
	_, err := client.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "scenario"},
		Subjects:   []rbacv1.Subject{{Kind: "ServiceAccount", Namespace: "default", Name: "default"}},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "cluster-admin"},
	}, metav1.CreateOptions{})
	must(err, "bind the account")
	token, err := client.CoreV1().ServiceAccounts("default").CreateToken(ctx, "default", &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
	must(err, "a token")
	config := rest.AnonymousClientConfig(admin)
	config.Host, config.BearerToken = server, token.Status.Token
	eventually(ctx, 30*time.Second, "the account at "+server, func() string {
		if _, err := kubernetes.NewForConfigOrDie(config).CoreV1().Namespaces().List(ctx, metav1.ListOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	return config
}
