/**
 * Where tests and benchmarks run: with processes, network, mounts, shared memory and, if it is wanted, a /tmp of their own. The
 * kernel ends and forgets all of it as soon as the run ends or whoever started it is gone, killed or not.
 *
 * The first process inside is a shell. It reaps what is left to it, as the init of a host does: a killed postmaster that stays a
 * zombie is alive to those who ask for its process id.
 */

import { readFileSync } from "node:fs";
import { thawAfterExit } from "./janitor.ts";

/** An image with this in its name is thawed when whoever started the enclosure is gone. */
export const IMAGE_MARK = process.env["ENCLOSURE_MARK"] ?? "unmarked";

/**
 * For tests that make networks, which only root can: /sys shows the devices of the network in which it was mounted, and /run/netns
 * has the names of networks.
 */
const ROOTS_PLACES = `
mkdir $stage/cgroup
mount -n --rbind /sys/fs/cgroup $stage/cgroup
mount -n -t sysfs sysfs /sys
mount -n --move $stage/cgroup /sys/fs/cgroup
rmdir $stage/cgroup
mkdir -p /run/netns
mount -n -t tmpfs guacamole-tests /run/netns
`;

/** A /tmp in memory. `$1`: how many directories follow that stay in sight; then the command. */
const IN_MEMORY = `
mount -n -t tmpfs -o mode=1777 guacamole-tests $stage
count=$1; shift
while [ "$count" -gt 0 ]; do
  case $1 in /tmp/*)
    mkdir -p "$stage/\${1#/tmp/}"
    mount -n --rbind "$1" "$stage/\${1#/tmp/}" ;;
  esac
  shift; count=$((count - 1))
done
mount -n --move $stage /tmp
export TMPDIR=/tmp
`;

/** The /tmp that there is: what is measured waits for a disk. */
const ON_DISK = `
shift $(($1 + 1))
`;

/** What the first process inside does. */
const enter = (files: string, places: string): string => `
ip link set lo up
stage=/dev/shm
${files}mount -n -t tmpfs -o mode=1777 guacamole-tests $stage
${places}# Not the directory that a mount may have covered, but what is there now.
cd "$PWD"
code=0
"$@" || code=$?
exit $code
`;

/** Puts a command into an enclosure; `visible` are the directories that it needs of those in /tmp. */
export type Enclose = (command: readonly string[], visible: readonly string[]) => readonly string[];

/** Who starts it, and who is the first inside, end with each other. */
const NAMESPACES = ["--mount", "--pid", "--ipc", "--net", "--fork", "--kill-child", "--mount-proc"];

/** Whether this process runs in one, with a /tmp in memory. */
export function isEnclosed(): boolean {
  return /^guacamole-tests \/tmp tmpfs /m.test(readFileSync("/proc/self/mounts", "utf8"));
}

/** @returns why there is no enclosure on this machine, in a few words, where there is none. */
export function findEnclosure(
  files: "in memory" | "on disk" = "in memory",
): { readonly enclose: Enclose } | { readonly refusal: string } {
  const [uid, gid] = [process.getuid?.() ?? 0, process.getgid?.() ?? 0];
  const isRoot = uid === 0;
  const mark = crypto.randomUUID();
  if (isRoot) thawAfterExit(mark);
  const enclose: Enclose = (command, visible) => [
    ...["env", `ENCLOSURE_MARK=${mark}`],
    ...["setpriv", "--pdeathsig", "KILL", "unshare", ...(isRoot ? [] : ["--user", "--map-root-user"])],
    ...[
      ...NAMESPACES,
      "sh",
      "-euc",
      enter(files === "in memory" ? IN_MEMORY : ON_DISK, isRoot ? ROOTS_PLACES : ""),
      "sh",
      String(visible.length),
      ...visible,
    ],
    ...(isRoot ? [] : ["unshare", "--user", `--map-user=${uid}`, `--map-group=${gid}`]),
    ...command,
  ];
  try {
    const tried = Bun.spawnSync([...enclose(["true"], [process.cwd()])], {
      stdout: "ignore",
      stderr: "pipe",
    });
    return tried.success ? { enclose } : { refusal: tried.stderr.toString().trim() };
  } catch (error) {
    return { refusal: error instanceof Error ? error.message : String(error) };
  }
}
