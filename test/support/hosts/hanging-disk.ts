/** A file system that never answers, as a hard NFS mount whose server is gone: FUSE without a program behind it. */
import { closeSync, existsSync, openSync } from "node:fs";
import { mountRefusal } from "./small-disk.ts";

const DEVICE = "/dev/fuse";

/** Why no disk can hang here; null if one can. */
export function hangRefusal(): string | null {
  return existsSync(DEVICE) ? mountRefusal() : `this kernel has no ${DEVICE}`;
}

/** Covers the directory. @returns what uncovers it: the calls that wait then fail. */
export function hangDisk(directory: string): () => void {
  const device = openSync(DEVICE, "r+");
  const options = "fd=0,rootmode=40000,user_id=0,group_id=0,allow_other";
  const command = ["mount", "--internal-only", "--no-canonicalize", "-t", "fuse", "-o", options];
  const mounted = Bun.spawnSync([...command, "guacamole-test", directory], { stdin: device });
  if (!mounted.success) {
    closeSync(device);
    throw new Error(mounted.stderr.toString());
  }
  return () => {
    closeSync(device);
    const done = Bun.spawnSync(["umount", "--lazy", "--no-canonicalize", directory]);
    if (!done.success) throw new Error(done.stderr.toString());
  };
}
