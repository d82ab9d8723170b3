//go:build tools

// This file pins the programs that the harness builds from this module. They all use the Kubernetes libraries, which one
// module compiles once. Tidy it with `go mod tidy -e`: some tests of dependencies need newer libraries.

package main

import (
	_ "k8s.io/kubernetes/cmd/kube-apiserver"
	_ "sigs.k8s.io/gateway-api/conformance/echo-basic"
)
