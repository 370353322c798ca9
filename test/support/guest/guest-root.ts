/**
 * What the guest of `guest.ts` is made of: a Debian with a kernel and containerd, and CoreDNS from conda-forge. Made once, and kept in
 * `.tools` under a name that follows from how it is made.
 */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { whyNoDebian } from "../hosts/debian-base.ts";
import { canFetchPostgres, fetchFromConda } from "../postgres/fetch-postgres.ts";
import { ROOT } from "../source-tree.ts";

const INSTALLED = [
  ...["linux-image-cloud-amd64", "tiny-initramfs", "kmod", "procps", "busybox-static"],
  ...["containerd", "runc", "containernetworking-plugins", "iptables", "conntrack", "iproute2"],
];

/** Runs in an empty directory, with mounts of its own. The initramfs that Debian makes has the drivers of this machine, not the guest's. */
const RECIPE = `
mmdebstrap --variant=minbase --include=${INSTALLED.join(",")} --format=directory bookworm root
chroot root mktirfs -o /initrd -m no -M no --include-modules=virtio_pci,virtio_blk "$(ls root/lib/modules)"
mv root/initrd initrd
mv root/boot/vmlinuz-* kernel
`;

/** Has `kernel`, `initrd` and the directory `root`. */
export const GUEST_BASE = join(ROOT, `.tools/guest-${Bun.SHA256.hash(RECIPE, "hex").slice(0, 12)}`);
export const COREDNS = join(ROOT, ".tools/coredns/bin/coredns");
const PROGRAMS = { "qemu-system-x86_64": "qemu-system-x86", mke2fs: "e2fsprogs" } as const;

function whyNotHere(): string | null {
  if (process.arch !== "x64") return "the guest gets this machine's programs, and is an amd64";
  const missing = Object.entries(PROGRAMS).find(([program]) => Bun.which(program) === null);
  return whyNoDebian() ?? (missing === undefined ? null : `the package ${missing[1]} is not installed`);
}

/** Null: nothing is missing. */
export function whyNoGuest(): string | null {
  const isMade = existsSync(GUEST_BASE) && existsSync(COREDNS);
  return whyNotHere() ?? (isMade ? null : "the guest is not made: the runner does that, with micromamba");
}

/** @throws {Error} if it cannot be made, with what mmdebstrap or micromamba says. */
export function makeGuestBase(): void {
  if (whyNotHere() !== null || !canFetchPostgres()) return;
  fetchFromConda("coredns", ["coredns"], join(ROOT, ".tools"));
  if (existsSync(GUEST_BASE)) return;
  process.stdout.write("tests: making the Debian of the kubelet's guest, once: a minute\n");
  const unfinished = `${GUEST_BASE}.${process.pid}`;
  mkdirSync(unfinished, { recursive: true });
  try {
    const done = Bun.spawnSync(["unshare", "--mount", "sh", "-euc", RECIPE], {
      cwd: unfinished,
      stdio: ["ignore", "ignore", "pipe"],
    });
    if (!done.success) throw new Error(`making the guest failed: ${done.stderr.toString().slice(-2000)}`);
    // Another run may have been faster.
    if (!existsSync(GUEST_BASE)) renameSync(unfinished, GUEST_BASE);
  } finally {
    rmSync(unfinished, { recursive: true, force: true });
  }
}
