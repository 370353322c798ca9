/**
 * Three members go over from the previous release to this one and back, one after another, through every mixture of the two. Whoever leads,
 * all agree on everything and have equal hashes; whoever was away gets a snapshot, mostly from a member of the other release.
 */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { loadRelease } from "../../support/releases/released-source.ts";
import { LAST_RELEASE, whyNoHistory } from "../../support/releases/releases.ts";
import { command, M1, M2, tokenCommand } from "../store/sample.ts";
import { type Code, eventually, Members, status, THIS_RELEASE } from "./members.ts";

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const IDS = [M1, M2, M3] as const;
/** So that whoever was away needs a snapshot. */
const SHORT_LOG = { trailingEntries: 4, compactEveryEntries: 4, cachedEntriesMax: 4 };
const APPLIED = { kind: "applied", outcome: { ok: true } } as const;
/** Who goes over at each step: every mixture of two releases comes by, and each member goes there and back. */
const STEPS = [M1, M2, M1, M3, M1, M2, M1, M3, M2, M1, M3] as const;

const root = mkdtempSync(join(tmpdir(), "guacamole-upgrade-"));
const MODULES = [
  "consensus/consensus-client",
  "store/identity",
  "raft/node",
  "cluster/command-codec",
  "cluster/apply",
];
let members: Members;

afterEach(() => members?.close());
afterAll(() => rmSync(root, { recursive: true, force: true }));

const memberOf = (id: MemberId): Consensus => {
  const found = members.running.get(id);
  if (found === undefined) throw new Error(`${id} does not run: ${JSON.stringify(members.fatal.get(id))}`);
  return found;
};

let count = 0;
async function agree(through: Consensus): Promise<void> {
  count += 1;
  expect(await through.propose(tokenCommand(`t${count}`), WAIT_MS_MAX)).toEqual(APPLIED);
}

async function lead(id: MemberId): Promise<void> {
  await eventually(() => {
    if (memberOf(id).raft.role === "leader") return true;
    const leader = [...members.running.values()].find(({ raft }) => raft.role === "leader");
    leader?.transferLeadership(id);
    return false;
  });
}

/** Through each member, with each of them leading once. */
async function everybodyAgrees(): Promise<void> {
  for (const leaderId of IDS) {
    await lead(leaderId);
    for (const id of IDS) await agree(memberOf(id));
  }
  await eventually(() => {
    const hashes = IDS.map((id) => memberOf(id).raft.stateHash);
    return new Set(hashes.map((hash) => `${hash?.index} ${hash?.hash}`)).size === 1;
  });
  expect(memberOf(M1).state.tokens).toHaveLength(count + 1);
  expect([...members.fatal]).toEqual([]);
  // What members say of themselves is understood across releases, too.
  for (const id of IDS) memberOf(id).publish(status(id, 1, `said at ${count}`, `boot${count}`));
  await eventually(() =>
    IDS.every((id) => memberOf(M1).observations.get(id)?.status.reason === `said at ${count}`),
  );
}

async function raiseTo(level: number): Promise<void> {
  const raise = command(`level ${level}`, { kind: "raise-feature-level", level });
  expect(await memberOf(M1).propose(raise, WAIT_MS_MAX)).toEqual(APPLIED);
}

async function restart(id: MemberId, code: Code): Promise<void> {
  await members.stop(id);
  await members.start(defined(members.setups.get(id), "it was started before"), code);
}

describe.skipIf(whyNoHistory(LAST_RELEASE) !== null)(
  `members of release ${LAST_RELEASE.version} and of this one (needs the git history)`,
  () => {
    let released: Code;
    beforeAll(async () => {
      released = await loadRelease<Code>(LAST_RELEASE, join(root, "release"), MODULES);
    });

    test("agree in every mixture", async () => {
      members = new Members(SHORT_LOG, released, OLDEST_LEVEL);
      count = 0;
      await members.three();
      await everybodyAgrees();
      const isNew = new Set<MemberId>();
      for (const id of STEPS) {
        await members.stop(id);
        const [other] = [...members.running.values()];
        if (other === undefined) throw new Error("two others run");
        for (let more = 0; more < 12; more += 1) await agree(other);
        if (!isNew.delete(id)) isNew.add(id);
        const setup = members.setups.get(id);
        if (setup === undefined) throw new Error(`${id} was never started`);
        await members.start(setup, isNew.has(id) ? THIS_RELEASE : released);
        await everybodyAgrees();
      }
      expect(isNew.size).toBe(3);
      const sent = IDS.flatMap((id) => members.journal(id)).filter((line) =>
        line.startsWith("snapshot.sent"),
      );
      expect(sent.length).toBeGreaterThan(0);
      await raiseTo(FEATURE_LEVEL);
      await everybodyAgrees();
    });

    test("a new member of this release gets a snapshot, and no entry from before the previous release's level", async () => {
      members = new Members({}, released, OLDEST_LEVEL - 1);
      count = 0;
      await members.three();
      await everybodyAgrees();
      await raiseTo(OLDEST_LEVEL);
      await everybodyAgrees();

      await lead(M1);
      const newcomer = await members.join(memberOf(M1));
      const started = members.start(newcomer, THIS_RELEASE);
      const hasLogged = (event: string) =>
        members.journal(newcomer.memberId).some((line) => line.startsWith(event));
      await eventually(() => hasLogged("raft.old-log-refused"));
      for (const id of IDS) await restart(id, THIS_RELEASE);
      const joined = await started;
      await everybodyAgrees();
      await eventually(() => joined.raft.stateHash?.hash === memberOf(M1).raft.stateHash?.hash);
      expect(joined.state).toEqual(memberOf(M1).state);
      expect(
        IDS.flatMap((id) => members.journal(id)).filter((line) => line.startsWith("snapshot.sent")),
      ).not.toEqual([]);
    });
  },
);
