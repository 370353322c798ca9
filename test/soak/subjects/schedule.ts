/** The schedule of backups and rehearsals. It stays, so later rounds happen in the middle of its work. */
import { insist } from "../operator.ts";
import { hasArchive } from "../shape.ts";
import { storedBackups } from "../storage.ts";
import { action, type Subject } from "../subject.ts";

const SCHEDULES = {
  short: ["--full", "every 40s", "--incremental", "every 20s", "--rehearse", "every 1m"],
  on: ["--full", "@daily", "--incremental", "off", "--rehearse", "off"],
  off: ["--full", "off", "--incremental", "off", "--rehearse", "off"],
} as const;
type Pace = keyof typeof SCHEDULES;

/** With empty books. */
export const subject = (): Subject => {
  let pace: Pace = "off";
  const schedule = action({
    name: "schedule",
    kind: "operator",
    weight: 2,
    fits: hasArchive,
    choices: { to: ["short", "short", "on", "off"] },
    async run(scene, { to }) {
      const words = ["backup", "set", ...SCHEDULES[to]];
      scene.world.expectedWarnings.add("backup-key-missing");
      const { outcome } = await scene.operate(words);
      if (outcome === "refused") return;
      await scene.troubles;
      if (!(await scene.world.isUpToDate())) return;
      if (outcome === "open") await insist(scene.world, words);
      pace = to;
    },
  });
  return {
    actions: [schedule],
    async judge(world) {
      if (pace === "off") return;
      const sinceMs = pace === "short" ? Date.now() : world.setBack?.beganMs;
      if (sinceMs === undefined) return;
      const promise = pace === "short" ? "a schedule yields backups" : "a backup follows a restore";
      await world.comesTrue(promise, async () =>
        storedBackups(world).some(({ endedMs }) => endedMs > sinceMs) ? null : "the storage has no new one",
      );
    },
  };
};
