/** Clears up, from outside every enclosure, once this process has ended, even by kill -9. */

import { spawn } from "node:child_process";

/** A second mount, in a namespace of its own, reaches the same file system. The enclosure may take a moment to end. */
const THAW = `
for try in 1 2 3 4 5; do
  devices=$(losetup --noheadings --output NAME,BACK-FILE | grep -F -- "$1" | cut -d' ' -f1)
  [ -n "$devices" ] || break
  for device in $devices; do
    unshare --mount sh -c 'mount -n "$0" /mnt && fsfreeze --unfreeze /mnt' "$device" 2>/dev/null
  done
  sleep 1
done`;

/** A cgroup can be removed once its last process has ended, which may take a moment, too. */
const REMOVE_CGROUPS = `
for try in 1 2 3 4 5; do
  find "\${1%/*}" -depth -type d -path "$1*" -delete 2>/dev/null && break
  sleep 1
done`;

export function removeCgroupsAfterExit(prefix: string): void {
  afterExit(REMOVE_CGROUPS, prefix);
}

export function removeAfterExit(directory: string): void {
  afterExit('rm -rf -- "$1"', directory);
}

/**
 * A frozen file system outlives its mounts, and no signal ends a process that waits for it.
 *
 * @param mark is in the names of the images.
 */
export function thawAfterExit(mark: string): void {
  afterExit(THAW, mark);
}

/** The kernel closes the pipe that the janitor reads. In a session of its own, it gets no Ctrl-C. */
function afterExit(script: string, argument: string): void {
  const janitor = spawn("sh", ["-c", `cat; ${script}`, "janitor", argument], {
    cwd: "/",
    detached: true,
    stdio: ["pipe", "ignore", "inherit"],
  });
  janitor.unref();
}
