/** Three pairs of containers, as compose.yaml has them: they form a cluster, fail over, and get a newer sidecar while PostgreSQL serves. */
import { expect } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { describeStory } from "../support/cluster-story.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { PodCluster } from "../support/hosts/pod-cluster.ts";
import { PodImages } from "../support/hosts/pod-images.ts";
import { writeAnotherBuild } from "../support/releases/installed-binary.ts";
import { testedBinary } from "../support/tested-binary.ts";

const [BEFORE, PRESENT] = ["localhost/guacamole:before", "localhost/guacamole:present"];

describeStory(
  "three pairs of containers",
  () => new PodCluster(),
  (part) => {
    let formerRelease = "";

    part("form a cluster by themselves, without root and on read-only disks", async (story) => {
      const place = join(story.directory, "before");
      mkdirSync(place);
      formerRelease = await writeAnotherBuild(join(place, "guacamole"));
      story.images.makeBases();
      story.images.build(BEFORE, join(place, "guacamole"));
      story.images.build(PRESENT, testedBinary());
      for (const name of story.names) {
        story.run(name, BEFORE);
        story.run(`${name}-member`, BEFORE);
      }
      await story.seen("three members", ({ members }) => members.length === 3);
      await story.startWriting();
    });

    part("keep PostgreSQL while each gets a newer sidecar", async (story) => {
      const before = await story.untilWhole();
      expect(before.members.map(({ release }) => release)).toEqual([
        formerRelease,
        formerRelease,
        formerRelease,
      ]);
      for (const name of story.names) {
        story.kill(`${name}-member`);
        story.run(`${name}-member`, PRESENT);
        await story.seen(`${name} is newer`, ({ members }) =>
          members.some((member) => member.name === name && member.release !== formerRelease),
        );
        await story.untilWhole();
      }
      expect((await story.now()).reign?.epoch).toBe(before.reign?.epoch ?? 0);
      await story.untilWritesGoOn();
    });

    part("fail over when a pair dies, and it comes back with newer images", async (story) => {
      const { reign } = await story.untilWhole();
      const lost = reign?.primary ?? "";
      story.kill(lost, `${lost}-member`);
      await story.seen("another one takes writes", (seen) => seen.reign?.primary !== lost && seen.isWritable);
      await story.untilWritesGoOn();
      story.run(lost, PRESENT);
      story.run(`${lost}-member`, PRESENT);
      await story.untilWhole();
      await story.expectNothingLost();
    });
  },
  PodImages.refusal() ?? NamespaceNetwork.refusal(),
);
