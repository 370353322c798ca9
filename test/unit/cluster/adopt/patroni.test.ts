/** Durability, tags, cascades and delays come along, or the operator is asked. */
import { describe, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { planDurability } from "../../../../src/cluster/adopt/durability.ts";
import type { AdoptionInput, HostFacts } from "../../../../src/cluster/adopt/host.ts";
import type { PatroniFacts } from "../../../../src/cluster/adopt/patroni/facts.ts";
import { planPatroni } from "../../../../src/cluster/adopt/patroni/plan.ts";
import {
  memberSlotOfPatroni,
  parsePatroniDynamicConfig,
  parsePatroniLocalConfig,
  type Section,
} from "../../../../src/cluster/adopt/patroni/read.ts";
import type { ReplicationFacts, Sender } from "../../../../src/cluster/adopt/replication-facts.ts";
import { planUpstreamsAndDelays } from "../../../../src/cluster/adopt/upstreams-and-delays.ts";
import { DEFAULT_ASYNC, DEFAULT_QUORUM, type Durability } from "../../../../src/cluster/spec/spec.ts";
import { setting } from "../../../support/adopt/host-facts.ts";
import { takeoverOf } from "../../../support/adopt/takeover.ts";
import { wording } from "../../../support/wording/wording.ts";

const sender = (host: number, more: Partial<Sender> = {}): Sender => ({
  name: "walreceiver",
  address: `10.0.0.${host}`,
  isStandby: true,
  isSynchronous: false,
  ...more,
});

function replicationOn(host: number, more: Partial<ReplicationFacts> = {}): ReplicationFacts {
  return {
    synchronousStandbyNames: "",
    synchronousCommit: "on",
    delayMs: 0,
    receiver: host === 1 ? null : { name: "walreceiver", host: "db.example", port: 5432 },
    port: 5432,
    senders: host === 1 ? [sender(2), sender(3)] : [],
    addresses: [`10.0.0.${host}`, "127.0.0.1"],
    ...more,
  };
}

function patroniOf(host: number, dynamic: Section, local: Section = {}): PatroniFacts {
  return {
    name: `pg${host}`,
    memberSlot: `pg${host}`,
    slots: [],
    dynamic: ok(parsePatroniDynamicConfig(dynamic)),
    local: ok(parsePatroniLocalConfig(local, "/etc/patroni/config.yml")),
    copyFile: "/data.guacamole/patroni.yml",
  };
}

/** A primary and two standbys. */
function three(factsOf: (host: number) => Partial<HostFacts>): AdoptionInput {
  const facts = [1, 2, 3].map((host) => ({ replication: replicationOn(host), ...factsOf(host) }));
  return takeoverOf({}, [{}, {}], facts);
}

const plain = (...own: readonly Partial<ReplicationFacts>[]) =>
  three((host) => ({ replication: replicationOn(host, own[host - 1]) }));
const underPatroni = (dynamic: Section, ...locals: readonly Section[]) =>
  three((host) => ({ patroni: patroniOf(host, dynamic, locals[host - 1]) }));
const durabilityOf = (takeover: AdoptionInput) =>
  planDurability(takeover).spec?.(takeover.state.spec).durability;
const quorum = (synchronousStandbys: number, onQuorumLoss: "block" | "degrade"): Durability => ({
  mode: "quorum",
  synchronousStandbys,
  onQuorumLoss,
});

describe("durability", () => {
  test.each<[Section, Durability]>([
    [{}, { mode: "async", maxLagBytes: 1_048_576 }],
    [
      { synchronous_mode: "off", maximum_lag_on_failover: "4096" },
      { mode: "async", maxLagBytes: 4096 },
    ],
    [{ synchronous_mode: true }, quorum(1, "degrade")],
    [{ synchronous_mode: "on", synchronous_mode_strict: true }, quorum(1, "block")],
    [{ synchronous_mode: "quorum", synchronous_node_count: 2 }, quorum(2, "degrade")],
    [{ synchronous_mode: true, synchronous_node_count: 5 }, quorum(2, "degrade")],
  ])("of Patroni comes along: %j", (dynamic, durability) => {
    const chosen: AdoptionInput = { ...underPatroni(dynamic), choices: { durability: durability.mode } };
    for (const takeover of durability.mode === "async" ? [chosen] : [chosen, underPatroni(dynamic)]) {
      expect(durabilityOf(takeover)).toEqual(durability);
      expect(planDurability(takeover).obstacles).toEqual([]);
    }
  });

  test.each([
    ["a, b", 1],
    ["*", 1],
    ["2 (a, b)", 2],
    ["first 2(a,b)", 2],
    ["ANY 1 (a, b)", 1],
    ["2", 1],
  ])("of synchronous_standby_names comes along: %s", (synchronousStandbyNames, count) => {
    const takeover = plain({ synchronousStandbyNames });
    expect(durabilityOf(takeover)).toEqual(quorum(count, "block"));
    expect(planDurability(takeover).changes).toMatchObject([
      {
        subject: "synchronous_standby_names",
        before: synchronousStandbyNames,
        after: `ANY ${count} ("guacamole:m2","guacamole:m3")`,
      },
    ]);
    expect(planDurability(takeover).warnings?.join()).toContain(
      wording("is-commits-wait", wording("taken-over")),
    );
  });

  test.each([
    ["plain PostgreSQL", plain()],
    ["Patroni's default", underPatroni({})],
    ["Patroni's synchronous_mode off", underPatroni({ synchronous_mode: "off" })],
    ["a standby on no member's host", takeoverOf({}, [null, null], [{ replication: replicationOn(1) }])],
  ])("must be chosen for asynchronous replication: %s", (_, takeover) => {
    expect(planDurability(takeover).obstacles).toEqual([
      expect.stringContaining("asynchronous"),
      expect.stringMatching(/^'--durability quorum' .*waits for a standby/),
      expect.stringMatching(/^'--durability async' .*lose acknowledged commits/),
    ]);
    for (const durability of ["quorum", "async"] as const)
      expect(planDurability({ ...takeover, choices: { durability } }).obstacles).toEqual([]);
  });

  test("stays asynchronous by choice, with a warning", () => {
    const chosen: AdoptionInput = {
      ...plain({ synchronousCommit: "off" }),
      choices: { durability: "async" },
    };
    const { changes, warnings } = planDurability(chosen);
    expect(durabilityOf(chosen)).toEqual(DEFAULT_ASYNC);
    expect(warnings?.join()).toContain(wording("may-lose-commits"));
    expect(changes).toMatchObject([
      { member: "m1", subject: "synchronous_commit", before: "off", after: "on" },
    ]);
  });

  test("is the cluster's for a server whose WAL only a backup tool gets", () => {
    const replication = replicationOn(1, { senders: [sender(9, { isStandby: false })] });
    const lone = takeoverOf({}, [null, null], [{ replication }]);
    expect(durabilityOf(lone)).toEqual(DEFAULT_QUORUM);
    const said = planDurability(lone).warnings?.join();
    expect(said).toContain(wording("has-no-standby"));
    expect(said).toContain(wording("from-restart-until-first-standby", "cloned"));
    expect(said).toContain(wording("stream-commits-wait"));
  });

  const barman = sender(2, { name: "barman", isStandby: false, isSynchronous: true });
  const unreadable = { ...patroniOf(1, {}), dynamic: err("it is damaged") };
  test.each<[string, AdoptionInput]>([
    [
      wording("synchronous-standby-is-not-member", "barman", "10.0.0.2"),
      plain({ synchronousStandbyNames: "barman", senders: [barman] }),
    ],
    [
      wording("synchronous-commit-is", "remote_apply"),
      plain({ synchronousStandbyNames: "*", synchronousCommit: "remote_apply" }),
    ],
    [
      wording("synchronous-commit-is", "local"),
      plain({ synchronousStandbyNames: "*", synchronousCommit: "local" }),
    ],
    [wording("commits-wait", "3 standbys"), plain({ synchronousStandbyNames: "ANY 3 (a, b, c)" })],
    ["it is damaged", three(() => ({ patroni: unreadable }))],
  ])("is asked about, and a choice answers: %s", (doubt, takeover) => {
    expect(planDurability(takeover).obstacles).toEqual([expect.stringContaining(doubt)]);
    const chosen = planDurability({ ...takeover, choices: { durability: "quorum" } });
    expect(chosen.obstacles).toEqual([]);
    expect(chosen.warnings?.join()).toContain(doubt);
  });

  test("is what the operator chose, by option or before", () => {
    const takeover = underPatroni({});
    const chosen: AdoptionInput = { ...takeover, choices: { durability: "quorum" } };
    expect(durabilityOf(chosen)).toEqual(DEFAULT_QUORUM);
    const said = planDurability(chosen).warnings?.[0];
    expect(said).toContain(wording("your-choice"));
    expect(said).toContain(wording("durability-until-now", "async"));
    const spec = { ...takeover.state.spec, durability: quorum(2, "degrade") };
    expect(durabilityOf({ ...takeover, state: { ...takeover.state, spec } })).toEqual(spec.durability);
  });
});

describe("tags", () => {
  test.each<[Section, object]>([
    [{ nofailover: "yes", nosync: "no", clonefrom: "off" }, { isNoFailover: true }],
    [{ nofailover: "false" }, { isNoFailover: true }],
    [
      { failover_priority: 0, sync_priority: 0 },
      { isNoFailover: true, isNoSync: true },
    ],
    [
      { clonefrom: true, noloadbalance: true, dc: "ams", rack: 7 },
      { isCloneSource: true, isNoLoadBalance: true, custom: { dc: "ams", rack: "7" } },
    ],
  ])("mean what they mean to Patroni: %j", (tags, wanted) => {
    const takeover = underPatroni({}, {}, {}, { tags });
    const memberId = takeover.others[1]?.member.id;
    expect<unknown>(planPatroni(takeover).tags).toEqual([{ memberId, tags: wanted }]);
  });

  test("without a priority have Patroni's default beside those that have one", () => {
    const { tags = [] } = planPatroni(underPatroni({}, {}, { tags: { failover_priority: 2 } }));
    expect(tags.map((each) => each.tags.failoverPriority)).toEqual([1, 2, 1]);
  });

  test("that are not known are asked for", () => {
    const patroni = { ...patroniOf(3, {}), local: err("no file names it") };
    const { obstacles } = planPatroni(three((host) => (host === 3 ? { patroni } : {})));
    expect(obstacles).toEqual([
      expect.stringMatching(/on m3.*no file names it.*data\.guacamole\/patroni\.yml/),
    ]);
  });
});

test("what has no counterpart is named, or is in the way", () => {
  const local = { postgresql: { callbacks: { on_role_change: "/vip" } }, tags: { note: "a b" } };
  const dynamic = { failsafe_mode: true, standby_cluster: { host: "far" } };
  const { warnings, obstacles } = planPatroni(underPatroni(dynamic, local, { watchdog: { mode: "off" } }));
  expect(warnings).toEqual([
    expect.stringMatching(/vip-manager.*confd/),
    expect.stringContaining(wording("patroni-tags")),
    expect.stringContaining(wording("feature-of-patroni", "callbacks")),
    expect.stringContaining(wording("feature-of-patroni", "failsafe_mode")),
  ]);
  expect(obstacles).toEqual([expect.stringContaining("standby_cluster")]);
});

test("checks of /async are named if the takeover makes replication synchronous, and nothing without Patroni", () => {
  const choices = { durability: "quorum" } as const;
  expect(planPatroni(underPatroni({})).warnings?.join()).not.toContain("/async");
  expect(planPatroni({ ...underPatroni({}), choices }).warnings?.join()).toContain("/async");
  expect(planPatroni({ ...plain(), choices }).warnings).toEqual([]);
});

test.each(["create_replica_methods", "create_replica_method"])("%s is named", (key) => {
  const featuresWith = (...methods: string[]) =>
    parsePatroniLocalConfig({ postgresql: { [key]: methods } }, "patroni.yml").features;
  expect(featuresWith("wal_e", "basebackup")).toEqual(["create_replica_methods"]);
  expect(featuresWith("basebackup")).toEqual([]);
});

test("permanent slots and members' slots have Patroni's names", () => {
  const slots = {
    a: null,
    b: { type: "physical" },
    c: { database: "d", plugin: "p" },
    d: { type: "logical" },
  };
  expect(parsePatroniDynamicConfig({ slots }).slots.map(({ name, type }) => `${name} ${type}`)).toEqual([
    "a physical",
    "b physical",
    "c logical",
  ]);
  expect(parsePatroniDynamicConfig({ slots, postgresql: { use_slots: false } }).slots).toEqual([]);
  expect(memberSlotOfPatroni("DB-1.ams+")).toBe("db_1_amsu0043");
});

describe("standbys", () => {
  const replicationOf = (takeover: AdoptionInput) =>
    planUpstreamsAndDelays(takeover).spec?.(takeover.state.spec).replication;

  test("that follow the primary add nothing to the spec", () => {
    expect(replicationOf(plain())).toBeUndefined();
    expect(planUpstreamsAndDelays(plain()).warnings).toEqual([]);
  });

  test("go on following each other, by what streams or by Patroni's tag", () => {
    const upstreams = { m3: "m2" };
    expect(replicationOf(plain({ senders: [sender(2)] }, { senders: [sender(3)] }))).toEqual({ upstreams });
    expect(replicationOf(underPatroni({}, {}, {}, { tags: { replicatefrom: "pg2" } }))).toEqual({
      upstreams,
    });
  });

  test("keep their delay, which needs an archive", () => {
    const late = { replication: replicationOn(3, { delayMs: 60_000 }) };
    const facts = [{ replication: replicationOn(1) }, { replication: replicationOn(2) }, late];
    expect(planUpstreamsAndDelays(takeoverOf({}, [{}, {}], facts)).obstacles?.join()).toContain(
      "restore_command",
    );
    const archived = takeoverOf({}, [{}, { settings: [setting("restore_command", "cp /a/%f %p")] }], facts);
    expect(planUpstreamsAndDelays(archived).obstacles).toEqual([]);
    expect(replicationOf(archived)).toEqual({ delays: { m3: { ms: 60_000 } } });
  });
});
