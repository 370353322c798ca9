/** Recovered and former members that meet over TLS. */
import { afterEach, expect, test } from "bun:test";
import type { ClusterId } from "../../../src/base/ids.ts";
import type { Claim, FormerCluster, HeardFormer } from "../../../src/cluster/members/former-clusters.ts";
import { FormerWatch } from "../../../src/consensus/former-watch.ts";
import { createAuthority, createKeyAndRequest, signMember } from "../../../src/peer/certificates.ts";
import { PeerTransport } from "../../../src/peer/transport.ts";
import { clusterState, id } from "../../support/situation.ts";
import { untilTrue } from "../../support/until.ts";

const [OLD, NEW, OTHER] = [1, 2, 3].map(() => crypto.randomUUID()) as [ClusterId, ClusterId, ClusterId];
const AUTHORITY = await createAuthority(OLD, Date.now());
const RECOVERED_AT_MS = 1_000;
const nothing = () => undefined;
const log = { error: nothing, warn: nothing, info: nothing, debug: nothing };
const closers: (() => void)[] = [];

afterEach(() => {
  for (const close of closers.splice(0)) close();
});

async function host(
  name: string,
  clusterId: ClusterId,
  { workedAtMs = 0, isOldRelease = false, authority = AUTHORITY } = {},
) {
  const memberId = id(name);
  const { privateKeyPem, csrPem } = await createKeyAndRequest(name);
  const signed = await signMember(authority, csrPem, { memberId, name, hosts: [], clusterId }, Date.now());
  if (!signed.ok) throw new Error(signed.error);
  const proof = { certificatePem: signed.value, privateKeyPem, authorityPem: authority.certificatePem };
  const seen = {
    formerClusters: [] as FormerCluster[],
    heard: [] as readonly HeardFormer[],
    isStopped: false,
    nowMs: 0,
  };
  const watch: FormerWatch = new FormerWatch({
    clusterId,
    selfId: memberId,
    workedAtMs,
    state: () => ({ members: clusterState().members, formerClusters: seen.formerClusters }),
    credentials: () => transport.credentials(),
    isConnected: () => false,
    hasLeader: () => false,
    nowMs: () => seen.nowMs,
    wallMs: () => 2 * RECOVERED_AT_MS,
    onHeard: (heard) => Object.assign(seen, { heard }),
    onReplaced: () => Object.assign(seen, { isStopped: true }),
    log,
  });
  const noCall = () => Promise.reject(new Error("no call is expected"));
  const transport: PeerTransport = new PeerTransport({
    identity: { clusterId, memberId, recoveryEpoch: 0, ...proof },
    listen: "127.0.0.1:0",
    log,
    ...(isOldRelease ? {} : { onStranger: (socket, stranger) => void watch.meet(socket, stranger) }),
    events: {
      onMessage: nothing,
      onStatus: nothing,
      onDigest: nothing,
      onCall: noCall,
      onBulkCall: noCall,
      onRemoved: nothing,
      onOtherDisk: nothing,
      onHeard: nothing,
      onConnected: nothing,
    },
  });
  const peerAddress = `127.0.0.1:${await transport.listen()}`;
  const close = () => {
    watch.close();
    transport.close();
  };
  closers.push(close);
  return Object.assign(seen, { id: memberId, name, peerAddress, watch, transport, close });
}

type Host = Awaited<ReturnType<typeof host>>;

async function survivorOf(formers: readonly Host[], claim: Claim): Promise<Host> {
  const survivor = await host("m2", NEW);
  const members = formers.map(({ id, name, peerAddress }) => ({ id, name, peerAddress }));
  survivor.formerClusters = [
    { clusterId: OLD, members, claim, recoveredAtMs: RECOVERED_AT_MS, survivorId: survivor.id },
  ];
  return survivor;
}

function lookUntil(survivor: Host, what: string, isSo: () => boolean) {
  return untilTrue(what, async () => {
    await survivor.watch.look();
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
  await lookUntil(survivor, "both are heard", () => reasons(survivor) === "m1 agrees, m3 lived-on");
  objecting.close();
  survivor.nowMs += 60_000;
  await lookUntil(survivor, "one is heard", () => reasons(survivor) === "m1 agrees");
  await survivor.watch.look();
  expect([agreeing.isStopped, objecting.isStopped]).toEqual([false, false]);
  survivor.formerClusters = survivor.formerClusters.map((each) => ({ ...each, claim: "confirmed" }));
  await lookUntil(survivor, "it stops", () => agreeing.isStopped);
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
