/** The storage for backups and WAL is full, or not mounted. */
import { statfsSync } from "node:fs";
import { runHere } from "../host.ts";
import { hasArchive } from "../shape.ts";
import { action, Finding, type Subject } from "../subject.ts";
import { STORAGE_BYTES, type World } from "../world.ts";

const resize = ({ shared }: World, bytes: number): string[] => [
  ...["mount", "-n", "-o", `remount,size=${bytes}`],
  shared,
];

const fill = action({
  name: "fill-storage",
  kind: "trouble",
  fits: hasArchive,
  choices: { seconds: ["4", "15"] },
  async run({ world }, { seconds }) {
    // It shrinks to what is used, which is refused if that has grown meanwhile.
    await world.comesTrue("the storage is filled", async () => {
      const { blocks, bfree, bsize } = statfsSync(world.shared);
      const { success, stderr } = Bun.spawnSync(resize(world, (blocks - bfree) * bsize));
      return success ? null : stderr.toString();
    });
    await Bun.sleep(Number(seconds) * 1000);
    if (!world.isOver) runHere(...resize(world, STORAGE_BYTES));
  },
});

const unmount = action({
  name: "unmount-storage",
  kind: "trouble",
  fits: hasArchive,
  choices: { on: ["all", "primary", "standby"], seconds: ["4", "15"] },
  async run({ world, cast }, { on, seconds }) {
    const hosts = on === "all" ? [...world.members] : [cast[on]];
    for (const host of hosts) if (host.isOn) host.setStorage(false);
    await Bun.sleep(Number(seconds) * 1000);
    for (const host of hosts) if (host.isOn) host.setStorage(true);
    const [written] = hosts.flatMap((host) => host.belowStorage());
    if (written !== undefined) throw new Finding("nothing is written below a mount point", written);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [fill, unmount] });
