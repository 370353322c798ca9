#!/bin/bash
# A Kubernetes of one node. Each program writes to /var/log/NAME.log.
set -eu

started=()
start() {
  setsid "$@" >"/var/log/$1.log" 2>&1 &
  started+=($!)
}
# Waits until a command works. Fails if a program has ended.
await() {
  until "$@" >/dev/null 2>&1; do
    for pid in "${started[@]}"; do kill -0 "$pid"; done
    sleep 2
  done
}

# Go's collector would take much of the one core.
export GOGC=400
echo 'only-for-this-test,admin,admin,system:masters' >/guest/tokens.csv
start etcd --data-dir=/run/etcd --heartbeat-interval=500 --election-timeout=2500
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=/guest --advertise-address=10.0.0.1 \
  --token-auth-file=/guest/tokens.csv --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/16 \
  --service-account-key-file=/guest/accounts.key --service-account-signing-key-file=/guest/accounts.key \
  --service-account-issuer=https://kubernetes.default.svc --kubelet-preferred-address-types=InternalIP \
  --enable-priority-and-fairness=false --profiling=false
mkdir -p /etc/cni/net.d
cp /guest/pods.conflist /etc/cni/net.d
start containerd --config /guest/containerd.toml
await bash -c ': </dev/tcp/10.0.0.1/6443'
await kubectl get --raw /readyz

client=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
start kube-controller-manager "${client[@]}" --root-ca-file=/guest/apiserver.crt
start kube-scheduler "${client[@]}"
start kubelet --config=/guest/kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip=10.0.0.1
start kube-proxy --kubeconfig="$KUBECONFIG" --cluster-cidr=10.244.0.0/24 --conntrack-max-per-core=0
start coredns -conf /guest/coredns.conf
await kubectl wait --for=create node/guest
await kubectl wait --for=condition=Ready node/guest
await busybox nslookup -type=a kubernetes.default.svc.cluster.local 10.0.0.1
