apiVersion: v2
name: tyk-oss
description: >-
  Stands in for Tyk's chart tyk-oss 5.3.0 in the tests of the quick starts. It has the same object names, port and
  Secret keys, and runs tyk-double. TYK_OSS_CHART selects the real chart.
version: 5.3.0
