/**
 * Keeps a member from starting outside its original Kubernetes namespace. A member started on a copy of its
 * volume in another namespace would connect to the original cluster, and would replace the original member
 * while that one restarts.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { MemberId } from "../../base/ids.ts";
import { EXIT_REMOVED } from "../../consensus/worker-protocol.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { CannotStart } from "../member-options.ts";
import { ACCOUNT_DIR } from "./kubernetes-api.ts";

/**
 * Checks that the pod runs in the namespace that is recorded on the volume. The namespace is recorded at a
 * member's first start, and again after a recovery, because that creates a different cluster.
 *
 * @throws {CannotStart} if the pod runs in another namespace, or its service account is not mounted.
 */
export function requireHomeNamespace(dataDir: string, memberId: MemberId, recoveryEpoch: number): void {
  const [file, member] = [join(dataDir, "namespace"), `${memberId}/${recoveryEpoch}`];
  const here = textOf(join(ACCOUNT_DIR, "namespace"));
  if (here === "")
    throw new CannotStart(`${ACCOUNT_DIR}/namespace is missing: mount the pod's service account there`);
  const [home, notedFor] = textOf(file).split(" ");
  if (notedFor !== member) writeDurably(file, `${here} ${member}\n`);
  else if (home !== here)
    throw new CannotStart(
      `this volume belongs to a member in the namespace ${home}, and would disturb its cluster from ${here}. For a copy of the data, restore a backup. If that cluster is gone and you are moving it here, see 'guacamole recover --help'`,
      EXIT_REMOVED,
    );
}

function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8").trim() : "";
}
