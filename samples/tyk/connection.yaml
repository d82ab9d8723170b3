# The address and the credential of a Tyk. Skip this file if you use Tyk's chart tyk-oss: the chart creates this Secret.
# Keep the real credential out of version control.
apiVersion: v1
kind: Secret
metadata:
  name: tyk-operator-conf
  namespace: tyk
stringData:
  TYK_MODE: ce # ce: an open-source gateway; pro: Tyk Dashboard
  TYK_URL: http://gateway-svc-tyk-tyk-gateway.tyk.svc:8080 # CHANGE ME: the API of the gateway, or the Dashboard
  TYK_AUTH: change-me # CHANGE ME: the gateway's secret, or a Dashboard user's API key
  TYK_ORG: ""
