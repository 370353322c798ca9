/** Times in which no client writes, so that nothing but guacamole moves the WAL on; and hosts that die in the middle of a large record. */
import { processesOf } from "../../faults/host-processes.ts";
import { POINTS, RECORDS, tearRecord } from "../../faults/torn-record.ts";
import { REMAINS } from "../../support/load/schema.ts";
import { SeededRandom } from "../../support/seeded-random.ts";
import { hasLargeSegments } from "../data-shape.ts";
import type { Host } from "../host.ts";
import { action, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

/** Only `/primary` is asked: even a query can write WAL. */
function untilOffered(world: World, hosts: () => readonly Host[]): Promise<void> {
  return world.comesTrue("a load balancer finds a primary while no client writes", async () => {
    if ((await Promise.all(hosts().map((host) => host.health()))).includes("writable")) return null;
    const { writableReason, decision } = await world.status();
    return `/primary answers 200 nowhere. Status: ${writableReason}; ${decision?.text}`;
  });
}

/** It takes the place of a round's loads. */
const quiet = action({
  name: "quiet",
  kind: "load",
  weight: 0,
  choices: {},
  run: (scene) =>
    scene.world.writers.paused(async () => {
      await scene.others;
      await untilOffered(scene.world, () => scene.world.servers);
    }),
});

const tear = action({
  name: "tear-record",
  kind: "trouble",
  weight: 5,
  isSolitary: true,
  choices: {
    record: RECORDS,
    at: POINTS,
    /** With `all` the others boot at once, with the torn record in their files. */
    hosts: ["primary", "primary", "primary", "all"],
    seed: Array.from({ length: 9 }, (_, at) => String(at + 1)),
  },
  causes: ({ world, cast }, { hosts }) => [
    { kind: "breaks", hosts: hosts === "all" ? [...world.members] : [cast.primary] },
  ],
  run: ({ world, cast: { primary } }, chosen) =>
    world.writers.paused(async () => {
      const standbys = world.promptServers.filter((host) => host !== primary);
      const isImpossible =
        (chosen.record === "prepare" && world.shape["two-phase"] === "no") || chosen.at === "beyond-segments";
      // A record that spans whole segments of a large size would take too much memory.
      const isTooLong = chosen.at === "beyond-segments" && hasLargeSegments(world.shape);
      const { what } = await tearRecord({
        record: isImpossible ? "message" : chosen.record,
        point: isTooLong ? "beyond-segment" : chosen.at,
        random: new SeededRandom(Number(chosen.seed)),
        primary: serverOf(primary),
        standbys: standbys.map(serverOf),
        processes: () => processesOf(primary.link, "postgres"),
        unplug: () => world.network.unplug(primary.link),
      });
      world.say(what);
      const dead = chosen.hosts === "all" ? [...world.members] : [primary];
      await Promise.all(dead.map((host) => host.cutPower()));
      await Promise.all(dead.filter((host) => host !== primary).map((host) => boot(world, host)));
      // A successor needs a synchronous standby of its own. And after a power cut of all, nobody may know what the old primary had.
      if (standbys.length >= 2 && (chosen.hosts === "primary" || world.shape.durability === "quorum"))
        await untilOffered(world, () => standbys);
      await boot(world, primary);
      await untilOffered(world, () => world.servers);
      // The successor may have got the rest of a PREPARE TRANSACTION from the archive.
      const remains = await world.onPrimary([REMAINS]);
      if (remains !== "") await world.onPrimary(remains.split("\n"));
    }),
});

async function boot(world: World, host: Host): Promise<void> {
  world.say(`${host.name} boots`);
  world.network.plug(host.link);
  await host.boot();
  host.startGuacamole();
}

const serverOf = ({ name, link }: Host) => ({ name, host: link.address, port: 5432 });

/** With empty books. */
export const subject = (): Subject => ({ actions: [quiet, tear] });
