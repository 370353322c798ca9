/** Rehearsals, and work that is cancelled. However a backup, a rehearsal or a clone ends, no process and no copy of it stays on a host. */
import { DISKS } from "../host.ts";
import { SAYS } from "../messages.ts";
import { guacamole, insist } from "../operator.ts";
import { untilOffered } from "../restorable.ts";
import { hasArchive } from "../shape.ts";
import { incompleteBackups } from "../storage.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

/** Processes by their program or their directory, and the copies. */
const FIND_WORK = `find /proc/[0-9]*/exe /proc/[0-9]*/cwd ${DISKS.data}/* -maxdepth 0 \\( -lname '*/pg_*backup' -o -lname '*/pgbackrest' \\
  -o -lname '*-rehearsal*' -o -lname '*.from-backup*' -o -name '*-rehearsal' -o -name '*.from-backup' \\) -printf '%p %l\\n'`;

async function workOnHosts(world: World): Promise<readonly string[]> {
  const found = world.servers.map(async (host) => {
    const { stdout } = await host.run(["sh", "-c", FIND_WORK]);
    return stdout.split("\n").flatMap((line) => (line === "" ? [] : `${host.name}: ${line}`));
  });
  return (await Promise.all(found)).flat();
}

/** A schedule may begin more work meanwhile, so only what every look has found counts. */
async function untilGone(
  world: World,
  promise: string,
  look: () => Promise<readonly string[]>,
): Promise<void> {
  let left: readonly string[] | null = null;
  await world.comesTrue(promise, async () => {
    left = (await look()).filter((each) => left?.includes(each) ?? true);
    return left.length === 0 ? null : left.join(", ");
  });
}

const rehearse = action({
  name: "rehearse",
  kind: "operator",
  weight: 2,
  fits: hasArchive,
  choices: { on: ["any", "any", "primary"] },
  prepare: untilOffered,
  async run(scene, { on }) {
    const { cast } = scene;
    const where = on === "any" ? [] : ["--member", cast[on].name];
    const { outcome, told } = await scene.operate(["backup", "rehearse", ...where]);
    if (scene.isCalm && outcome === "refused" && !SAYS.hostIsBusy.test(told))
      throw new Finding("a rehearsal begins with nothing in its way", told);
  },
});

const cancel = action({
  name: "cancel",
  kind: "operator",
  weight: 2,
  fits: hasArchive,
  choices: { what: ["backup", "rehearsal"], seconds: ["0", "0", "1", "2"] },
  prepare: untilOffered,
  async run(scene, { what, seconds }) {
    const { world } = scene;
    const before = incompleteBackups(world);
    const words = ["backup", what === "backup" ? "create" : "rehearse", "--no-wait", "--output", "json"];
    const { outcome, stdout } = await scene.operate(words);
    if (outcome !== "done") return;
    const { operation, id = operation } = JSON.parse(stdout) as { operation?: string; id?: string };
    if (id === undefined) return;
    await Bun.sleep(Number(seconds) * 1000);
    // It may have ended by itself.
    const answer = await guacamole(world, ["operation", "cancel", id]);
    if (scene.isCalm && answer.outcome === "done")
      await untilGone(world, "a cancelled backup leaves nothing in the storage", async () =>
        incompleteBackups(world).filter((name) => !before.includes(name)),
      );
  },
});

/** With empty books. */
export const subject = (): Subject => ({
  actions: [rehearse, cancel],
  async judge(world) {
    if (!hasArchive(world.shape)) return;
    if ((await world.status()).warnings.some(({ code }) => code === "rehearsal-failed")) {
      await untilOffered(world);
      await insist(world, ["backup", "rehearse"]);
    }
    await untilGone(world, "work with backups leaves no process and no copy", () => workOnHosts(world));
  },
});
