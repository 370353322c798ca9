/** Asks the primary for its superusers, so that `guacamole doctor` can name those who log in from anywhere. */
import { OBJECT_NAMES } from "../../cluster/roles/calls.ts";
import { namesOfRole } from "../../cluster/roles/login-pair.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ProductionGap } from "../../decision/monitoring/production-gaps.ts";
import { remoteSuperuserGaps } from "../../decision/monitoring/remote-superusers.ts";
import { askPoolerAdmission, askPrimary } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";

export async function readSuperuserGaps(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<readonly ProductionGap[]> {
  const { state } = snapshot;
  // A standby cluster cannot change its roles, and a linked one gets its rules from the primary site too.
  if (state.initialization === null || state.following != null) return [];
  const found = await askPrimary(ports, snapshot, OBJECT_NAMES, { database: null });
  if (!found.ok) return [uncheckedGap(found.error)];
  // The logins of a rotated superuser start their sessions as that superuser.
  const names = (found.value.superuser ?? []).flatMap((role) => namesOfRole(state.spec.declared, role));
  const superusers = await askPoolerAdmission(ports, snapshot, { names });
  return superusers.ok ? remoteSuperuserGaps(state, superusers.value) : [uncheckedGap(superusers.error)];
}

function uncheckedGap(why: string): ProductionGap {
  return {
    code: "remote-superuser",
    text: `It is not known whether a superuser can log in from any address, because ${why}.`,
    command: "guacamole status",
    note: null,
  };
}
