/**
 * Records with which scope rules for connections were set. Rules without `admin` cannot let superusers in without a
 * password.
 */
import { checkExposure, withTrust } from "../../cluster/hba/access-trust.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type Caller, mayDo, scopesText } from "../http/access.ts";
import { lacksScope } from "../http/problem.ts";

/** Below this feature level members do not know these notes. */
const LEVEL = 5;

/** @throws {ApiProblem} 403 if the change would let more powerful roles in than before. */
export function withAuthor(state: ClusterState, caller: Caller, access: AccessSpec): AccessSpec {
  if (state.featureLevel < LEVEL) return access;
  const present = accessInForce(state);
  const isTrusted = mayDo(caller.scopes, "admin");
  const marked = withTrust(present, access, isTrusted);
  const exposure = isTrusted ? null : checkExposure(present, marked, state.powerfulRoles ?? null);
  if (exposure === null || exposure.ok) return marked;
  const { rule, cause } = exposure.error;
  throw lacksScope(
    `Rule ${rule} would let in superusers or similar roles that are refused now: ${cause}. It needs a token of scope 'admin'; this one has ${scopesText(caller)}. Nothing was changed.`,
  );
}
