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
import { SERVICE_ACCOUNT_DIR } from "./kubernetes-api.ts";

/**
 * Checks that the pod runs in the namespace that is recorded on the volume. The namespace is recorded at a
 * member's first start, and again after a recovery, because that creates a different cluster.
 *
 * @throws {CannotStart} if the pod runs in another namespace, or its service account is not mounted.
 */
export function requireOriginalNamespace(dataDir: string, memberId: MemberId, recoveryEpoch: number): void {
  const [file, memberKey] = [join(dataDir, "namespace"), `${memberId}/${recoveryEpoch}`];
  const podNamespace = textOf(join(SERVICE_ACCOUNT_DIR, "namespace"));
  if (podNamespace === "")
    throw new CannotStart(
      `${SERVICE_ACCOUNT_DIR}/namespace is missing: mount the pod's service account there`,
    );
  const [recordedNamespace, recordedMemberKey] = textOf(file).split(" ");
  if (recordedMemberKey !== memberKey) writeDurably(file, `${podNamespace} ${memberKey}\n`);
  else if (recordedNamespace !== podNamespace)
    throw new CannotStart(
      `this volume belongs to a member in the namespace ${recordedNamespace}, and would disturb its cluster from ${podNamespace}. For a copy of the data, restore a backup. If that cluster is gone and you are moving it here, see 'guacamole recover --help'`,
      EXIT_REMOVED,
    );
}

function textOf(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8").trim() : "";
}
