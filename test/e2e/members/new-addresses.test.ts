/** All hosts get new addresses at once, and one of them has not heard that a member was replaced. The usual move is in test/manual. */
import { expect } from "bun:test";
import { join } from "node:path";
import { type ClusterLife, describeLife, makeCluster, movePeerPort } from "../../support/cluster-life.ts";
import { replaceMachine } from "../../support/hosts/new-machine.ts";
import { guacamole } from "../../support/tested-binary.ts";

describeLife(
  "a cluster whose hosts all move",
  () => makeCluster(5),
  (part) => {
    part("is formed, and writes", async (life) => {
      await life.bringUp();
      await life.startWriting();
    });

    part("takes back a host that was away when another machine was replaced", async (life) => {
      const primary = await life.primary();
      const [away, lost] = life.cluster.members.filter((member) => member !== primary);
      if (away === undefined || lost === undefined) throw new Error("two standbys");
      await life.cluster.killEverything(away);
      await replaceMachine(life, lost, primary);
      await life.seen("the former machine is forgotten", ({ members }) => members.length === 5);

      const moved = life.cluster.members.map((member) => `${member.name}=127.0.0.1:${movePeerPort(member)}`);
      await tellAll(life, moved);
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  },
);

/** The same line on every host, while guacamole is stopped there. Then all know where each one is. */
async function tellAll(life: ClusterLife, moved: readonly string[]): Promise<void> {
  const { members } = life.cluster;
  await Promise.all(members.map((member) => life.cluster.killMemberProcess(member)));
  for (const { directory } of members) {
    const dataDir = join(directory, "member");
    const told = await guacamole("recover", "set-address", ...moved, "--data-dir", dataDir);
    expect(told).toMatchObject({ exitCode: 0 });
  }
  await Promise.all(members.map((member) => life.cluster.start(member)));
  await life.seen("each member is known by its new address", ({ members: seen }) =>
    moved.every((each) => seen.some(({ name, peerAddress }) => each === `${name}=${peerAddress}`)),
  );
}
