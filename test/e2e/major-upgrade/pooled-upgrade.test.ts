/** Clients of real PgBouncers notice only a wait while the major changes, or fails to. */
import { expect } from "bun:test";
import { describeStory } from "../../support/cluster-story.ts";
import { NEWEST, UpgradedLife, upgradedFrom } from "../../support/major-upgrade/upgraded-life.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled } from "../../support/pooler/pooled-life.ts";
import { unnoticed } from "../../support/pooler/pooled-load.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { wording } from "../../support/wording/wording.ts";

const FROM = upgradedFrom(15);

function makeLife(): UpgradedLife {
  const life = new UpgradedLife(FROM);
  for (const member of life.cluster.members) life.cluster.addPooler(member, nextPort(), pgBouncerProgram());
  return life;
}

const majors = async (life: UpgradedLife) => new Set((await life.major()).members.map(({ major }) => major));

describeStory(
  "a major upgrade through poolers",
  makeLife,
  (part) => {
    part("one that is undone while pg_upgrade runs", async (life) => {
      await bringUpPooled(life);
      await unnoticed(life, async () => {
        const id = await life.beginUpgrade();
        await life.until("pg_upgrade runs", async () => (await life.major()).upgrade?.phase === "upgrading");
        await life.ask(life.anyMember, "operation", "cancel", id);
        expect(JSON.stringify(await life.ended(id))).toContain(wording("it-was-undone-and"));
        await life.untilWhole();
      });
      expect(await majors(life)).toEqual(new Set([FROM]));
    });

    part("one that succeeds, and the end of its way back", async (life) => {
      await unnoticed(life, async (load) => {
        expect(await life.upgrade()).toMatchObject({ exitCode: 0 });
        await load.untilRowsArrive();
        await life.command("postgres", "finish");
        await life.untilWhole();
      });
      expect(await majors(life)).toEqual(new Set([NEWEST.major]));
    });
  },
  whyNoPgBouncer(),
);
