/** Disks that something else fills to the last byte. */
import { DISKS } from "../host.ts";
import { action, type Subject } from "../subject.ts";

/** Blocks are taken without being written, which would take the machine's memory; then the rest. It ends with an error. */
const FILL = `cd "$0" || exit; exec 2>/dev/null
for size in 1G 64M 1M 4K; do while fallocate -l $size filler.$((n += 1)); do :; done; done`;

const fill = action({
  name: "fill-disk",
  kind: "trouble",
  weight: 3,
  choices: {
    on: ["primary", "standby", "all"],
    disk: ["data", "data", "own", "wal"],
    seconds: ["4", "15", "30"],
  },
  causes: ({ world, cast }, { on, disk }) =>
    disk !== "own" ? [{ kind: "breaks", hosts: on === "all" ? world.servers : [cast[on]] }] : [],
  async run({ world, cast }, { on, disk, seconds }) {
    const hosts = on === "all" ? [...world.members] : [cast[on]];
    // Not the machine's own memory, which is there while a disk is late. Not every host has a WAL disk.
    const mounted = hosts.filter((host) => host.has(disk));
    await Promise.all(mounted.map((host) => host.run(["sh", "-c", FILL, DISKS[disk]])));
    await Bun.sleep(Number(seconds) * 1000);
    for (const host of mounted)
      await world.comesTrue("the disk is emptied", async () => {
        const empty = ["sh", "-c", 'rm -f "$0"/filler.* && sync -f "$0"', DISKS[disk]];
        return host.has(disk) && (await host.run(empty)).exitCode === 0 ? null : `${host.name} is off`;
      });
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [fill] });
