# For a version with redirects. The recorder plays the controller of the Gateway `foreign`, and adds an adopted bucket.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata: {name: www, namespace: storage}
spec:
  clusterRef: {name: garage}
  website:
    enabled: true
    errorDocument: 404.html
    fallbackDocument: index.html
    routingRules:
      - condition: {keyPrefixEquals: manual.html}
        redirect: {replaceKeyWith: docs/guide.html, httpRedirectCode: 301}
  websiteExposure:
    hostnames: [www.example.org]
    redirectHostnames: [example.org]
    backendRef: {name: garage, port: 3902}
    gateway:
      parentRefs: [{name: foreign, sectionName: https}]
      httpsRedirect:
        parentRefs: [{name: foreign, sectionName: http}]
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata: {name: www-upload, namespace: storage}
spec:
  clusterRef: {name: garage}
  bucketPermissions: [{bucketRef: {name: www}, read: true, write: true}]
  secretTemplate: {includePublicUrl: true}
