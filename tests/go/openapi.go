package main

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/openapi3"
)

// openAPI reads each document, writes it and reads it again, as Kubernetes' own end-to-end tests do.
func openAPI(_ context.Context, stage *stage) string {
	root := openapi3.NewRoot(discovery.NewDiscoveryClientForConfigOrDie(stage.config).OpenAPIV3())
	versions, err := root.GroupVersions()
	must(err, "list the documents")
	check(len(versions) > 10, "only %d documents", len(versions))
	for _, version := range versions {
		read, err := root.GVSpec(version)
		must(err, "read a document")
		check(reflect.DeepEqual(read, rewritten(read)), "%v changes in a round trip", version)
	}
	return fmt.Sprintf("%d documents", len(versions))
}

func rewritten[T any](value *T) (again *T) {
	written, err := json.Marshal(value)
	must(err, "write a document")
	must(json.Unmarshal(written, &again), "read it again")
	return again
}
