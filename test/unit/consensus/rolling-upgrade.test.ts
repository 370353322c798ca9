/**
 * Three members go over from an earlier release to this one and back, one after another, through every mixture of the two. Whoever leads,
 * all agree on everything and have equal hashes; whoever was away gets a snapshot, mostly from a member of the other release.
 */
import { afterAll, afterEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { loadRelease } from "../../support/releases/released-source.ts";
import { FIRST_RELEASE, RELEASES, type Release, whyNoHistory } from "../../support/releases/releases.ts";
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
const modulesOf = (release: Release): readonly string[] => [
  release === FIRST_RELEASE ? "main/consensus-client" : "consensus/consensus-client",
  "store/identity",
  "raft/node",
  "cluster/command-codec",
  "cluster/apply",
];
let members: Members;

/** Releases before 0.6.0 call the function that creates a store `formStore`. */
async function codeOf(release: Release): Promise<Code> {
  type Released = Code & { readonly formStore?: Code["createStoreForNewCluster"] };
  const code = await loadRelease<Released>(release, join(root, release.version), modulesOf(release));
  return { ...code, createStoreForNewCluster: code.formStore ?? code.createStoreForNewCluster };
}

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

for (const release of RELEASES)
  test.skipIf(whyNoHistory(release) !== null)(
    `members of release ${release.version} and of this one agree in every mixture (needs the git history)`,
    async () => {
      const released = await codeOf(release);
      members = new Members(SHORT_LOG, released, release.featureLevel);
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
    },
  );
