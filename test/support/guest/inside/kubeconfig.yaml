apiVersion: v1
kind: Config
current-context: test
clusters: [{ name: test, cluster: { server: "https://10.0.0.1:6443", certificate-authority: /guest/apiserver.crt } }]
users: [{ name: test, user: { token: only-for-this-test } }]
contexts: [{ name: test, context: { cluster: test, user: test, namespace: shop } }]
