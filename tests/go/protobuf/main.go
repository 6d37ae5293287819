// Command protobuf knows the workload kinds as client-go does. `protobuf table` prints their fields with the numbers that
// protobuf gives them. `protobuf encode` turns a manifest in JSON into the body that a typed client would send.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"reflect"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"
)

var kinds = []any{
	corev1.Pod{}, corev1.Service{}, corev1.PersistentVolumeClaim{},
	appsv1.Deployment{}, appsv1.StatefulSet{}, appsv1.DaemonSet{}, batchv1.Job{}, batchv1.CronJob{},
	networkingv1.Ingress{}, networkingv1.NetworkPolicy{}, policyv1.PodDisruptionBudget{}, policyv1.Eviction{},
	autoscalingv2.HorizontalPodAutoscaler{},
}

// The decoder knows these types itself.
var known = map[string]bool{"ObjectMeta": true, "Time": true, "Quantity": true, "IntOrString": true}

// The package of each printed type. The table has no packages, so names must be unique.
var printed = map[string]string{}

// typeName names the type of a field, and prints the structs that it needs first.
func typeName(of reflect.Type) string {
	switch of.Kind() {
	case reflect.Pointer:
		return typeName(of.Elem())
	case reflect.Slice:
		return "[]" + typeName(of.Elem())
	case reflect.Map:
		return "{}" + typeName(of.Elem())
	case reflect.Struct:
		if !known[of.Name()] {
			printStruct(of)
		}
		return of.Name()
	default:
		return of.Kind().String()
	}
}

// fields describes the fields of a struct. An embedded struct is inlined in JSON, and is a message in protobuf.
func fields(of reflect.Type, path string) (all []string) {
	for field := range of.Fields() {
		wire := strings.Split(field.Tag.Get("protobuf"), ",")
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case len(wire) < 2:
		case name == "":
			all = append(all, fields(field.Type, path+wire[1]+".")...)
		case field.Type.Kind() == reflect.Pointer:
			all = append(all, fmt.Sprintf("%s%s:%s:*%s", path, wire[1], name, typeName(field.Type)))
		default:
			all = append(all, fmt.Sprintf("%s%s:%s:%s", path, wire[1], name, typeName(field.Type)))
		}
	}
	return all
}

func printStruct(of reflect.Type) {
	if earlier, isPrinted := printed[of.Name()]; isPrinted {
		if earlier != of.PkgPath() {
			log.Fatalf("%s and %s both have a %s", earlier, of.PkgPath(), of.Name())
		}
		return
	}
	printed[of.Name()] = of.PkgPath()
	fmt.Println(strings.Join(append([]string{of.Name()}, fields(of, "")...), " "))
}

func encode() error {
	manifest, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	object, _, err := scheme.Codecs.UniversalDeserializer().Decode(manifest, nil, nil)
	if err != nil {
		return err
	}
	return protobuf.NewSerializer(scheme.Scheme, scheme.Scheme).Encode(object, os.Stdout)
}

func main() {
	switch strings.Join(os.Args[1:], " ") {
	case "table":
		for _, kind := range kinds {
			printStruct(reflect.TypeOf(kind))
		}
	case "encode":
		if err := encode(); err != nil {
			log.Fatal(err)
		}
	default:
		log.Fatal("usage: protobuf table|encode")
	}
}
