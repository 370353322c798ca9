/** Backups, and restores to a moment that `status` offers. The ledger's judge says whether the rows are those of that moment. */
import { SHARED } from "../host.ts";
import { insist } from "../operator.ts";
import { action, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const PLACES = { early: 0.1, middle: 0.5, late: 0.95 } as const;

const backups = async (world: World): Promise<readonly string[]> =>
  Array.fromAsync(new Bun.Glob("*.json").scan(`${world.shared}/base`));

const backup = action({
  name: "backup",
  kind: "operator",
  weight: 2,
  fits: ({ archive }) => archive === "yes",
  choices: {},
  async run(scene) {
    const { world, cast } = scene;
    const before = await backups(world);
    const answer = await scene.operate(["backup", "create"]);
    await scene.ifDone(answer, "a backup that is done is there, and whole", async () => {
      const made = (await backups(world)).find((name) => !before.includes(name))?.replace(/\.json$/, "");
      if (made === undefined) return "there is no new one";
      const { exitCode, stderr } = await cast.primary.run([
        "pg_verifybackup",
        "-n",
        "--ignore=guacamole-tablespaces",
        `${SHARED}/base/${made}`,
      ]);
      return exitCode === 0 ? null : stderr;
    });
  },
});

/** The range that `status` calls restorable, without its edges; or why there is none. */
async function offered(world: World): Promise<{ readonly found: readonly [number, number] } | string> {
  const { archive } = await world.status();
  const [fromMs, untilMs] = [archive?.restorable?.from, archive?.restorable?.until].map((each) =>
    Date.parse(each ?? ""),
  );
  const isThere = fromMs !== undefined && untilMs !== undefined && untilMs - fromMs > 3_000;
  return isThere ? { found: [fromMs + 1_000, untilMs - 1_000] } : `${archive?.restorableNote}`;
}

const restore = action({
  name: "restore",
  kind: "alone",
  weight: 5,
  fits: ({ archive }) => archive === "yes",
  choices: { to: ["early", "middle", "late"], how: ["at-once", "at-once", "in-two-steps", "rehearsal"] },
  async prepare(world) {
    const offer = await offered(world);
    if (typeof offer !== "string") return;
    if (!offer.includes("not checked yet")) {
      const { outcome } = await insist(world, ["backup", "create"], { isNeedless: /has tablespaces/ });
      if (outcome !== "done") return;
    }
    await world.until("status offers a range after a backup", () => offered(world));
  },
  async run(scene, { to, how }) {
    const { world } = scene;
    const offer = await offered(world);
    if (typeof offer === "string") return world.say(offer);
    const [fromMs, untilMs] = offer.found;
    const toMs = Math.round(fromMs + (untilMs - fromMs) * PLACES[to]);
    const beganMs = Date.now();
    const begin = ["restore", "begin", "--to", new Date(toMs).toISOString()];
    let answer = await scene.operate(how === "at-once" ? begin : [...begin, "--only-recover"]);
    const member = /(m\d) has recovered/.exec(answer.told)?.[1];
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
