/** Describes the access that a correction has given back. */
import type { UnconfirmedWarning } from "../../cluster/monitoring/unconfirmed.ts";
import type { ReturnedAccess } from "../../cluster/roles/corrections.ts";
import { roleSpecOf } from "../../cluster/roles/declared.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { toInstant } from "../http/instant.ts";
import type { Warning } from "../status/warning.ts";

/** For each part, what was done with SQL and what its correction means, and the command that makes it last. */
const RETURNED_ACCESS_TEXTS: Readonly<Record<ReturnedAccess["part"], readonly [string, string]>> = {
  password: ["got another password with SQL, and the previous one is valid again", "role password ROLE"],
  login: ["was locked with SQL, and has LOGIN again", "role set ROLE --no-login"],
  validUntil: ["got an expiry with SQL, which is lifted again", "role set ROLE --valid-until TIME"],
  connectionLimit: [
    "got the connection limit 0 with SQL, which is lifted again",
    "role set ROLE --connection-limit 0",
  ],
  existence: ["was dropped or renamed with SQL, and exists again with LOGIN", "role drop ROLE"],
};

export function describeReturnedAccess(
  { spec }: ClusterState,
  { returned, atMs }: UnconfirmedWarning,
): Warning | null {
  if (returned === undefined) return null;
  const { role, part } = returned;
  const [change, command] = RETURNED_ACCESS_TEXTS[part];
  const isRotated = part === "password" && roleSpecOf(spec.declared, role)?.logins !== undefined;
  return {
    code: "access-returned",
    about: `${role} ${part}`,
    text: `The role ${role} ${change}: guacamole reverted that change at ${toInstant(atMs)}.`,
    hint: `To take the access away, run 'guacamole ${isRotated ? "role rotate ROLE --overlap 0s" : command}'.`,
  };
}
