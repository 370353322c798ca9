/** What a member says of links, disks and an outage while hosts are frozen, cut off or dead. */

import { afterAll, expect } from "bun:test";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { HostDocument } from "../../../src/api/status/host-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { wording } from "../../support/wording/wording.ts";

const refusal = NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
afterAll(() => network?.remove());

const hostsOf = (member: LocalMember) => member.api.get<HostDocument[]>("/v1/hosts");
const clusterOf = (member: LocalMember) => member.api.get<ClusterDocument>("/v1/cluster");

function cut(one: LocalMember, other: LocalMember): void {
  const [from, to] = [one, other].map(({ host }) =>
    network?.hosts.find(({ address }) => address === host.address),
  );
  if (from === undefined || to === undefined) throw new Error("a member has no host");
  network?.cutBothWays(from, to);
}

/** Until just these are missing: `m1` is a host without an answer, `m1>m2` one that does not hear another. */
function untilMissing(life: ClusterLife, asked: LocalMember, ...wanted: readonly string[]): Promise<void> {
  return life.until(`${asked.name} misses [${wanted}]`, async () => {
    const missing = (await hostsOf(asked)).flatMap(({ member, problem, links }) =>
      problem === null
        ? links.filter(({ isHeard }) => !isHeard).map((link) => `${member}>${link.member}`)
        : [member],
    );
    return missing.toSorted().join() === wanted.toSorted().join();
  });
}

/** The member of this name, then the two others. */
function beginningWith({ cluster }: ClusterLife, name: string | null | undefined) {
  const [second, third] = cluster.members.filter((each) => each.name !== name);
  if (second === undefined || third === undefined) throw new Error("there are three members");
  return [cluster.member(name ?? ""), second, third] as const;
}

async function leaderFirst(life: ClusterLife) {
  const { raft } = await life.seen("there is a leader", (seen) => seen.raft.leader !== null);
  return beginningWith(life, raft.leader);
}

describeLife(
  "hosts that do not hear each other",
  () => makeCluster(3, undefined, network?.hosts),
  (part) => {
    part("each has its disks, and hears the others", async (life) => {
      await life.bringUp();
      const primary = await life.primary();
      await untilMissing(life, primary);
      await life.until("each has looked at its data's disk", async () =>
        (await hostsOf(primary)).every(({ disks }) => disks.some(({ places }) => places.includes("data"))),
      );
      expect(await life.command("member", "hosts")).toMatch(/^m1 +m2, m3 +-$/m);
      expect(await clusterOf(primary)).toMatchObject({ unwritableSince: null, isCutOff: false });
    });

    part("a cut between two followers shows on both, although the leader hears them", async (life) => {
      const [leader, one, other] = await leaderFirst(life);
      cut(one, other);
      await untilMissing(life, leader, `${one.name}>${other.name}`, `${other.name}>${one.name}`);
      network?.mend();
      await untilMissing(life, leader);
      await life.untilWhole();
    });

    part("a frozen host holds up no answer, and nobody hears it", async (life) => {
      const [leader, one, frozen] = await leaderFirst(life);
      life.cluster.freezeEverything(frozen);
      const { name } = frozen;
      await untilMissing(life, one, name, `${one.name}>${name}`, `${leader.name}>${name}`);
      life.cluster.thawEverything(frozen);
      await untilMissing(life, one);
      await life.untilWhole();
    });

    part("nobody is cut off during the election after the leader's death", async (life) => {
      const [leader, one] = await leaderFirst(life);
      const answers = new Set<boolean>();
      const elected = life.until("another member leads", async () => {
        const { isCutOff, raft } = await clusterOf(one);
        answers.add(isCutOff);
        return raft.leader !== null && raft.leader !== leader.name;
      });
      await Promise.all([life.cluster.killEverything(leader), elected]);
      expect([...answers]).toEqual([false]);
      await life.cluster.start(leader);
      await life.untilWhole();
    });

    part("a member in the minority says that it cannot tell, while the others take writes", async (life) => {
      const [primary, other, alone] = beginningWith(life, (await life.primary()).name);
      cut(alone, primary);
      cut(alone, other);
      await life.until("it knows that it is cut off", async () => {
        const { isCutOff, isWritable } = await clusterOf(alone);
        return isCutOff && !isWritable;
      });
      expect((await life.ask(alone, "status")).stdout).toContain(wording("as-far-as-can-tell", alone.name));
      const { name } = alone;
      await untilMissing(
        life,
        alone,
        primary.name,
        other.name,
        `${name}>${primary.name}`,
        `${name}>${other.name}`,
      );
      await life.until("the others take writes", async () => (await clusterOf(other)).isWritable);
      expect((await clusterOf(other)).isCutOff).toBe(false);
      network?.mend();
      await untilMissing(life, alone);
      await life.untilWhole();
    });

    part(
      "an outage is dated though nobody asks; a member that starts later says 'at least'",
      async (life) => {
        const [primary, one, other] = beginningWith(life, (await life.primary()).name);
        await life.command("pause", "--reason", "a test");
        await life.cluster.killEverything(primary);
        const { name } = primary;
        await untilMissing(life, one, name, `${one.name}>${name}`, `${other.name}>${name}`);
        await life.cluster.killMemberProcess(other);
        await life.cluster.start(other);
        await life.until(
          "it has started",
          async () => (await life.cluster.cluster(other))?.isWritable === false,
        );
        const late = (await clusterOf(other)).unwritableSince;
        const early = (await clusterOf(one)).unwritableSince;
        expect([early?.isExact, late?.isExact]).toEqual([true, false]);
        expect(Date.parse(early?.at ?? "")).toBeLessThan(Date.parse(late?.at ?? ""));
        expect((await life.ask(one, "status")).stdout).toContain(
          wording("cli-not-writable", ` since ${early?.at}`),
        );
        await life.until("the pause is ended", async () => (await life.ask(one, "resume")).exitCode === 0);
        await life.until("the outage is over", async () => (await clusterOf(one)).unwritableSince === null);
      },
    );
  },
  refusal,
);
