import { describe, expect, test } from "bun:test";
import { truncateEntryValues } from "../../../../src/agent/history/syslog-message.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { AuditedChange, Change, Command } from "../../../../src/cluster/command.ts";
import { FEATURE_LEVEL } from "../../../../src/cluster/feature-level.ts";
import { maskAudited } from "../../../../src/cluster/history/mask-audited.ts";
import { defaultHidingRule } from "../../../../src/cluster/spec/secrets.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState, id, member, SHORT_SPEC } from "../../../support/situation.ts";

const TOKEN = { id: "t1", name: "ann", secretHash: "ab", scope: "admin", createdAtMs: 0 } as const;
const STATE = clusterState({ tokens: [TOKEN] });
const ASKED = { address: "10.0.0.9", request: "POST /v1/x" } as const;

function command(change: Change, over: Partial<Command> = {}): Command {
  return { id: "c", atMs: 1_000, by: "t1", change, asked: ASKED, ...over };
}

function entriesOf(state: ClusterState | null, wanted: Command): readonly AuditedChange[] {
  return apply(state, wanted).events.flatMap(({ audit }) => (audit === undefined ? [] : [audit]));
}

function entryOf(change: Change, state = STATE): AuditedChange {
  const [entry, ...more] = entriesOf(state, command(change));
  if (entry === undefined || more.length > 0) throw new Error("must be one entry");
  return entry;
}

describe("the audit trail", () => {
  test("shows who changed what from where, with the old and the new value", () => {
    const spec = {
      ...SHORT_SPEC,
      durability: { mode: "quorum", synchronousStandbys: 2, onQuorumLoss: "block" } as const,
    };
    const { generation } = STATE;
    expect(entryOf({ kind: "change-spec", generation, spec })).toEqual({
      kind: "change-spec",
      byName: "ann",
      ...ASKED,
      values: [
        { path: "generation", before: String(generation), after: String(generation + 1) },
        { path: "spec.durability.synchronousStandbys", before: "1", after: "2" },
      ],
      untold: 0,
    });
  });

  test("uses names for members and tokens, and shows what was added or removed", () => {
    const { values } = entryOf({ kind: "set-member-tags", memberId: id("m2"), tags: { zone: "a" } });
    expect(values).toEqual([{ path: "members.m2.tags.zone", before: null, after: '"a"' }]);
    expect(entryOf({ kind: "revoke-token", tokenId: "t1" }).values).toEqual([
      {
        path: "tokens.ann",
        before: '{"id":"t1","name":"ann","secretHash":"***","scope":"admin","createdAtMs":0}',
        after: null,
      },
    ]);
  });

  test("never holds a secret or the hash of one", () => {
    const made = entryOf({ kind: "create-token", tokenId: "t2", secretHash: "cafe01", scope: "viewer" });
    const join = entryOf({ kind: "create-join-token", tokenId: "j", secretHash: "cafe02", expiresAtMs: 9 });
    expect(made.values[0]?.path).toBe("tokens.t2");
    expect(JSON.stringify([made, join])).not.toContain("cafe0");
    const spec = {
      ...SHORT_SPEC,
      extra: {
        password: "cafe03",
        conninfo: "host=a password=cafe04 user=b",
        quoted: "password = 'cafe05 cafe06' x",
        url: "postgres://u:cafe07@h/db",
        roles: [{ name: "app", verifier: "cafe08" }],
        password_encryption: "scram-sha-256",
      },
    };
    const { generation } = STATE;
    const { values } = entryOf({ kind: "change-spec", generation, spec });
    expect(JSON.stringify(values)).not.toContain("cafe0");
    expect(JSON.stringify(values)).toContain("scram-sha-256");
    expect(JSON.stringify(values)).toContain("host=a password=*** user=b");
  });

  test("shows of an ordered list what was added and removed", () => {
    const rules = ["a", "b", "c", "d"].map((user) => ({ user, method: "scram-sha-256" }));
    const [a, b, c, d] = rules;
    const changed = (rules: readonly unknown[] | undefined, to: readonly unknown[]) => {
      const before = { ...STATE, spec: { ...SHORT_SPEC, ...(rules === undefined ? {} : { rules }) } };
      const spec = { ...SHORT_SPEC, rules: to };
      const { values } = entryOf({ kind: "change-spec", generation: STATE.generation, spec }, before);
      return values
        .slice(1)
        .map(({ path, before: was, after: is }) => `${path} ${was?.[9] ?? "-"} ${is?.[9] ?? "-"}`);
    };
    expect(changed([a, b, d], [a, b, c, d])).toEqual(["spec.rules[2] - c"]);
    expect(changed([a, b, c, d], [a, d])).toEqual(["spec.rules[1] b -", "spec.rules[2] c -"]);
    expect(changed([a, b, d], [a, c, d])).toEqual(["spec.rules[1] b c"]);
    expect(changed(undefined, [a])).toEqual(["spec.rules[0] - a"]);
    expect(changed([a, a], [a, a, a])).toEqual(["spec.rules[2] - a"]);
    expect(changed([a], [])).toEqual(["spec.rules[0] a -"]);
    const named = [{ id: "rule-one" }, { id: "rule-two" }];
    expect(changed(named, named.toReversed())).toEqual(["spec.rules e o"]);
  });

  test("treats a member's name as a name, whatever it is", () => {
    for (const name of ["constructor", "valueof", "__proto__"]) {
      const state = { ...STATE, members: [...STATE.members, member(name, { data: "none" })] };
      const change = { kind: "mark-data-ready", memberId: member(name).id } as const;
      expect(entryOf(change, state).values).toEqual([
        { path: `members.${name}.data`, before: '"none"', after: '"ready"' },
      ]);
      const added: ClusterState = {
        ...STATE,
        joinTokens: [{ id: "j", secretHash: "h", expiresAtMs: 9_000, usedBy: null }],
      };
      const { values } = entryOf({ kind: "add-member", member: member(name), joinTokenId: "j" }, added);
      expect(values.map(({ path }) => path)).toEqual(["joinTokens.j.usedBy", `members.${name}`]);
    }
  });

  test("does not contain refused changes, nor changes that nobody requested", () => {
    const pause = { kind: "pause", reason: "x" } as const;
    const paused = { ...STATE, pauses: [{ reason: "x", by: "t1", atMs: 0 }] };
    expect(entriesOf(STATE, command(pause))).toHaveLength(1);
    expect(entriesOf(paused, command(pause))).toEqual([]);
    const { asked: _asked, ...byItself } = command(pause);
    expect(entriesOf(STATE, byItself)).toEqual([]);
  });

  test("begins with the forming of the cluster", () => {
    const form: Change = {
      kind: "form",
      clusterId: STATE.clusterId,
      name: "test",
      spec: SHORT_SPEC,
      authority: { certificatePem: "", privateKeyPem: "k" },
      member: member("m1", { data: "none" }),
      token: TOKEN,
      featureLevel: FEATURE_LEVEL,
    };
    const [entry] = entriesOf(null, command(form, { by: "local", asked: { ...ASKED, address: null } }));
    expect(entry).toMatchObject({ kind: "form", byName: null, address: null, values: [] });
  });
});

describe.each([
  "archive_command",
  "restore_command",
  "shell.command",
  "app.dsn",
  "sync.conninfo",
  "app.hook_url",
])("a key in %s", (name) => {
  const specWith = (value: string): ClusterState["spec"] => {
    const values = { [name]: value, work_mem: "1MB" };
    return {
      ...SHORT_SPEC,
      postgres: { parameters: { cluster: values, members: { [id("m2")]: values } } },
      declared: {
        revision: 1,
        roles: { app: { since: 1, settings: values, databaseSettings: { shop: values } } },
      },
    };
  };
  const [short, long] = [specWith('KEY="hush" push'), specWith(`KEY=hush ${'"hush'.repeat(100)}`)];
  const storedValues = () =>
    [
      [SHORT_SPEC, short],
      [short, long],
      [long, SHORT_SPEC],
    ].flatMap(([before = SHORT_SPEC, spec = SHORT_SPEC]) => {
      const state = { ...STATE, spec: before };
      return entryOf({ kind: "change-spec", generation: state.generation, spec }, state).values;
    });

  test("is not stored", () => {
    const stored = JSON.stringify(storedValues());
    expect(stored).toContain(name);
    expect(stored).not.toContain("hush");
  });

  test("is masked when it is read, if it was stored", () => {
    const json = (value: unknown) => JSON.stringify(value);
    const stored = [
      { path: "spec.postgres", before: null, after: json(short.postgres) },
      { path: "spec.declared", before: json(short.declared), after: `${json(long.declared).slice(0, 300)}…` },
      { path: `spec.postgres.parameters.members.m2.${name}`, before: json("hush"), after: null },
      { path: `spec.declared.roles.app.settings.${name}`, before: json("hush"), after: null },
      { path: `spec.declared.roles.app.databaseSettings.shop.${name}`, before: null, after: json("hush") },
    ];
    const read = json(stored.map((value) => maskAudited(value, defaultHidingRule({}))));
    expect(read).toContain("1MB");
    expect(read).not.toContain("hush");
  });
});

describe("a large change", () => {
  const entriesBetween = (before: object, after: object) =>
    entriesOf(
      { ...STATE, spec: { ...SHORT_SPEC, ...before } },
      command({ kind: "change-spec", generation: STATE.generation, spec: { ...SHORT_SPEC, ...after } }),
    );
  const declared = (count: number, role: object) => ({
    declared: {
      revision: 1,
      roles: Object.fromEntries(
        Array.from({ length: count }, (_, at) => [`größe${at}`, { since: 1, ...role }]),
      ),
    },
  });

  test("is spread over numbered entries, each of which syslog gets whole", () => {
    const entries = entriesBetween(declared(300, { login: true }), declared(300, { login: false }));
    const paths = entries.flatMap(({ values }) => values.map(({ path }) => path));
    expect(new Set(paths.filter((path) => path.endsWith(".login"))).size).toBe(300);
    expect(entries.map(({ part }) => part)).toEqual(
      entries.map((_, at) => ({ number: at + 1, count: entries.length })),
    );
    for (const entry of entries) expect(truncateEntryValues(entry, 7_500)).toEqual({ ...entry, untold: 0 });
  });

  test("names every role of the largest spec when all are added, and masks their passwords", () => {
    const password = "SCRAM-SHA-256$4096:cafe01$cafe02:cafe03";
    const entries = entriesBetween({}, declared(20_000, { login: true, password, memberOf: ["readers"] }));
    const text = JSON.stringify(entries);
    expect(new Set(text.match(/größe\d+/g)).size).toBe(20_000);
    expect(text).not.toContain("cafe0");
  });

  test("shows every item of a list that is removed with its section", () => {
    const rules = Array.from({ length: 100 }, (_, at) => ({ users: [`user${at}`], method: "scram-sha-256" }));
    const text = JSON.stringify(entriesBetween({ extra: { rules } }, {}));
    expect(new Set(text.match(/user\d+/g)).size).toBe(100);
    expect(text).not.toContain("…");
  });

  test("is limited, and then says how many values it omits", () => {
    const extra = Object.fromEntries(Array.from({ length: 6_000 }, (_, at) => [`k${at}`, "x".repeat(1_900)]));
    const entries = entriesBetween({}, { extra });
    expect(entries).toHaveLength(2_000);
    expect(entries.flatMap(({ values }) => values).length + (entries.at(-1)?.untold ?? 0)).toBe(6_001);
  });
});
