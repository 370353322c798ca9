import { isSameJson } from "../../base/json-hash.ts";
import { admittedNames } from "../../cluster/pooler/refusals.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { mayDo, scopesText } from "../http/access.ts";
import { lacksScope } from "../http/problem.ts";
import type { SpecCall } from "../spec/section.ts";

/** An admission gives every pooler the hash of a powerful role's password, and its end locks that role out. @throws {ApiProblem} 403 */
export function requireAdminToAdmit(target: ClusterSpec, { state, caller }: SpecCall): void {
  const namesIn = ({ pooler }: ClusterSpec) => admittedNames(pooler === undefined ? {} : { pooler });
  if (mayDo(caller.scopes, "admin") || isSameJson(namesIn(state.spec), namesIn(target))) return;
  throw lacksScope(
    `Changing 'admit' in pooler.roles needs a token of scope 'admin'; this one has ${scopesText(caller)}. Nothing was changed.`,
  );
}
