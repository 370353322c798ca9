/** The retention. It removes what it does not need and nothing else, and what `status` offers afterwards restores. */

import { recoveredMember, SAYS } from "../messages.ts";
import { guacamole, insist } from "../operator.ts";
import { offered } from "../restorable.ts";
import { hasArchive } from "../shape.ts";
import { type StoredBackup, storedBackups } from "../storage.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const WINDOW_MS = 45_000;
const fullIn = (backups: readonly StoredBackup[]): number => backups.filter(({ isFull }) => isFull).length;

/** Each with whether the backups that are left are enough for it, after a removal. */
const RETENTIONS = {
  one: { words: ["--keep", "off", "--keep-full", "1"], isMetBy: (left) => fullIn(left) >= 1 },
  two: { words: ["--keep", "off", "--keep-full", "2"], isMetBy: (left) => fullIn(left) >= 2 },
  window: {
    words: ["--keep", `${WINDOW_MS / 1000}s`, "--keep-full", "off"],
    isMetBy: (left) => left.some(({ endedMs }) => endedMs <= Date.now() - WINDOW_MS),
  },
  off: { words: ["--keep", "off", "--keep-full", "off"], isMetBy: () => false },
} satisfies Record<string, { words: string[]; isMetBy: (left: readonly StoredBackup[]) => boolean }>;
type Kept = keyof typeof RETENTIONS;

/** A refusal may be right: the schedule goes on, and the backup of that moment may have gone since. */
async function restoreEarliest(world: World): Promise<void> {
  const promise = "what status offers restores after a removal";
  await world.comesTrue(promise, async () => {
    const offer = await offered(world);
    if (typeof offer === "string") return SAYS.nothingToRestore.test(offer) ? null : offer;
    const to = new Date(offer.found[0]).toISOString();
    const { outcome, told } = await guacamole(world, ["restore", "begin", "--to", to, "--only-recover"]);
    if (outcome === "refused") return told;
    const member = recoveredMember(told);
    if (member === undefined) throw new Finding(promise, told);
    await insist(world, ["restore", "forget", member]);
    return null;
  });
}

/** With empty books. */
export const subject = (): Subject => {
  /** Each that was in force since the last look at the storage. The last one still is. */
  let kept: readonly Kept[] = ["off"];
  let known: readonly StoredBackup[] = [];
  const retention = action({
    name: "retention",
    kind: "operator",
    weight: 2,
    fits: hasArchive,
    choices: { keep: ["one", "two", "window", "window", "off"] },
    async run(scene, { keep }) {
      const { world } = scene;
      const words = ["backup", "set", ...RETENTIONS[keep].words];
      if (keep === "off") world.expectedWarnings.add("protection-ended");
      const { outcome } = await scene.operate(words);
      if (outcome === "refused") return;
      await scene.troubles;
      if (outcome === "open") await insist(world, words);
      kept = [...kept, keep];
    },
  });
  return {
    actions: [retention],
    async judge(world) {
      if (!hasArchive(world.shape)) return;
      // A delayed standby keeps the backups of pgBackRest.
      const isHeld = world.delayed.size > 0 && world.shape.archive === "pgbackrest";
      if (kept.length > 1 && kept.at(-1) === "one" && !isHeld) {
        await insist(world, ["backup", "create"]);
        await world.comesTrue("a retention removes what it does not need", async () => {
          // A trouble may have kept `backup set` from ending the day of grace.
          const { told } = await guacamole(world, ["backup", "expire"]);
          const left = storedBackups(world);
          const passed = Number(SAYS.keptAsRehearsed.test(told));
          return fullIn(left) <= 1 + passed
            ? null
            : `the storage has ${left.map(({ name }) => name).join(", ")}`;
        });
      }
      const left = storedBackups(world);
      const gone = known.filter(({ name }) => !left.some((each) => each.name === name));
      const names = gone.map(({ name }) => name).join(", ");
      if (gone.length > 0 && !kept.some((each) => RETENTIONS[each].isMetBy(left)))
        throw new Finding("a retention leaves what it needs", `${kept.join(", then ")}: gone are ${names}`);
      [known, kept] = [left, kept.slice(-1)];
      if (gone.length === 0) return;
      world.say(`the retention has removed ${names}`);
      await restoreEarliest(world);
    },
  };
};
