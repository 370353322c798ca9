/**
 * Derives the PostgreSQL roles that a declared role needs. A role whose password is rotated has two login
 * roles besides itself, such as `app_a` and `app_b` (`roadmap/0013-login-pairs.md`). The functions are pure.
 */
import type { ObservedCatalog, ObservedRole } from "../../cluster/roles/catalog.ts";
import type { Login, LoginPair, RoleSettings, RoleSpec } from "../../cluster/roles/declared.ts";
import { earlierOf, loginName, previousLoginState, usedLoginNames } from "../../cluster/roles/login-pair.ts";

/** A role on the server, with its desired state. */
export interface ServerRoleSpec {
  /** The name of the declared role that this server role belongs to. */
  readonly item: string;
  readonly name: string;
  readonly spec: RoleSpec;
  /**
   * The time, by PostgreSQL's clock, at which the desired state changed without a command, because the old
   * password expired.
   */
  readonly dueAt?: string;
}

/**
 * Returns the server roles that a declared role needs. Without password rotation, that is only the role
 * itself.
 */
export function serverRolesOf(
  item: string,
  spec: RoleSpec,
  observed: ObservedCatalog,
): readonly ServerRoleSpec[] {
  const { logins, ...rest } = spec;
  const { validUntil = null } = spec;
  if (logins === undefined) return [{ item, name: item, spec }];
  if (spec.isAbsent === true) {
    const ownLogins = usedLoginNames(item, logins).filter((name) =>
      isLoginOf(item, observed.roles.get(name)),
    );
    return [...ownLogins, item].map((name) => ({ item, name, spec: rest }));
  }
  const overlapState = previousLoginState(logins, observed.now);
  const lockedSpec = { ...LOCKED_ATTRIBUTES, since: spec.since, ...isTrustedFieldOf(spec) };
  const dueAt = logins.previous.until;
  const serverRoles: ServerRoleSpec[] = [];
  if (logins.previous.login !== "self")
    serverRoles.push({ item, name: item, spec: { ...rest, ...LOCKED_ATTRIBUTES } });
  else if (overlapState === "ended")
    serverRoles.push({ item, name: item, spec: { ...rest, ...LOCKED_ATTRIBUTES }, dueAt });
  else
    serverRoles.push({
      item,
      name: item,
      spec: { ...rest, ...passwordAttributesOf(logins, "self", validUntil) },
    });
  const observedRole = observed.roles.get(item);
  for (const login of ["a", "b"] as const) {
    const name = loginName(item, login);
    const observedLogin = observed.roles.get(name);
    const isPrevious = login === logins.previous.login;
    const isLeftOver = logins.previous.login === "self" && logins.bVerifier !== undefined;
    if (login === logins.newest || (isPrevious && overlapState === "overlapping"))
      serverRoles.push({
        item,
        name,
        spec: loginSpec(
          item,
          { ...rest, ...passwordAttributesOf(logins, login, validUntil) },
          observedRole,
          observedLogin,
        ),
      });
    // The old login has expired, and is locked. If somebody has dropped it, it is not created again.
    else if (observedLogin === undefined) continue;
    else if (overlapState === "ended" && (isPrevious || isLeftOver))
      serverRoles.push({ item, name, spec: lockedSpec, dueAt });
    // The login that a forgotten rotation has left works during the overlap, unless it was locked or has expired.
    else if (isLeftOver) {
      const until = earlierOf(logins.previous.until, validUntil);
      const hasExpired = observedLogin.validUntil !== null && observedLogin.validUntil <= observed.now;
      const limits = {
        ...(spec.login === false && { login: false }),
        ...(!hasExpired && { validUntil: until }),
      };
      serverRoles.push({ item, name, spec: { since: spec.since, ...isTrustedFieldOf(spec), ...limits } });
    }
  }
  return serverRoles;
}

/** Checks whether a server role is a login of `item`. Its setting `role` still shows that after `item` is dropped. */
function isLoginOf(item: string, observed: ObservedRole | undefined): boolean {
  return (
    observed?.settings.get("role") === item || observed?.memberOf.some(({ role }) => role === item) === true
  );
}

/**
 * Returns a sentence if an unrelated role has the name that a login needs. Returns null if no role has the
 * name, or if the existing role is this login.
 */
export function whyLoginNameTaken(
  { item, name, spec }: ServerRoleSpec,
  { roles }: ObservedCatalog,
): string | null {
  const present = roles.get(name);
  if (name === item || present === undefined || spec.password == null) return null;
  return present.password === spec.password || isLoginOf(item, present)
    ? null
    : `Another role has the name ${name}, which a login of ${item} needs for password rotation. Rename or drop that role. If it is meant to be that login, grant ${item} to it.`;
}

/** The attributes of a role that can no longer log in. */
const LOCKED_ATTRIBUTES = { login: false, password: null } as const;

/**
 * Returns the expiry and, if it is known, the verifier of a login whose password is in use.
 * @param validUntil the role's own expiry, which no login outlasts.
 */
function passwordAttributesOf(logins: LoginPair, login: Login, validUntil: string | null) {
  const password = logins[`${login}Verifier` as const];
  return {
    validUntil: login === logins.newest ? validUntil : earlierOf(logins.previous.until, validUntil),
    ...(password == null ? {} : { password }),
  };
}

/**
 * Returns the desired state of a login. A login starts its sessions as the declared role, and has the
 * lock and exactly the settings of that role.
 */
function loginSpec(
  role: string,
  spec: RoleSpec,
  observedRole: ObservedRole | undefined,
  observedLogin: ObservedRole | undefined,
): RoleSpec {
  const { since, validUntil, password, settings, databaseSettings = {} } = spec;
  const databases: Record<string, RoleSettings> = {};
  for (const [name, each] of observedLogin?.databaseSettings ?? []) databases[name] = resetsOf(each);
  for (const [name, each] of observedRole?.databaseSettings ?? [])
    databases[name] = { ...databases[name], ...Object.fromEntries(each) };
  for (const [name, each] of Object.entries(databaseSettings))
    databases[name] = { ...databases[name], ...each };
  return {
    since,
    ...isTrustedFieldOf(spec),
    login: spec.login !== false,
    inherit: true,
    connectionLimit: spec.connectionLimit ?? observedRole?.connectionLimit ?? -1,
    ...(validUntil === undefined ? {} : { validUntil }),
    ...(password === undefined ? {} : { password }),
    memberOf: { [role]: "member" },
    settings: {
      ...resetsOf(observedLogin?.settings),
      ...Object.fromEntries(observedRole?.settings ?? []),
      ...settings,
      role,
    },
    databaseSettings: databases,
  };
}

function resetsOf(settings: ReadonlyMap<string, string> = new Map()): RoleSettings {
  return Object.fromEntries([...settings.keys()].map((name) => [name, null]));
}

function isTrustedFieldOf({ isTrusted }: RoleSpec): { readonly isTrusted?: true } {
  return isTrusted === true ? { isTrusted } : {};
}
