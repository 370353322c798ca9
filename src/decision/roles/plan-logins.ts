/** The PostgreSQL roles of a declared role whose password is rotated (`roadmap/0013-login-pairs.md`). Pure. */
import type { ObservedCatalog, ObservedRole } from "../../cluster/roles/catalog.ts";
import type { Login, LoginPair, RoleSettings, RoleSpec } from "../../cluster/roles/declared.ts";
import { loginName, previousState } from "../../cluster/roles/login-pair.ts";

/** A role on the server, and its desired state. */
export interface RoleSubject {
  /** The declared role that it belongs to. */
  readonly item: string;
  readonly name: string;
  readonly spec: RoleSpec;
  /** Its desired state changed at this time by PostgreSQL's clock, without a command. */
  readonly dueAt?: string;
}

/** The server roles that a declared role needs. Most need only themselves. */
export function subjectsOf(item: string, spec: RoleSpec, observed: ObservedCatalog): readonly RoleSubject[] {
  const { logins, ...rest } = spec;
  if (logins === undefined) return [{ item, name: item, spec }];
  if (spec.isAbsent === true)
    return [...usedNames(item, logins), item].map((name) => ({ item, name, spec: rest }));
  const end = previousState(logins, observed.now);
  const ended = { ...ENDED, since: spec.since, ...trustOf(spec) };
  const dueAt = logins.previous.until;
  const subjects: RoleSubject[] = [];
  if (logins.previous.login !== "self") subjects.push({ item, name: item, spec: { ...rest, ...ENDED } });
  else if (end === "ended") subjects.push({ item, name: item, spec: { ...rest, ...ENDED }, dueAt });
  else subjects.push({ item, name: item, spec: { ...rest, ...good(logins, "self") } });
  const owner = observed.roles.get(item);
  for (const login of ["a", "b"] as const) {
    const name = loginName(item, login);
    const isPrevious = login === logins.previous.login;
    if (login === logins.newest || (isPrevious && end === "overlapping"))
      subjects.push({ item, name, spec: loginSpec(item, { ...rest, ...good(logins, login) }, owner) });
    // This login has ended. If somebody has dropped it, it is not created again.
    else if (isPrevious && observed.roles.has(name)) subjects.push({ item, name, spec: ended, dueAt });
  }
  return subjects;
}

/** Why a role with this name belongs to somebody else, in a sentence. Null: it does not exist, or is a login of this role. */
export function whyForeign({ item, name, spec }: RoleSubject, { roles }: ObservedCatalog): string | null {
  const present = roles.get(name);
  if (name === item || present === undefined || spec.password == null) return null;
  const isOurs = present.password === spec.password || present.memberOf.some(({ role }) => role === item);
  return isOurs
    ? null
    : `Another role has the name ${name}, which a login of ${item} needs for password rotation. Rename or drop that role. If it is meant to be that login, grant ${item} to it.`;
}

const ENDED = { login: false, password: null } as const;

function good(logins: LoginPair, login: Login) {
  const password = logins[`${login}Verifier` as const];
  return {
    validUntil: login === logins.newest ? null : logins.previous.until,
    ...(password === undefined ? {} : { password }),
  };
}

/** A login starts its sessions as the role, with all the role's settings. */
function loginSpec(role: string, spec: RoleSpec, owner: ObservedRole | undefined): RoleSpec {
  const { since, validUntil, password, settings, databaseSettings = {} } = spec;
  const databases: Record<string, RoleSettings> = {};
  for (const [name, each] of owner?.databaseSettings ?? []) databases[name] = Object.fromEntries(each);
  for (const [name, each] of Object.entries(databaseSettings))
    databases[name] = { ...databases[name], ...each };
  return {
    since,
    ...trustOf(spec),
    login: true,
    inherit: true,
    connectionLimit: spec.connectionLimit ?? owner?.connectionLimit ?? -1,
    ...(validUntil === undefined ? {} : { validUntil }),
    ...(password === undefined ? {} : { password }),
    memberOf: { [role]: "member" },
    settings: { ...Object.fromEntries(owner?.settings ?? []), ...settings, role },
    databaseSettings: databases,
  };
}

function trustOf({ isTrusted }: RoleSpec): { readonly isTrusted?: true } {
  return isTrusted === true ? { isTrusted } : {};
}

function usedNames(role: string, { newest, previous }: LoginPair): readonly string[] {
  const used: readonly Login[] = [newest, previous.login];
  return used.filter((login) => login !== "self").map((login) => loginName(role, login));
}
