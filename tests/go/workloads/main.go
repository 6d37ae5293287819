// Command workloads uses Deployments and Jobs as any program does: with typed clients, which send protobuf, and informers.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv1 "k8s.io/api/autoscaling/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/retry"
)

const name = "typed"

var background = context.Background()

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func await(what string, holds func() bool) {
	err := wait.PollUntilContextTimeout(background, 50*time.Millisecond, time.Minute, true, func(context.Context) (bool, error) { return holds(), nil })
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
	fmt.Println(what)
}

func main() {
	loader := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil)
	clients := kubernetes.NewForConfigOrDie(must(loader.ClientConfig()))
	factory := informers.NewSharedInformerFactory(clients, 0)
	seenDeployments := factory.Apps().V1().Deployments().Lister().Deployments("default")
	seenJobs, seenPods := factory.Batch().V1().Jobs().Lister().Jobs("default"), factory.Core().V1().Pods().Lister().Pods("default")
	factory.Start(nil)
	factory.WaitForCacheSync(nil)
	deployments, jobs := clients.AppsV1().Deployments("default"), clients.BatchV1().Jobs("default")
	own, meta := map[string]string{"app": name}, metav1.ObjectMeta{Name: name}
	pods := func() []*corev1.Pod { return must(seenPods.List(labels.SelectorFromSet(own))) }
	hasReady := func(count int32) bool {
		seen, err := seenDeployments.Get(name)
		return err == nil && seen.Status.ObservedGeneration == seen.Generation && seen.Status.ReadyReplicas == count && len(pods()) == int(count)
	}
	template := corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: own},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: "one"}}},
	}

	spec := appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: own}, Template: template}
	created := must(deployments.Create(background, &appsv1.Deployment{ObjectMeta: meta, Spec: spec}, metav1.CreateOptions{}))
	fmt.Println("created with", *created.Spec.Replicas, "replica and", created.Spec.Strategy.Type)
	await("1 is ready", func() bool { return hasReady(1) })
	must(deployments.UpdateScale(background, name, &autoscalingv1.Scale{ObjectMeta: meta, Spec: autoscalingv1.ScaleSpec{Replicas: 3}}, metav1.UpdateOptions{}))
	await("3 are ready", func() bool { return hasReady(3) })
	check(retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		stored := must(deployments.Get(background, name, metav1.GetOptions{}))
		stored.Spec.Replicas, stored.Spec.Template.Spec.Containers[0].Image = new(int32(2)), "two"
		_, err := deployments.Update(background, stored, metav1.UpdateOptions{})
		return err
	}))
	await("2 have the new image", func() bool {
		all := pods()
		return hasReady(2) && len(all) == 2 && all[0].Spec.Containers[0].Image == "two" && all[1].Spec.Containers[0].Image == "two"
	})
	check(deployments.Delete(background, name, metav1.DeleteOptions{}))
	await("the Deployment is gone", func() bool {
		_, err := seenDeployments.Get(name)
		return errors.IsNotFound(err) && len(pods()) == 0
	})

	template.Spec.RestartPolicy = corev1.RestartPolicyNever
	must(jobs.Create(background, &batchv1.Job{ObjectMeta: meta, Spec: batchv1.JobSpec{Template: template}}, metav1.CreateOptions{}))
	await("the Job is active", func() bool {
		seen, err := seenJobs.Get(name)
		return err == nil && seen.Status.Active == 1 && seen.Spec.Selector != nil && len(pods()) == 1
	})
	check(retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		stored := must(jobs.Get(background, name, metav1.GetOptions{}))
		stored.Spec.Suspend = new(true)
		_, err := jobs.Update(background, stored, metav1.UpdateOptions{})
		return err
	}))
	await("the Job is suspended", func() bool { return len(pods()) == 0 })
	check(jobs.Delete(background, name, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationForeground)}))
	await("the Job is gone", func() bool {
		_, err := seenJobs.Get(name)
		return errors.IsNotFound(err)
	})
}
