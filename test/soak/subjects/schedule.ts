/** The schedule of backups and rehearsals. It stays, so later rounds happen in the middle of its work. */
import { insist } from "../operator.ts";
import { hasArchive } from "../shape.ts";
import { storedBackups } from "../storage.ts";
import { action, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const LIGHT_MINUTES = 2;
const SCHEDULES = {
  short: ["--full", "every 40s", "--incremental", "every 20s", "--rehearse", "every 1m"],
  /** Of a cluster that is founded with a schedule. */
  light: ["--full", `every ${LIGHT_MINUTES}m`, "--incremental", "off", "--rehearse", "every 10m"],
  on: ["--full", "@daily", "--incremental", "off", "--rehearse", "off"],
  off: ["--full", "off", "--incremental", "off", "--rehearse", "off"],
} as const;
type Pace = keyof typeof SCHEDULES;

const TABLESPACES = "select count(*) from pg_tablespace";

/** In the founding. */
export async function beginSchedule(world: World): Promise<void> {
  world.expectedWarnings.add("backup-key-missing");
  await insist(world, ["backup", "set", ...SCHEDULES.light]);
}

/** A cluster that is founded with a schedule never does without one. */
const paceOf = ({ shape }: World, wanted: Pace): Pace =>
  wanted === "off" && shape.schedule === "yes" ? "light" : wanted;

/** With empty books. */
export const subject = (): Subject => {
  let wanted: Pace = "off";
  /** When the last round was judged. */
  let looked: { readonly atMs: number; readonly tablespaces: string; readonly pace: Pace } | null = null;
  const schedule = action({
    name: "schedule",
    kind: "operator",
    weight: 2,
    fits: hasArchive,
    choices: { to: ["short", "short", "on", "off"] },
    async run(scene, { to }) {
      const words = ["backup", "set", ...SCHEDULES[paceOf(scene.world, to)]];
      scene.world.expectedWarnings.add("backup-key-missing");
      if (to !== "short") scene.world.expectedWarnings.add("protection-ended");
      const { outcome } = await scene.operate(words);
      if (outcome === "refused") return;
      await scene.troubles;
      if (outcome === "open") await insist(scene.world, words);
      wanted = to;
    },
  });
  return {
    actions: [schedule],
    async judge(world) {
      const pace = paceOf(world, wanted);
      const follows = (promise: string, sinceMs: number) =>
        world.comesTrue(promise, async () =>
          storedBackups(world).some(({ endedMs }) => endedMs > sinceMs) ? null : "the storage has no new one",
        );
      const tablespaces = await world.onPrimary([TABLESPACES]);
      if (pace === "short") await follows("a schedule yields backups", Date.now());
      // Two intervals, so that a round waits only for a backup that is overdue.
      if (pace === "light")
        await follows("a schedule yields backups", Date.now() - 2 * LIGHT_MINUTES * 60_000);
      if (pace === "on" && looked?.pace === "on") {
        if (world.setBack !== null) await follows("a backup follows a restore", world.setBack.beganMs);
        else if (tablespaces !== looked.tablespaces)
          await follows("a backup follows a new tablespace", looked.atMs);
      }
      looked = { atMs: Date.now(), tablespaces, pace };
    },
  };
};
