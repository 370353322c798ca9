/** Secrets are found by where they stand, names are shown whatever they are: in the trail, in versions, and in the whole. */

import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { hidingRuleForCaller } from "../../../../src/api/parameters/hiding-rules.ts";
import { describeBlame, describeChanges } from "../../../../src/api/spec/describe-versions.ts";
import { describeSpec } from "../../../../src/api/spec/spec-body.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Scope } from "../../../../src/cluster/identity/identity.ts";
import type { DatabaseSpec, RoleSpec } from "../../../../src/cluster/roles/declared.ts";
import {
  defaultHidingRule,
  masked,
  SPEC_LAYOUT,
  STATE_LAYOUT,
  unmasked,
} from "../../../../src/cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../../../src/cluster/spec/spec.ts";
import { changesBetween } from "../../../../src/cluster/spec/spec-history.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { M1, stateOf } from "../../api/fixture.ts";

/** Nothing else holds this text. */
const HUSH = "hush-value-9f3c";
const WORDS = ["secret", "password", "passphrase", "verifier", "hash", "privatekey", "api_token"];

const name = fc
  .tuple(fc.constantFrom("", "app_", "x"), fc.constantFrom(...WORDS), fc.stringMatching(/^[a-z0-9_]{0,6}$/))
  .map((parts) => parts.join(""));
const named = <T>(each: fc.Arbitrary<T>) => fc.dictionary(name, each, { minKeys: 1, maxKeys: 3 });

/** Settings with secrets in every way that they come in, and one without. */
const settings = fc.constant({
  work_mem: "64MB",
  "app.api_secret": HUSH,
  "app.conninfo": `host=a password=${HUSH}`,
  "app.url": `postgres://u:${HUSH}@h/db`,
});
const role: fc.Arbitrary<RoleSpec> = fc.record({
  since: fc.constant(1),
  login: fc.boolean(),
  password: fc.constant(`SCRAM-SHA-256$4096:${HUSH}`),
  logins: fc.constant({
    newest: "a" as const,
    previous: { login: "self" as const, until: "2027-01-01T00:00:00.000Z" },
    selfVerifier: HUSH,
    aVerifier: HUSH,
  }),
  memberOf: named(fc.constantFrom("member" as const, "admin" as const)),
  settings,
  databaseSettings: named(settings),
});
const database: fc.Arbitrary<DatabaseSpec> = fc.record({
  since: fc.constant(1),
  owner: name,
  settings,
  extensions: named(fc.constantFrom(null, { version: "1.0" })),
  schemas: named(name.map((owner) => ({ owner, privileges: { [owner]: ["usage" as const] } }))),
  privileges: named(fc.constant(["connect" as const])),
});
const rule = name.map((user) => ({
  name: user,
  type: "host" as const,
  databases: [user],
  users: [user],
  address: "all",
  method: "radius",
  options: { radiusservers: "10.0.0.9", radiussecrets: HUSH },
}));
const spec: fc.Arbitrary<ClusterSpec> = fc
  .record({ roles: named(role), databases: named(database), hba: fc.array(rule, { maxLength: 3 }) })
  .map(({ roles, databases, hba }) => ({
    ...SHORT_SPEC,
    postgres: {
      parameters: {
        cluster: { ssl_passphrase_command: HUSH, work_mem: "1MB" },
        members: { [M1 as MemberId]: { "app.api_secret": HUSH } },
      },
    },
    access: { revision: 1, hba },
    declared: { revision: 1, roles, databases },
  }));

function namesIn({ declared, access }: ClusterSpec): readonly string[] {
  const { roles = {}, databases = {} } = declared ?? {};
  return [
    ...Object.entries(roles).flatMap(([each, { memberOf = {}, databaseSettings = {} }]) => [
      each,
      ...Object.keys(memberOf),
      ...Object.keys(databaseSettings),
    ]),
    ...Object.entries(databases).flatMap(
      ([each, { owner = "", extensions = {}, schemas = {}, privileges = {} }]) => [
        each,
        owner,
        ...Object.keys(extensions),
        ...Object.keys(schemas),
        ...Object.keys(privileges),
      ],
    ),
    ...(access?.hba ?? []).flatMap(({ users }) => users),
  ];
}

/** The values beside the names: none of them may be a mask that is no secret. */
const PLAIN = ['"login":', '"work_mem":"64MB"', '"version":"1.0"'];

function stateWith(wished: ClusterSpec): ClusterState {
  return stateOf({ spec: wished });
}

const command = (wished: ClusterSpec, state: ClusterState) => ({
  id: "c",
  atMs: 1,
  by: "local",
  asked: { address: null, request: "PUT /v1/spec" },
  change: { kind: "change-spec", generation: state.generation, spec: wished } as const,
});

describe("secrets are masked and names are shown", () => {
  test("in all settings, for every caller", async () => {
    await fc.assert(
      fc.property(
        spec,
        fc.constantFrom<Scope[]>("viewer", "operator", "access", "admin"),
        (wished, scope) => {
          const state = stateWith(wished);
          const hides = hidingRuleForCaller({
            caller: { by: "x", scopes: [scope], asked: { address: null, request: "GET" } },
            state,
          });
          const whole = JSON.stringify(describeSpec(state, wished, hides));
          const came = JSON.stringify(describeChanges(state, changesBetween(SHORT_SPEC, wished), hides));
          const went = JSON.stringify(describeChanges(state, changesBetween(wished, SHORT_SPEC), hides));
          const blamed = JSON.stringify(describeBlame(state, "", hides));
          for (const text of [
            whole,
            came,
            went,
            blamed,
            JSON.stringify(masked(wished, SPEC_LAYOUT, hides)),
          ]) {
            expect(text).not.toContain(HUSH);
            for (const each of namesIn(wished)) expect(text).toContain(each);
          }
          for (const each of PLAIN.slice(0, 2)) expect(whole).toContain(each);
        },
      ),
      { numRuns: 60 },
    );
  });

  test("in the audit trail of a role or a database that is added or removed", async () => {
    await fc.assert(
      fc.property(name, role, database, (each, role, other) => {
        const declared = { revision: 1, roles: { [each]: role }, databases: { [each]: other } };
        const wished = { ...SHORT_SPEC, declared };
        for (const [from, to] of [
          [SHORT_SPEC, wished],
          [wished, SHORT_SPEC],
          [wished, { ...wished, declared: { ...declared, roles: { other: role } } }],
        ] as const) {
          const state = stateWith(from);
          const { events } = apply(state, command(to, state));
          const values = events.flatMap(({ audit }) => audit?.values ?? []);
          const text = JSON.stringify(values);
          expect(values.length).toBeGreaterThan(0);
          expect(text).not.toContain(HUSH);
          expect(text).toContain(each);
          // What is told of it is told, not hidden as a whole.
          expect(text).toMatch(/login/);
        }
      }),
      { numRuns: 60 },
    );
  });

  test("in the whole state", () => {
    const state = stateOf();
    const text = JSON.stringify(masked(state, STATE_LAYOUT, defaultHidingRule(state)));
    for (const { secretHash } of [...state.tokens, ...state.joinTokens])
      expect(text).not.toContain(secretHash);
    expect(text).not.toContain("PRIVATE-KEY");
    expect(text).toContain("BEGIN CERTIFICATE");
  });

  test("privileges on a table are shown, whatever the names of the table and the role", () => {
    const grants = { secret_reader: ["select"], public: [] };
    const defaultPrivileges = { password_owner: { tables: grants, sequences: grants, functions: grants } };
    const objects = { user_passwords: grants, "*": grants };
    const schemas = {
      passwords: { privileges: grants, tables: objects, functions: objects, defaultPrivileges },
    };
    const wished = {
      declared: { databases: { secret_db: { privileges: grants, schemas, defaultPrivileges } } },
    };
    expect(masked(wished, SPEC_LAYOUT, defaultHidingRule({}))).toEqual(wished);
  });

  test("an unlisted field is masked if its name sounds secret", () => {
    const later = { declared: { roles: { secret_app: { nextPassword: HUSH, rotates: "daily" } } } };
    expect(masked(later, SPEC_LAYOUT, defaultHidingRule({}))).toEqual({
      declared: { roles: { secret_app: { nextPassword: "***", rotates: "daily" } } },
    });
  });
});

describe("a mask that is sent back", () => {
  test.each<[string, string, string | undefined, string | null]>([
    ["work_mem", "64MB", undefined, "64MB"],
    ["archive_command", "***", "cp %p /a", "cp %p /a"],
    ["archive_command", "***", undefined, null],
    ["archive_command", "cp %p /b", "cp %p /a", "cp %p /b"],
    ["app.api_secret", "***", HUSH, HUSH],
    ["app.conninfo", "host=a password=***", `host=a password=${HUSH}`, `host=a password=${HUSH}`],
    ["app.conninfo", "host=b password=***", `host=a password=${HUSH}`, null],
  ])("%s %s, where %s is present, means %s", (_parameter, given, present, meant) =>
    expect(unmasked(given, present)).toBe(meant),
  );
});
