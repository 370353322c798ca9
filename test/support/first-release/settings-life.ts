/** What operators want, what is declared of roles and databases, and what members note of their hosts. */
import type { Change } from "../../../src/cluster/command.ts";
import type { HbaRule } from "../../../src/cluster/hba/hba-rule.ts";
import type { RoleSpec } from "../../../src/cluster/roles/declared.ts";
import {
  type ClusterSpec,
  DEFAULT_ASYNC,
  DEFAULT_QUORUM,
  DEFAULT_SPEC,
  TIMING_PROFILES,
} from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  FOR_EVER_MS,
  formed,
  generation,
  id,
  initialized,
  joined,
  Life,
  LONG_PAST_MS,
  member,
  promoted,
} from "./life.ts";

function spec(
  of: number,
  wanted: ClusterSpec,
  more: Partial<Extract<Change, { kind: "change-spec" }>> = {},
): Change {
  return { kind: "change-spec", generation: generation(of), spec: wanted, ...more };
}

function rule(name: string, more: Partial<HbaRule> = {}): HbaRule {
  return {
    name,
    type: "hostssl",
    databases: ["sales"],
    users: ["app"],
    address: "10.0.0.0/8",
    method: "ldap",
    ...more,
  };
}

/** `count` roles with names in a row. */
export function roles(
  count: number,
  role: Omit<RoleSpec, "since"> = { login: true },
): Record<string, RoleSpec> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, at) => [`r${at.toString().padStart(5, "0")}`, { ...role, since: 1 }]),
  );
}

export function settingsLife(): Life {
  const life = new Life().leader(formed(4), ...initialized(), appointed(1, 0, []), promoted(1));
  const parameters = Object.fromEntries(
    Array.from({ length: 25 }, (_, at) => [`app.setting_${at}`, `${at}`]),
  );
  const first: ClusterSpec = {
    ...DEFAULT_SPEC,
    durability: { ...DEFAULT_QUORUM, synchronousStandbys: 2, staleReads: "refuse", acrossZones: true },
    timing: TIMING_PROFILES.wan,
  };
  const rules = [
    rule("one", { options: { ldapbindpasswd: "never shown", ldapserver: "ldap.example.org" } }),
    rule("two", { comment: "c".repeat(400) }),
  ];
  const access: ClusterSpec = { ...DEFAULT_SPEC, access: { revision: 4, hba: rules } };
  life.ann(
    spec(7, DEFAULT_SPEC),
    spec(1, first),
    // A shorter lease than one that may stand.
    spec(2, { ...DEFAULT_SPEC, durability: DEFAULT_ASYNC }),
    spec(3, {
      ...DEFAULT_SPEC,
      postgres: { parameters: { cluster: { ...parameters, "app.password": "hidden" } }, drift: "report" },
    }),
    spec(4, access),
    spec(5, { ...access, access: { revision: 5, hba: rules.toReversed() } }),
    spec(6, {
      ...access,
      access: { revision: 6, hba: [rule("one"), rule("new", { members: ["m1"] }), rule("two")] },
    }),
    // Without names their order counts.
    spec(7, {
      ...access,
      access: { revision: 7, hba: [1, 2, 3].map((at) => ({ ...rule(""), users: [`u${at}`] })) },
    }),
    spec(8, {
      ...access,
      access: { revision: 8, hba: [1, 4, 3].map((at) => ({ ...rule(""), users: [`u${at}`] })) },
    }),
    // As it is already: no version.
    spec(9, {
      ...access,
      access: { revision: 8, hba: [1, 4, 3].map((at) => ({ ...rule(""), users: [`u${at}`] })) },
    }),
  );
  // More values change than are told.
  const others = Object.fromEntries(Object.keys(parameters).map((name) => [name, "other"]));
  life.ann(
    spec(10, { ...DEFAULT_SPEC, postgres: { parameters: { cluster: parameters } } }),
    spec(11, { ...DEFAULT_SPEC, postgres: { parameters: { cluster: others } } }),
  );
  return life.leader(appointed(1, 1, []));
}

export function declaredLife(): Life {
  const life = new Life().leader(formed(4));
  const declare = (of: number, changes: Extract<Change, { kind: "declare" }>["changes"]): Change => ({
    kind: "declare",
    generation: generation(of),
    changes,
  });
  const certificate = (serial: string, role: string): Change => ({
    kind: "note-role-certificate",
    role,
    serial,
    authority: "f1",
    expiresAtMs: FOR_EVER_MS,
  });
  const names = Array.from({ length: 12 }, (_, at) => `r${at}`);
  const absent = Object.fromEntries(names.map((name) => [name, { isAbsent: true as const }]));
  life.ann(
    { kind: "note-declared", revision: 1 },
    declare(7, { roles: { app: { login: true } } }),
    declare(1, {
      roles: { app: { login: true, password: "SCRAM-SHA-256$4096:never shown" }, constructor: {} },
    }),
    declare(2, { databases: { sales: { owner: "app", extensions: { hstore: {} } } }, drift: "report" }),
    declare(3, { roles: Object.fromEntries(names.map((name) => [name, { login: true }])) }),
    { kind: "note-declared", revision: 9 },
    { kind: "note-declared", revision: 4 },
    { kind: "note-declared", revision: 4 },
    spec(4, { ...DEFAULT_SPEC, timing: TIMING_PROFILES.wan }, { keepsDeclared: true }),
    spec(5, DEFAULT_SPEC, { keepsDeclared: true, declares: { roles: { app: null } } }),
  );
  life.ann(
    { kind: "revoke-role-certificates", role: "r0", serial: null },
    certificate("0a", "r0"),
    certificate("0b", "r0"),
    certificate("0c", "r0"),
    certificate("0d", "other"),
    { kind: "revoke-role-certificates", role: "r0", serial: "0a" },
    { kind: "revoke-role-certificates", role: "r0", serial: "0f" },
    { kind: "revoke-role-certificates", role: "r0", serial: null },
    { kind: "revoke-role-certificates", role: "r0", serial: null },
    ...names.map((name, at) => certificate(`1${at}`, name)),
    // Whose certificates go with them.
    declare(6, { roles: absent }),
    certificate("2a", "r3"),
    declare(7, { roles: Object.fromEntries(names.map((name) => [name, null])) }),
    declare(8, { databases: { sales: null }, drift: "correct" }),
    declare(9, { roles: { one: { login: true } } }),
    declare(10, { roles: { one: null } }),
    spec(11, DEFAULT_SPEC, { declares: { roles: { two: { login: true } } } }),
  );
  return life;
}

export function notesLife(): Life {
  const hook = (number: number, isOk: boolean, detail: string): Change => ({
    kind: "note-hook",
    memberId: id(number),
    hook: "after-failover",
    isOk,
    attempts: 2,
    detail,
  });
  const drift = (number: number, place: "alter-system" | "file", isLeft: boolean): Change => ({
    kind: "note-drift",
    memberId: id(number),
    place,
    names: ["work_mem", "port"],
    isLeft,
  });
  const local = (accessId: string, what: "opened" | "closed"): Change => ({
    kind: "note-local-access",
    access: {
      id: accessId,
      session: "visit",
      what,
      who: "ann",
      systemUser: "root",
      reason: "nobody answered",
      atMs: LONG_PAST_MS,
      exitCode: what === "opened" ? null : 0,
      memberId: id(1),
    },
  });
  return new Life().leader(
    formed(4),
    ...joined(member(2)),
    hook(77, true, ""),
    hook(1, true, ""),
    hook(2, false, "exit code 3"),
    drift(77, "file", false),
    drift(1, "file", false),
    drift(1, "file", true),
    drift(1, "alter-system", false),
    drift(2, "alter-system", true),
    { kind: "note-powerful-roles", role: "guacamole_bg_1", names: ["eve", "mallory"] },
    local("l-1", "opened"),
    local("l-1", "opened"),
    local("l-2", "closed"),
  );
}
