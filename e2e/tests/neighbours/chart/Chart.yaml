# An object of each of Routewright's kinds. With `broken`, each one whose name begins with `a-` has one mistake.
apiVersion: v2
name: every-kind
version: 1.0.0
