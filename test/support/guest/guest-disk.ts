/** The guest's one disk. All that is slow under emulation is done before the boot: containerd finds the images unpacked. */
import { join } from "node:path";
import type { PodImages } from "../hosts/pod-images.ts";
import { CHART, programPath } from "../kubernetes/programs.ts";
import { COREDNS, GUEST_BASE } from "./guest-root.ts";

const KUBERNETES = [
  ...["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"],
  ...["kubelet", "kube-proxy", "kubectl", "helm"],
];

/** Runs with mounts and processes of its own, so the guest's containerd ends with it. Its arguments are the programs. */
const RECIPE = `
cp -a "$BASE/root" root
cp "$@" root/usr/local/bin
cp -r "$INSIDE" root/guest
cp -r "$CHART" root/root/chart
openssl genrsa -out root/guest/accounts.key 2048
mount -n -t proc proc root/proc
mount -n -t tmpfs tmpfs root/run
echo 'disabled_plugins = ["cri"]' > root/run/unpacking.toml
chroot root containerd --config /run/unpacking.toml --log-level error &
until [ -S root/run/containerd/containerd.sock ]; do kill -0 $!; sleep 0.1; done
chroot root ctr --namespace k8s.io images import - < images.tar
kill $!
wait
umount -n root/proc root/run
mke2fs -q -t ext4 -E lazy_itable_init=0,lazy_journal_init=0 -d root disk 16G
rm -r root images.tar
`;

/** The image of a pod's sandbox, by the name that `inside/containerd.toml` has. */
function makeSandboxImage(directory: string, images: PodImages): string {
  const [name, archive] = ["localhost/sandbox:1", join(directory, "sandbox.tar")];
  const packed = Bun.spawnSync(["tar", "-cf", archive, "-C", join(GUEST_BASE, "root/bin"), "busybox"]);
  if (!packed.success) throw new Error(`tar: ${packed.stderr}`);
  images.podman("import", '--change=ENTRYPOINT ["/busybox", "sleep", "inf"]', archive, name);
  return name;
}

/** @param names of the images that the guest has. @returns the disk's file, in `directory`. */
export function makeGuestDisk(directory: string, images: PodImages, names: readonly string[]): string {
  const all = [...names, makeSandboxImage(directory, images)];
  images.podman("save", "--multi-image-archive", "--output", join(directory, "images.tar"), ...all);
  const programs = [...KUBERNETES.map(programPath), COREDNS];
  const done = Bun.spawnSync(
    ["unshare", "--mount", "--pid", "--fork", "sh", "-euc", RECIPE, "sh", ...programs],
    {
      cwd: directory,
      env: { ...process.env, BASE: GUEST_BASE, INSIDE: join(import.meta.dir, "inside"), CHART },
    },
  );
  if (!done.success) throw new Error(`making the guest's disk: ${done.stderr.toString().slice(-2000)}`);
  return join(directory, "disk");
}
