/** Recovered and former members that meet over TLS. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterId } from "../../../src/base/ids.ts";
import type {
  FormerCluster,
  ReplacementClaim,
  RunningFormerMember,
} from "../../../src/cluster/members/former-clusters.ts";
import { FormerClusterWatch } from "../../../src/consensus/former-cluster-watch.ts";
import { RecoveryEvidence } from "../../../src/consensus/recovery-evidence.ts";
import { createAuthority, createKeyAndRequest, signMemberRequest } from "../../../src/peer/certificates.ts";
import { PeerTransport } from "../../../src/peer/transport.ts";
import { clusterState, id } from "../../support/situation.ts";
import { untilTrue } from "../../support/until.ts";

const [OLD, NEW, OTHER] = [1, 2, 3].map(() => crypto.randomUUID()) as [ClusterId, ClusterId, ClusterId];
const AUTHORITY = await createAuthority(OLD, Date.now());
const RECOVERED_AT_MS = 1_000;
const nothing = () => undefined;
const log = { error: nothing, warn: nothing, info: nothing, debug: nothing };
const closers: (() => void)[] = [];

const ROOT = mkdtempSync(join(tmpdir(), "guacamole-former-watch-"));
const newDisk = () => mkdtempSync(join(ROOT, "host-"));

afterAll(() => rmSync(ROOT, { recursive: true }));
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

async function host(
  name: string,
  clusterId: ClusterId,
  { workedAtMs = 0, isOldRelease = false, authority = AUTHORITY, disk = newDisk() } = {},
) {
  const memberId = id(name);
  const { privateKeyPem, csrPem } = await createKeyAndRequest(name);
  const signed = await signMemberRequest(
    authority,
    csrPem,
    { memberId, name, hosts: [], clusterId },
    Date.now(),
  );
  if (!signed.ok) throw new Error(signed.error);
  const proof = { certificatePem: signed.value, privateKeyPem, authorityPem: authority.certificatePem };
  const seen = {
    formerClusters: [] as FormerCluster[],
    heard: [] as readonly RunningFormerMember[],
    isStopped: false,
    nowMs: 0,
    wallMs: 2 * RECOVERED_AT_MS,
    hasLeader: false,
    isConnected: false,
  };
  const watch: FormerClusterWatch = new FormerClusterWatch({
    clusterId,
    selfId: memberId,
    workedAtMs,
    evidence: new RecoveryEvidence(disk, log),
    state: () => ({ members: clusterState().members, formerClusters: seen.formerClusters }),
    credentials: () => transport.credentials(),
    isConnected: () => seen.isConnected,
    hasLeader: () => seen.hasLeader,
    nowMs: () => seen.nowMs,
    wallMs: () => seen.wallMs,
    onFormerMembersChanged: (heard) => Object.assign(seen, { heard }),
    onReplaced: () => Object.assign(seen, { isStopped: true }),
    log,
  });
  const noCall = () => Promise.reject(new Error("no call is expected"));
  const transport: PeerTransport = new PeerTransport({
    identity: { clusterId, memberId, recoveryEpoch: 0, ...proof },
    listen: "127.0.0.1:0",
    log,
    ...(isOldRelease
      ? {}
      : { onStranger: (socket, stranger) => void watch.handleForeignMember(socket, stranger) }),
    events: {
      onMessage: nothing,
      onStatus: nothing,
      onDigest: nothing,
      onCall: noCall,
      onBulkCall: noCall,
      onRemoved: nothing,
      onDiskMismatch: nothing,
      onContact: nothing,
      onConnected: nothing,
    },
  });
  const peerAddress = `127.0.0.1:${await transport.listen()}`;
  const close = () => {
    watch.close();
    transport.close();
  };
  closers.push(close);
  return Object.assign(seen, { id: memberId, name, peerAddress, disk, watch, transport, close });
}

type Host = Awaited<ReturnType<typeof host>>;

async function survivorOf(
  formers: readonly Host[],
  claim: ReplacementClaim,
  disk = newDisk(),
): Promise<Host> {
  const survivor = await host("m2", NEW, { disk });
  const members = formers.map(({ id, name, peerAddress }) => ({ id, name, peerAddress }));
  survivor.formerClusters = [
    { clusterId: OLD, members, claim, recoveredAtMs: RECOVERED_AT_MS, survivorId: survivor.id },
  ];
  return survivor;
}

function lookUntil(survivor: Host, what: string, isSo: () => boolean) {
  return untilTrue(what, async () => {
    await survivor.watch.poll();
    return isSo();
  });
}

const reasons = ({ heard }: Host) =>
  heard
    .map(({ name, why }) => `${name} ${why}`)
    .sort()
    .join(", ");

test("former members stop if only the survivor dials", async () => {
  const formers = [await host("m1", OLD), await host("m3", OLD)];
  const survivor = await survivorOf(formers, "presumed");
  await lookUntil(survivor, "both stop", () => formers.every(({ isStopped }) => isStopped));
  expect(survivor.heard).toEqual([]);
});

test("a former member stops if only it dials", async () => {
  const former = await host("m1", OLD);
  const survivor = await survivorOf([], "presumed");
  former.transport.setPeers([{ id: survivor.id, address: survivor.peerAddress }]);
  await lookUntil(survivor, "it stops", () => former.isStopped);
});

test("one objection keeps all running, also while that member is away, until an operator confirms", async () => {
  const [agreeing, objecting] = [
    await host("m1", OLD),
    await host("m3", OLD, { workedAtMs: RECOVERED_AT_MS + 1 }),
  ];
  const survivor = await survivorOf([agreeing, objecting], "presumed");
  await lookUntil(survivor, "both are heard", () => reasons(survivor) === "m1 lived-on, m3 lived-on");
  objecting.close();
  survivor.nowMs += 60_000;
  await lookUntil(survivor, "one is heard", () => reasons(survivor) === "m1 lived-on");
  await survivor.watch.poll();
  expect([agreeing.isStopped, objecting.isStopped]).toEqual([false, false]);
  survivor.formerClusters = survivor.formerClusters.map((each) => ({ ...each, claim: "confirmed" }));
  await lookUntil(survivor, "it stops", () => agreeing.isStopped);
});

/** The verdict on a member, after as many rounds as stop one that agrees. */
async function fateOf(former: Host, drill: Host): Promise<string> {
  await lookUntil(drill, "it answers", () => former.isStopped || /lived-on|survivor-/.test(reasons(drill)));
  await drill.watch.poll();
  return former.isStopped ? "stopped" : reasons(drill);
}

test.each(["the objector", "the drill", "a member that was told of it"])(
  "an objection outlives a power cut on the disk of %s alone",
  async (keeper) => {
    const [objector, told] = [await host("m1", OLD), await host("m3", OLD)];
    objector.isConnected = true;
    const drill = await survivorOf([objector, told], "presumed");
    const both = "m1 survivor-takes-part, m3 survivor-takes-part";
    await lookUntil(drill, "both object", () => reasons(drill) === both);
    for (const each of [objector, told, drill]) each.close();

    const kept = keeper === "the objector" ? objector.disk : told.disk;
    const disk = keeper === "the drill" ? newDisk() : kept;
    const booted = await host("m1", OLD, { disk });
    const again = await survivorOf([booted], "presumed", keeper === "the drill" ? drill.disk : newDisk());
    expect(await fateOf(booted, again)).toBe("m1 survivor-takes-part");
  },
);

test("an objection to a drill does not hold against a later recovery", async () => {
  const former = await host("m1", OLD);
  former.isConnected = true;
  const drill = await survivorOf([former], "presumed");
  expect(await fateOf(former, drill)).toBe("m1 survivor-takes-part");
  former.isConnected = false;
  const real = await survivorOf([former], "presumed");
  real.formerClusters = real.formerClusters.map((each) => ({ ...each, recoveredAtMs: RECOVERED_AT_MS + 1 }));
  expect(await fateOf(former, real)).toBe("stopped");
});

test("a drill that is first heard after a pause stops nobody", async () => {
  const former = await host("m1", OLD);
  former.hasLeader = true;
  for (const sinceMs of [-500, 500, 20_000]) {
    former.wallMs = RECOVERED_AT_MS + sinceMs;
    await former.watch.poll();
  }
  expect(await fateOf(former, await survivorOf([former], "presumed"))).toBe("m1 lived-on");
});

test.each([
  [RECOVERED_AT_MS + 500, "m1 lived-on"],
  [RECOVERED_AT_MS - 500, "stopped"],
])(
  "a member that last had a leader at %d ms, and first hears of the recovery after a boot: %s",
  async (wallMs, fate) => {
    const before = Object.assign(await host("m1", OLD), { hasLeader: true, wallMs });
    await before.watch.poll();
    await untilTrue(
      "it is noted",
      async () => new RecoveryEvidence(before.disk, log).lastHadLeaderAtMs === wallMs,
    );
    const booted = await host("m1", OLD, { disk: before.disk });
    expect(await fateOf(booted, await survivorOf([booted], "presumed"))).toBe(fate);
  },
);

test("objections that cannot be read are no consent", async () => {
  const disk = newDisk();
  writeFileSync(join(disk, "objections.json"), '{"');
  const former = await host("m1", OLD, { disk });
  expect(await fateOf(former, await survivorOf([former], "presumed"))).toBe("m1 lived-on");
});

test("an objection that the disk refuses holds, and is written later", () => {
  const disk = join(newDisk(), "missing");
  const warned: string[] = [];
  const evidence = new RecoveryEvidence(disk, { ...log, warn: (event) => void warned.push(event) });
  const recovery = { clusterId: OLD, survivorId: id("m2"), recoveredAtMs: RECOVERED_AT_MS };
  evidence.recordObjection(recovery, "lived-on");
  evidence.flush();
  expect([evidence.objectionTo(recovery), warned]).toEqual(["lived-on", ["member.evidence-not-kept"]]);
  mkdirSync(disk);
  evidence.flush();
  expect(new RecoveryEvidence(disk, log).objectionTo(recovery)).toBe("lived-on");
});

test("a drill tells nobody, and reports who runs", async () => {
  const former = await host("m1", OLD);
  const drill = await survivorOf([former], "none");
  await lookUntil(drill, "it is heard", () => reasons(drill) === "m1 not-told");
  expect(former.isStopped).toBe(false);
});

test("even a confirmed word stops no other recovery, no host that has joined, and nobody with another CA", async () => {
  const others = [
    await host("m1", OTHER),
    await host("m3", NEW),
    await host("m4", OLD, { authority: await createAuthority(OLD, Date.now()) }),
    await host("m5", OLD, { isOldRelease: true }),
  ];
  const survivor = await survivorOf(others, "confirmed");
  await lookUntil(survivor, "two are heard", () => reasons(survivor) === "m1 other-recovery, m5 no-answer");
  expect(others.filter(({ isStopped }) => isStopped)).toEqual([]);
});
