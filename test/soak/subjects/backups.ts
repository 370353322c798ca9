/** Backups, and restores to a moment that `status` offers. The ledger's judge says whether the rows are those of that moment. */
import { SHARED } from "../host.ts";
import { recoveredMember } from "../messages.ts";
import { insist } from "../operator.ts";
import { offered, untilOffered } from "../restorable.ts";
import { hasArchive } from "../shape.ts";
import { storedBackups } from "../storage.ts";
import { action, type Subject } from "../subject.ts";

const PLACES = { early: 0.1, middle: 0.5, late: 0.95 } as const;

const backup = action({
  name: "backup",
  kind: "operator",
  weight: 2,
  fits: hasArchive,
  choices: { type: ["full", "differential", "incremental"] },
  async run(scene, { type }) {
    const { world, cast } = scene;
    const isPgBackRest = world.shape.archive === "pgbackrest";
    const before = storedBackups(world).map(({ name }) => name);
    const answer = await scene.operate(["backup", "create", ...(isPgBackRest ? ["--type", type] : [])]);
    await scene.ifDone(answer, "a backup that is done is there, and whole", async () => {
      const made = storedBackups(world).find(({ name }) => !before.includes(name));
      if (made === undefined) return "there is no new one";
      if (isPgBackRest) return null;
      const { exitCode, stderr } = await cast.primary.run([
        "pg_verifybackup",
        "-n",
        "--ignore=guacamole-tablespaces",
        `${SHARED}/base/${made.name}`,
      ]);
      return exitCode === 0 ? null : stderr;
    });
  },
});

const restore = action({
  name: "restore",
  kind: "alone",
  weight: 5,
  fits: hasArchive,
  choices: { to: ["early", "middle", "late"], how: ["at-once", "at-once", "in-two-steps", "rehearsal"] },
  prepare: untilOffered,
  causes: () => [{ kind: "replaces-data" }],
  async run(scene, { to, how }) {
    const { world } = scene;
    const offer = await offered(world);
    if (typeof offer === "string") return world.say(offer);
    const [fromMs, untilMs] = offer.found;
    const toMs = Math.round(fromMs + (untilMs - fromMs) * PLACES[to]);
    const beganMs = Date.now();
    const begin = ["restore", "begin", "--to", new Date(toMs).toISOString()];
    let answer = await scene.operate(how === "at-once" ? begin : [...begin, "--only-recover"]);
    const member = recoveredMember(answer.told);
    const isAdopted = how === "in-two-steps" && answer.outcome === "done" && member !== undefined;
    if (isAdopted) answer = await scene.operate(["restore", "adopt", member]);
    if ((how === "at-once" || isAdopted) && answer.outcome !== "refused")
      world.setBack = { toMs, beganMs, doneMs: answer.outcome === "done" ? Date.now() : null };
  },
});

/** With empty books. */
export const subject = (): Subject => ({
  actions: [backup, restore],
  async judge(world) {
    if (!world.answers.some(({ told }) => told.includes("restore begin"))) return;
    for (const { name } of world.servers)
      await insist(world, ["restore", "forget", name], { isNeedless: /→ 3/ });
  },
});
