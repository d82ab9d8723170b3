module routewright.dev/e2e/tools/prometheus

go 1.26.0

require github.com/prometheus/prometheus v0.313.5
