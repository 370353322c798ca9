/** Checks a whole spec, each part like on its own route, and makes one atomic change of it. */
import { isSameJson } from "../../base/json-hash.ts";
import type { Change } from "../../cluster/command.ts";
import { COMMAND_BYTES_MAX } from "../../cluster/command-codec.ts";
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import type { Scope } from "../../cluster/identity/identity.ts";
import { changedLayers, isSameParameters, layersChange } from "../../cluster/parameters/parameters.ts";
import {
  changedDeclaration,
  type DatabaseSpec,
  type DeclaredChanges,
  type DeclaredSpec,
  type RoleSpec,
} from "../../cluster/roles/declared.ts";
import { type ClusterSpec, postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { requireEnoughStandbys, requireSoundTiming } from "../failover/policy-checks.ts";
import type { HbaDocument } from "../hba/access-documents.ts";
import { withAuthor } from "../hba/trusted-access.ts";
import { validateRules } from "../hba/validate-rules.ts";
import { type Caller, mayDo, scopesText } from "../http/access.ts";
import type { ClusterSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { withoutUnchangedRoles } from "../http/submit.ts";
import { validateParameters } from "../parameters/validate-parameters.ts";
import {
  requireFreeSlotNames,
  requireRaisedQuorum,
  requireReplication,
} from "../replication/replication-checks.ts";
import { requireDatabase } from "../roles/database-requests.ts";
import { requireOwnLogins, requireSettings } from "../roles/declare.ts";
import { requireRole } from "../roles/role-requests.ts";

export interface Proven {
  /** Null: nothing differs. */
  readonly change: Change | null;
  /** The spec after the change. */
  readonly after: ClusterSpec;
  /** Which effects come later, one sentence each. */
  readonly notices: readonly string[];
  /** The members whose PostgreSQL checked the rules for connections. */
  readonly tried: HbaDocument["tried"];
}

/**
 * Checks whether the caller may apply this spec, and makes the change. Only differences are checked. Changes nothing.
 *
 * @param declaresSettings see `declares` of `validateParameters`.
 * @throws {ApiProblem} as the route of each part does.
 */
export async function validateSpec(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  target: ClusterSpec,
  declaresSettings: boolean,
): Promise<Proven> {
  const { state } = snapshot;
  const { spec: present, generation } = state;
  const declares = declaredChanges(present.declared, target.declared);
  requireScopes(caller, differing(present, target, declares));
  requirePolicies(snapshot, target);
  requireDeclarations(caller, state, declares);
  // The servers are asked last, because that takes the longest.
  await requireSettings(ports, snapshot, declares);
  const { parameters, notices } = await provenParameters(ports, snapshot, caller, target, declaresSettings);
  const { access, tried } = await provenAccess(ports, snapshot, caller, target);
  const { declared: _, postgres, access: __, ...policies } = target;
  const configured = postgresWithoutDefaults(parameters ?? {}, postgres?.drift);
  const spec: ClusterSpec = {
    ...policies,
    ...(configured === null ? {} : { postgres: configured }),
    ...(access === undefined ? {} : { access }),
    ...(present.declared === undefined ? {} : { declared: present.declared }),
  };
  const change = changeTo(state, spec, declares);
  requireOneCommand(change === null ? null : withoutUnchangedRoles(state, change));
  const declared = declares === null ? null : changedDeclaration(present.declared, declares, generation + 1);
  requireOwnLogins(declared);
  const { declared: ___, ...others } = spec;
  const after = declares === null ? spec : { ...others, ...(declared === null ? {} : { declared }) };
  return { change, after, notices, tried };
}

function changeTo(state: ClusterState, spec: ClusterSpec, declares: DeclaredChanges | null): Change | null {
  const { generation } = state;
  if (isSameJson(spec, state.spec))
    return declares === null ? null : { kind: "declare", generation, changes: declares };
  return { kind: "change-spec", generation, spec, ...(declares === null ? {} : { declares }) };
}

/** Room for the author and the reason in the same command. */
const COMMAND_HEAD_BYTES = 8 * 1024;

/** @throws {ApiProblem} 413 if the change is too large for one log entry. */
function requireOneCommand(change: Change | null): void {
  const bytes = change === null ? 0 : Buffer.byteLength(JSON.stringify(change));
  if (bytes <= COMMAND_BYTES_MAX - COMMAND_HEAD_BYTES) return;
  throw new ApiProblem({
    status: 413,
    code: "change-too-large",
    detail: `The change has ${(bytes / 1024 / 1024).toFixed(1)} MiB, and the limit is 1 MiB. Nothing was changed.`,
    hint: "Apply the file in steps: first with some of its roles, then with more. Only differences count.",
  });
}

/** The scope that a change of each section needs, as on its own route. */
const NEEDS: Readonly<Record<Section, Scope>> = {
  durability: "operator",
  failover: "operator",
  timing: "operator",
  postgres: "operator",
  replication: "operator",
  access: "access",
  declared: "access",
  consensus: "admin",
  breakGlass: "admin",
  identity: "admin",
};

type Section = keyof ClusterSpec;

function differing(
  present: ClusterSpec,
  target: ClusterSpec,
  declares: DeclaredChanges | null,
): readonly Section[] {
  return (Object.keys(NEEDS) as Section[]).filter((key) => {
    if (key === "declared") return declares !== null;
    if (key === "access") return !isSameAccess(present.access, target.access);
    return !isSameJson(present[key], target[key]);
  });
}

/** Ignores when the rules were set, and by whom. */
function isSameAccess(a: AccessSpec | undefined, b: AccessSpec | undefined): boolean {
  return isSameJson(a && [a.hba, a.identMaps ?? []], b && [b.hba, b.identMaps ?? []]);
}

/** @throws {ApiProblem} 403 */
function requireScopes(caller: Caller, sections: readonly Section[]): void {
  const denied = sections.filter((key) => !mayDo(caller.scopes, NEEDS[key]));
  if (denied.length === 0) return;
  const needed = denied.map((key) => `${key} needs a token of scope '${NEEDS[key]}'`);
  throw new ApiProblem({
    status: 403,
    code: "scope-insufficient",
    detail: `Changing ${needed.join(", ")}; this one has ${scopesText(caller)}. Nothing was changed.`,
  });
}

/** @throws {ApiProblem} 422 */
function requirePolicies(snapshot: ClusterSnapshot, target: ClusterSpec): void {
  const { state } = snapshot;
  requireSoundTiming(target.timing);
  if (!isSameJson(target.durability, state.spec.durability)) requireEnoughStandbys(state, target.durability);
  const followed = ({ replication: { upstreams = {}, delays = {} } = {} }: ClusterSpec) => [
    upstreams,
    delays,
  ];
  if (!isSameJson(followed(target), followed(state.spec))) requireReplication(snapshot, target);
  requireRaisedQuorum(state, target);
  requireFreeSlotNames(target.replication?.slots ?? []);
}

async function provenParameters(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  target: ClusterSpec,
  declares: boolean,
) {
  const { state } = snapshot;
  const ids = state.members.map(({ id }) => id);
  const said = state.spec.postgres?.parameters;
  // Parameters of removed members do not count as a difference.
  const present = changedLayers(said ?? {}, {}, ids);
  const wanted = changedLayers(target.postgres?.parameters ?? {}, {}, ids);
  if (isSameParameters(present, wanted)) return { parameters: said ?? null, notices: [] };
  const change = layersChange(present, wanted);
  const { after, notices } = await validateParameters(ports, snapshot, caller, change, declares);
  return { parameters: Object.keys(after).length === 0 ? null : after, notices };
}

async function provenAccess(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  { access }: ClusterSpec,
) {
  const { state } = snapshot;
  const present = state.spec.access;
  if (access === undefined) return { access, tried: [] };
  if (isSameAccess(present, access)) return { access: present, tried: [] };
  const said = withAuthor(state, caller, { ...access, revision: state.generation + 1 });
  return { access: said, tried: await validateRules(ports, snapshot, said) };
}

/** The differences between two declarations; null if there are none. */
function declaredChanges(
  present: DeclaredSpec | undefined,
  target: DeclaredSpec | undefined,
): DeclaredChanges | null {
  const roles = specChanges<RoleSpec>(present?.roles, target?.roles);
  const databases = specChanges<DatabaseSpec>(present?.databases, target?.databases);
  const drift: DeclaredChanges["drift"] = target?.drift ?? "correct";
  const changes = {
    ...(Object.keys(roles).length === 0 ? {} : { roles }),
    ...(Object.keys(databases).length === 0 ? {} : { databases }),
    ...(drift === (present?.drift ?? "correct") ? {} : { drift }),
  };
  return Object.keys(changes).length === 0 ? null : changes;
}

function specChanges<Spec extends { readonly since: number }>(
  present: Readonly<Record<string, Spec>> = {},
  target: Readonly<Record<string, Spec>> = {},
): Readonly<Record<string, Omit<Spec, "since"> | null>> {
  const gone = Object.keys(present).filter((name) => !Object.hasOwn(target, name));
  const changed = Object.entries(target).flatMap(([name, { since: _, ...spec }]) => {
    const before = Object.hasOwn(present, name) ? present[name] : undefined;
    const isSame = before !== undefined && isSameJson({ ...before, since: 0 }, { ...spec, since: 0 });
    return isSame ? [] : [[name, spec] as const];
  });
  return Object.fromEntries([...gone.map((name) => [name, null] as const), ...changed]);
}

/** @throws {ApiProblem} 403 or 422 */
function requireDeclarations(caller: Caller, state: ClusterState, declares: DeclaredChanges | null): void {
  for (const [name, role] of Object.entries(declares?.roles ?? {}))
    if (role !== null) requireRole(caller, name, role);
  for (const [name, database] of Object.entries(declares?.databases ?? {}))
    if (database !== null) requireDatabase(caller, state, name, database);
}
