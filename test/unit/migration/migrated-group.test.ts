/** Migrated members, with their real threads and sockets, agree on one state. */
import { afterEach, expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { DEFAULT_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { eventually, Members } from "../consensus/members.ts";
import { command, M1, M2, tokenCommand } from "../store/sample.ts";
import { append, makeOld, manyRoles, migrate, stateOf, withStore } from "./old-store.ts";

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const ALL = [M1, M2, M3];

let members: Members;
afterEach(() => members.close());

const setupOf = (id: MemberId) => defined(members.setups.get(id), "the member has run");
const pathOf = (id: MemberId) => setupOf(id).databasePath;

/** Leaves three stopped members whose logs end at the same entry. The leader stops last, so nobody is elected. */
async function stoppedGroup(): Promise<void> {
  members = new Members();
  const three = await members.three();
  await eventually(
    () => new Set(three.map(({ raft }) => `${raft.commitIndex} ${raft.lastIndex}`)).size === 1,
  );
  const leads = (id: MemberId) => Number(members.running.get(id)?.raft.role === "leader");
  for (const id of ALL.toSorted((one, other) => leads(one) - leads(other))) await members.stop(id);
  const ends = ALL.map((id) => withStore(pathOf(id), (store) => JSON.stringify(store.load().last)));
  if (new Set(ends).size === 1) return;
  await members.close();
  await stoppedGroup();
}

async function expectAgreement(group: readonly Consensus[], commandId: string): Promise<void> {
  const [first, ...others] = group as [Consensus, ...Consensus[]];
  expect(await first.propose(tokenCommand(commandId), WAIT_MS_MAX)).toMatchObject({ outcome: { ok: true } });
  await eventually(() => group.every(({ state }) => state.tokens.some(({ id }) => id === commandId)));
  expect(first.state.featureLevel).toBe(FEATURE_LEVEL);
  expect(first.state.migration).toBeUndefined();
  for (const other of others) {
    expect(Bun.deepEquals(other.state, first.state)).toBe(true);
    expect(await other.readEvents(0, 1_000)).toEqual(await first.readEvents(0, 1_000));
  }
  expect(members.fatal.size).toBe(0);
}

async function expectOneHash(): Promise<void> {
  const indexes = () => [...members.running.values()].map(({ raft }) => raft.commitIndex);
  await eventually(() => new Set(indexes()).size === 1);
  const index = defined(indexes()[0], "a member runs");
  await Promise.all(ALL.map((id) => members.stop(id)));
  const hashes = ALL.map((id) => withStore(pathOf(id), (store) => store.stateHash()));
  expect(hashes).not.toContain(null);
  // A member may have applied the next leader's first entry while the others stopped.
  const compared = hashes.filter((each) => each?.index === index).map((each) => each?.hash);
  expect(new Set(compared).size).toBeLessThanOrEqual(1);
}

test("X12: a command that only the lost leader had applied is kept, and that leader can return later", async () => {
  await stoppedGroup();
  const { generation } = stateOf(pathOf(M1));
  const drop = command("drop", {
    kind: "declare",
    generation,
    changes: { databases: { shop: { isAbsent: true } } },
  });
  const acknowledged = [tokenCommand("acknowledged"), drop];
  append(pathOf(M1), acknowledged, true);
  append(pathOf(M1), [tokenCommand("never-committed")], false);
  append(pathOf(M2), acknowledged, false);
  // The old rules have given the leader another state than today's rules give the others.
  makeOld(pathOf(M1), { failoverCount: 7 });
  for (const id of [M2, M3]) makeOld(pathOf(id));
  for (const id of [M2, M3]) migrate(pathOf(id));

  const survivors = await Promise.all([M2, M3].map((id) => members.start(setupOf(id))));
  await expectAgreement(survivors, "after");
  const { state } = defined(survivors[0], "two members run");
  expect(state.tokens.map(({ id }) => id)).toEqual(expect.arrayContaining(["acknowledged"]));
  expect(Object.values(state.dropTargets ?? {})).toEqual([null]);

  migrate(pathOf(M1));
  const returned = await members.start(setupOf(M1));
  await expectAgreement([...survivors, returned], "returned");
  expect(returned.state.tokens.map(({ id }) => id)).not.toContain("never-committed");
  await expectOneHash();
});

test("a state of 20,000 roles reaches every member", async () => {
  await stoppedGroup();
  const spec = { ...stateOf(pathOf(M1)).spec, declared: manyRoles(20_000) };
  for (const [at, id] of ALL.entries()) {
    makeOld(pathOf(id), { spec, failoverCount: at });
    migrate(pathOf(id));
  }
  const group = await Promise.all(ALL.map((id) => members.start(setupOf(id))));
  await expectAgreement(group, "after");
  expect(Bun.deepEquals(group[0]?.state.spec, { ...spec, pooler: DEFAULT_POOLER })).toBe(true);
  await expectOneHash();
});
