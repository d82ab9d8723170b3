//go:build tools

// Package tools pins the conformance suite, its echo server and the CRDs that it runs on.
package tools

import (
	_ "sigs.k8s.io/gateway-api-conformance-images/echo-basic"
	_ "sigs.k8s.io/gateway-api/conformance"
)
