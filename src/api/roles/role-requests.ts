/**
 * Checks a request for a role, merges it with the present declaration, and replaces the password by its
 * verifier.
 */

import { mapValues, ownProperty } from "../../base/records.ts";
import { isScramVerifier, SCRAM_ITERATIONS, SCRAM_SALT_BYTES, scramVerifier } from "../../base/scram.ts";
import { READ_SETTINGS } from "../../cluster/parameters/calls.ts";
import {
  adminOnlyRoleParts,
  mergedRole,
  validateRole,
  validateRoleName,
} from "../../cluster/roles/check-role.ts";
import { type RoleSpec, roleSpecOf } from "../../cluster/roles/declared.ts";
import { validateRotation, withRotationStateCarriedOver } from "../../cluster/roles/login-pair.ts";
import { defaultHidingRule, type HidingRule, MASK } from "../../cluster/spec/secrets.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type Caller, includesScope, scopesText } from "../http/access.ts";
import type { ClusterCall } from "../http/endpoint.ts";
import { parseInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { lacksScope } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { unmaskedValues } from "../spec/masked-values.ts";
import { invalidDeclarationProblem, needsAdminProblem, settingsAsTexts } from "./declare.ts";
import type { RoleRequest } from "./role-documents.ts";
import { presentVerifiers, reusableVerifier } from "./same-password.ts";

type RoleFields = Omit<RoleSpec, "since">;

export async function roleSpecsFromRequests(
  ports: ApiPorts,
  caller: Caller,
  state: ClusterState,
  requests: Readonly<Record<string, RoleRequest | null>>,
  isReplaced: boolean,
): Promise<Readonly<Record<string, RoleFields | null>>> {
  const entries = Object.entries(requests);
  const verifiers = await verifiersOf(ports, caller, state, entries);
  const specs: (readonly [string, RoleFields | null])[] = [];
  for (const [name, request] of entries) {
    const badName = validateRoleName(name);
    if (badName !== null) throw invalidDeclarationProblem("role", name, `${badName}`);
    if (request === null) {
      specs.push([name, null]);
      continue;
    }
    const password = verifiers.get(name) ?? request.password;
    const verifier = password === undefined ? {} : { password };
    const present = roleSpecOf(state.spec.declared, name);
    const change = { ...roleFieldsOf(name, request, present, defaultHidingRule(state)), ...verifier };
    const merged = withRotationStateCarriedOver(present, mergedRole(isReplaced ? null : present, change));
    requireValidRole(caller, name, merged);
    specs.push([name, includesScope(caller.scopes, "admin") ? { ...merged, isTrusted: true } : merged]);
  }
  return Object.fromEntries(specs);
}

/** Returns the spec with a verifier in place of each role's password. */
export async function withVerifiers<Body extends { readonly declared?: DeclaredBody | null }>(
  { ports, caller, state }: Pick<ClusterCall, "ports" | "caller" | "state">,
  body: Body,
): Promise<Body> {
  // The scope is checked first, because hashing is slow on purpose, and because the result reveals whether a
  // password is the present one.
  if (!includesScope(caller.scopes, "access"))
    throw lacksScope(`Passwords need a token of scope 'access'; this one has ${scopesText(caller)}.`);
  const { roles } = body.declared ?? {};
  if (roles === undefined) return body;
  const sent = Object.entries(roles).filter(([, { password }]) => password !== MASK);
  const verifiers = await verifiersOf(ports, caller, state, sent);
  const hashedRoles = mapValues(roles, (role, name) => {
    const password = verifiers.get(name);
    return password === undefined ? role : { ...role, password };
  });
  return { ...body, declared: { ...body.declared, roles: hashedRoles } };
}

interface DeclaredBody {
  readonly roles?: Readonly<Record<string, RoleRequest>>;
}

/**
 * Returns a verifier, by role name, for each request that has a password in plain text. A role's present
 * verifier is reused if it matches.
 */
async function verifiersOf(
  ports: ApiPorts,
  caller: Caller,
  state: ClusterState,
  requests: readonly (readonly [string, RoleRequest | null])[],
): Promise<ReadonlyMap<string, string>> {
  const plainPasswords = requests.flatMap(([name, each]) =>
    isPlainPassword(each?.password) ? [[name, each.password] as const] : [],
  );
  const iterations = plainPasswords.length > 0 ? await scramIterations(ports, state) : SCRAM_ITERATIONS;
  const storedVerifiers = await presentVerifiers(
    ports,
    readSnapshot(ports),
    caller,
    plainPasswords.map(([name]) => name),
  );
  const verifiers = new Map<string, string>();
  for (const [name, password] of plainPasswords) {
    const reusedVerifier = await reusableVerifier(storedVerifiers.get(name), password, iterations);
    verifiers.set(name, reusedVerifier ?? (await asVerifier(ports, name, password, iterations)));
  }
  return verifiers;
}

/** @throws {ApiProblem} 422 if PostgreSQL cannot have such a role, 403 if the change needs `admin`. */
export function requireValidRole(caller: Caller, name: string, role: RoleFields): void {
  const flaw = validateRoleName(name) ?? validateRole(role) ?? validateRotation(name, role);
  if (flaw !== null) throw invalidDeclarationProblem("role", name, flaw);
  const adminOnlyParts = adminOnlyRoleParts(role);
  if (adminOnlyParts.length > 0 && !includesScope(caller.scopes, "admin"))
    throw needsAdminProblem(name, adminOnlyParts, caller);
}

function isPlainPassword(password: string | null | undefined): password is string {
  return typeof password === "string" && !isScramVerifier(password);
}

/**
 * Converts a request to the fields of a declaration, without its password, and with the present value in
 * place of each masked setting.
 * @throws {ApiProblem} 422 for an invalid time or mask.
 */
export function roleFieldsOf(
  name: string,
  request: RoleRequest,
  present: RoleSpec | null,
  hides?: HidingRule,
): RoleFields {
  const { state, validUntil, password: _, settings, databaseSettings, ...rest } = request;
  const databases = mapValues(databaseSettings ?? {}, (each, database) =>
    unmaskedValues(settingsAsTexts(each), ownProperty(present?.databaseSettings, database), hides),
  );
  return {
    ...rest,
    ...(state === "absent" ? { isAbsent: true } : {}),
    ...(validUntil === undefined
      ? {}
      : { validUntil: validUntil === null ? null : parseValidUntil(name, validUntil) }),
    ...(settings && { settings: unmaskedValues(settingsAsTexts(settings), present?.settings, hides) }),
    ...(databaseSettings === undefined ? {} : { databaseSettings: databases }),
  };
}

/**
 * Returns the verifier to store for a password. A verifier is returned unchanged.
 * @throws {ApiProblem} 422 for an MD5 hash, or for a password that no client can send.
 */
export async function verifierOf(ports: ApiPorts, state: ClusterState, name: string, password: string) {
  const iterations = isPlainPassword(password) ? await scramIterations(ports, state) : SCRAM_ITERATIONS;
  return asVerifier(ports, name, password, iterations);
}

async function asVerifier<P extends string | null>(
  ports: ApiPorts,
  name: string,
  password: P,
  iterations: number,
): Promise<P | string> {
  if (!isPlainPassword(password)) return password;
  if (/^md5[0-9a-f]{32}$/.test(password))
    throw invalidDeclarationProblem(
      "role",
      name,
      "this is an MD5 hash, from which no SCRAM verifier can be computed: send the password, or a verifier (SCRAM-SHA-256$…)",
    );
  if (password.includes("\u0000"))
    throw invalidDeclarationProblem(
      "role",
      name,
      "the password contains a NUL character, which no client can send",
    );
  return scramVerifier(password, ports.newSalt(SCRAM_SALT_BYTES), iterations);
}

/** Returns the primary's `scram_iterations`, or PostgreSQL's default if the primary does not answer. */
async function scramIterations(ports: ApiPorts, { reign }: ClusterState): Promise<number> {
  if (reign === null) return SCRAM_ITERATIONS;
  const answer = await ports.ask(reign.primaryId, READ_SETTINGS, { names: ["scram_iterations"] });
  const setting = answer.ok
    ? answer.value.settings.find(({ name }) => name === "scram_iterations")
    : undefined;
  return setting === undefined ? SCRAM_ITERATIONS : Number(setting.setting);
}

function parseValidUntil(name: string, text: string): string {
  const at = parseInstant(text);
  if (!at.ok) throw invalidDeclarationProblem("role", name, `validUntil ${at.error}`);
  return new Date(at.value).toISOString();
}
