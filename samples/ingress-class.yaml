# The IngressClass for Contour, whose own manifests bring none. Skip this file if your cluster has an ingress controller.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: contour
spec:
  controller: projectcontour.io/ingress-controller
