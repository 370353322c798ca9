/** One kill at each step of a major upgrade. Before the commit the old major goes on, and after it the new one. */
import { expect } from "bun:test";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { stateDirectoryOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { UpgradedLife } from "../../support/major-upgrade/upgraded-life.ts";
import { wording } from "../../support/wording/wording.ts";

const POLL_MS = 2;
let contents = "";

/** Some steps last only for milliseconds. */
async function at(what: string, isThere: () => boolean): Promise<void> {
  for (let waitedMs = 0; !isThere(); waitedMs += POLL_MS) {
    if (waitedMs > WAIT_MS_MAX) throw new Error(`never seen: ${what}`);
    await Bun.sleep(POLL_MS);
  }
}

/** As the supervisor has it on its disk, such as `relink working`. */
function stepOf(member: LocalMember): string {
  const file = join(stateDirectoryOf(member), "upgrade.json");
  const { report } = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : { report: {} };
  return `${report.step} ${report.state}`;
}

const untilStep = (member: LocalMember, step: string) =>
  at(`${member.name}: ${step}`, () => stepOf(member) === step);

async function begin(life: UpgradedLife, to: number, ...options: readonly string[]) {
  const [primary, [standby = primary, last = primary]] = [await life.primary(), await life.standbys()];
  return { primary, standby, last, id: await life.beginUpgrade("--to", `${to}`, ...options) };
}

function killSupervisor(life: UpgradedLife, member: LocalMember): void {
  process.kill(life.cluster.supervisorPid(member) ?? Number.NaN, "SIGKILL");
}

async function expectEnd(life: UpgradedLife, id: string, status: string, said: string, major: number) {
  const ended = await life.ended(id);
  expect([ended.status, ended.log.at(-1)?.message]).toEqual([status, expect.stringContaining(said)]);
  for (const member of life.cluster.members) if (member.process === null) await life.cluster.start(member);
  await life.expectWhole(major, contents);
  await life.until("nothing is left", async () => life.leftOvers.length === 0);
  expect(life.clones).toEqual([0, 1, 1]);
}

describeStory(
  "a major upgrade with crashes",
  () => new UpgradedLife(15),
  (part) => {
    part("a supervisor dies during the checks", async (life) => {
      await life.bringUp();
      await life.fill();
      await life.startWriting();
      contents = await life.contentsOf(await life.primary());
      const { id, standby } = await begin(life, 16);
      await untilStep(standby, "check working");
      killSupervisor(life, standby);
      await expectEnd(life, id, "failed", wording("apply-upgrade-nothing-was-changed"), 15);
    });

    part("the primary's host dies while it stops", async (life) => {
      const { id, primary } = await begin(life, 16);
      await at("it hands over", () => life.countMemberEvents(primary, "handing-over") > 0);
      await life.cluster.killEverything(primary);
      await expectEnd(
        life,
        id,
        "failed",
        wording("decide-upgrade-it-was-undone-and", wording("postgresql-accepts-writes", "15")),
        15,
      );
    });

    part("the primary's supervisor dies, and leaves pg_upgrade's server running", async (life) => {
      const { id, primary } = await begin(life, 16);
      await untilStep(primary, "upgrade working");
      await at("the old server runs", () => existsSync(join(primary.dataDirectory, "postmaster.pid")));
      killSupervisor(life, primary);
      await expectEnd(life, id, "failed", wording("postgresql-accepts-writes-on", "15", primary.name), 15);
    });

    part("the primary's host dies while pg_upgrade links", async (life) => {
      const { id, primary } = await begin(life, 16);
      await at("the old data is disabled", () =>
        existsSync(join(primary.dataDirectory, "global", "pg_control.old")),
      );
      await life.cluster.killEverything(primary);
      await expectEnd(life, id, "failed", wording("decide-upgrade-does-not-answer", primary.name), 15);
    });

    part("a standby's host dies while it relinks", async (life) => {
      const { id, standby } = await begin(life, 16);
      await untilStep(standby, "relink working");
      await life.cluster.killEverything(standby);
      await expectEnd(life, id, "failed", wording("decide-upgrade-does-not-answer", standby.name), 15);
    });

    part("the leader's process dies during pg_upgrade", async (life) => {
      const { raft } = await life.now();
      const leader = life.cluster.member(raft.leader ?? "");
      const { id, primary } = await begin(life, 16, "--way-back", "0s");
      await untilStep(primary, "upgrade working");
      await life.cluster.killMemberProcess(leader);
      await life.cluster.start(leader);
      // It goes on if that member is back within seconds, which depends on the machine.
      const isUndone = (await life.ended(id)).status === "failed";
      if (isUndone) await expectEnd(life, id, "failed", wording("it-was-undone-and"), 15);
      const last = isUndone ? (await begin(life, 16, "--way-back", "0s")).id : id;
      await expectEnd(life, last, "succeeded", wording("postgresql-accepts-writes", "16"), 16);
    });

    part(
      "the primary's host dies right after the commit, and the way back ends for the commits",
      async (life) => {
        const { id, primary, standby } = await begin(life, 17);
        await at("the data changes places", () => existsSync(`${primary.dataDirectory}.aside`));
        await life.cluster.killEverything(primary);
        await expectEnd(
          life,
          id,
          "succeeded",
          wording("postgresql-accepts-writes-on", "17", standby.name),
          17,
        );
        expect((await life.major()).wayBack).toBeNull();
      },
    );

    part("all hosts die while the statistics are made", async (life) => {
      const { id, primary } = await begin(life, 18, "--way-back", "0s");
      await untilStep(primary, "complete working");
      await Promise.all(life.cluster.members.map((member) => life.cluster.killEverything(member)));
      await Promise.all(life.cluster.members.map((member) => life.cluster.start(member)));
      await expectEnd(life, id, "succeeded", wording("its-tables-are-analyzed"), 18);
    });
  },
);

describeStory(
  "a major upgrade whose kept standby is damaged",
  () => new UpgradedLife(15, 2),
  (part) => {
    part("it keeps its old data when the way back ends, until it is told to clone", async (life) => {
      await life.bringUp();
      await life.command("topology", "set", "--durability", "async", "--yes");
      await life.fill();
      const before = await life.contentsOf(await life.primary());
      await life.command("postgres", "upgrade", "--to", "16");
      const kept = life.cluster.member((await life.major()).wayBack?.member ?? "");
      rmSync(`${kept.dataDirectory}.upgrade`, { recursive: true });
      await life.command("postgres", "finish");
      await life.until("it gives up", async () => life.countEvents(kept, "supervisor.upgrade.given-up") > 0);
      expect(life.clones).toEqual([0, 1]);
      await life.command("member", "reinit", kept.name);
      await life.untilWhole();
      expect(await life.contentsOf(kept)).toBe(before);
      expect(life.clones).toEqual([0, 2]);
    });
  },
);
