#!/bin/bash
# The guest's first process: it prepares the kernel as a host's init does, and then runs the scripts that come through the serial port.
set -eu
export PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root KUBECONFIG=/guest/kubeconfig.yaml
cd /root

mountpoint -q /proc || mount -t proc proc /proc
mountpoint -q /dev || mount -t devtmpfs dev /dev
mkdir -p /dev/pts /dev/shm
ln -s /proc/self/fd /dev/fd
mount -t sysfs sysfs /sys
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t devpts devpts /dev/pts
mount -t tmpfs tmpfs /run
mount --make-rshared /
modprobe -a virtio_console overlay br_netfilter dummy nf_conntrack
ulimit -n 1048576
hostname guest
echo '127.0.0.1 localhost guest' >/etc/hosts
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
: >/etc/resolv.conf

# All that is no pod shares the processor with the pods as one group.
mkdir /sys/fs/cgroup/system
echo $$ >/sys/fs/cgroup/system/cgroup.procs

ip link set lo up
ip link add eth0 up type dummy
ip address add 10.0.0.1/24 dev eth0
ip route add default dev eth0
sysctl -q net.ipv4.ip_forward=1

until [ -e /dev/vport0p1 ] || [ -e /dev/vport1p1 ]; do sleep 0.1; done
exec 3<>"$(echo /dev/vport?p1)"
set +e
while read -r id seconds script <&3; do
  (
    base64 -d <<<"$script" >"/run/$id.sh"
    timeout --verbose --foreground "$seconds" bash -e -o pipefail "/run/$id.sh" </dev/null >"/run/$id.out" 2>&1 3>&-
    echo "$id $? $(base64 -w0 "/run/$id.out")" >"/run/$id.answer"
    flock /run/answering cat "/run/$id.answer" >&3
  ) &
done
