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

const TABLESPACES = "select count(*) from pg_tablespace";

/** With empty books. */
export const subject = (): Subject => {
  let pace: Pace = "off";
  /** When the last round was judged. */
  let looked: { readonly atMs: number; readonly tablespaces: string; readonly pace: Pace } | null = null;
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
      const follows = (promise: string, sinceMs: number) =>
        world.comesTrue(promise, async () =>
          storedBackups(world).some(({ endedMs }) => endedMs > sinceMs) ? null : "the storage has no new one",
        );
      const tablespaces = await world.onPrimary([TABLESPACES]);
      if (pace === "short") await follows("a schedule yields backups", Date.now());
      if (pace === "on" && looked?.pace === "on") {
        if (world.setBack !== null) await follows("a backup follows a restore", world.setBack.beganMs);
        else if (tablespaces !== looked.tablespaces)
          await follows("a backup follows a new tablespace", looked.atMs);
      }
      looked = { atMs: Date.now(), tablespaces, pace };
    },
  };
};
