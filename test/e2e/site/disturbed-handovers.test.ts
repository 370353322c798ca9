/** Two linked sites hand over to and fro through kills and cuts. `HANDOVERS` says how often, and `SEED` gives another story. */
import { expect } from "bun:test";
import { describeStory } from "../../support/cluster-story.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { SeededRandom } from "../../support/seeded-random.ts";
import { expectOneHistory, promoteByForce } from "../../support/site/handover-steps.ts";
import { disturbHandover, HANDOVER_STEPS, SITE_FAULTS } from "../../support/site/site-faults.ts";
import { TwoSites } from "../../support/site/two-sites.ts";

const HANDOVERS = Number(process.env["HANDOVERS"] ?? SITE_FAULTS.length);
const SEED = Number(process.env["SEED"] ?? 1);

describeStory(
  "two linked sites",
  () => new TwoSites(3),
  (part) => {
    part("a switchover and a handover lose nothing", async (sites) => {
      const { first, second } = sites;
      await sites.bringUp();
      await second.command(...(await sites.invitation()));
      expect(await sites.untilSettled()).toBe(first);
      await sites.startWriting();
      await first.command("switchover");
      await sites.untilSettled();
      await first.command("site", "handover");
      expect(await expectOneHistory(sites)).toBe(second);
    });

    part(
      `${HANDOVERS} handovers through kills and cuts lose nothing, and need no new copy`,
      async (sites) => {
        const random = new SeededRandom(SEED);
        const dataIds = sites.sites.map((site) => site.dataIds);
        let writer = await sites.untilSettled();
        for (let round = 0, done = 0; done < HANDOVERS; round += 1) {
          const disturbance = {
            fault: SITE_FAULTS[round % SITE_FAULTS.length] ?? "cut",
            step: HANDOVER_STEPS[random.integer(0, HANDOVER_STEPS.length - 1)] ?? "ceded",
            afterMs: random.integer(0, 60),
            lastsMs: random.integer(500, 5_000),
          };
          await disturbHandover(sites, writer, disturbance);
          const next = await expectOneHistory(sites);
          process.stdout.write(`${JSON.stringify(disturbance)} from ${writer.name}: ${next.name} writes\n`);
          if (next !== writer) done += 1;
          writer = next;
          expect(sites.sites.map((site) => site.dataIds)).toEqual(dataIds);
        }
      },
    );

    part("a site that has ceded and gets no answer waits, until an operator promotes it", async (sites) => {
      const writer = await sites.untilSettled();
      const other = sites.otherThan(writer);
      // The cut has to come between the question whether it is ready and the offer, so it may take several attempts.
      await sites.until("the site is left waiting", async () => {
        if ((await sites.untilSettled()) !== writer) await other.command("site", "handover");
        await sites.untilSettled();
        const { reign } = await writer.now();
        await sites.beginHandover(writer);
        sites.cutApart();
        const { site } = await writer.seen(
          "it has ceded, or goes on",
          (seen) => seen.site?.role !== "primary" || (seen.isWritable && seen.reign?.epoch !== reign?.epoch),
        );
        if (site?.role === "ceded" && (await other.now()).site?.role === "standby") return true;
        sites.network.mend();
        return false;
      });
      await writer.seen(
        "it names the way out",
        ({ decision }) => decision?.wayOut?.includes("site promote") === true,
      );
      await promoteByForce(writer);
      await sites.untilWritesGoOn();
      sites.network.mend();
      expect(await expectOneHistory(sites)).toBe(writer);
    });
  },
  NamespaceNetwork.refusal(),
);
