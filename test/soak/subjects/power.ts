/** Hosts lose power, and with it what was not synced. They boot again, some before their data's disk is there. */
import type { Host } from "../host.ts";
import type { Scene } from "../scene.ts";
import { action, type Subject } from "../subject.ts";

const GROUPS = {
  primary: ({ cast }) => [cast.primary],
  standby: ({ cast }) => [cast.standby],
  other: ({ cast }) => [cast.other],
  leader: ({ cast }) => [cast.leader],
  "primary+standby": ({ cast }) => [cast.primary, cast.standby],
  all: ({ world }) => [...world.members],
} satisfies Record<string, (scene: Scene) => readonly Host[]>;

const powerCut = action({
  name: "power-cut",
  kind: "trouble",
  weight: 5,
  choices: {
    hosts: ["primary", "primary", "standby", "other", "leader", "primary+standby", "all", "all"],
    seconds: ["0", "3", "10"],
    /** How much longer the primary's host stays off. */
    "primary-later": ["0", "0", "15"],
    "late-disk": ["none", "none", "standby", "primary"],
  },
  causes: (scene, { hosts }) => [{ kind: "breaks", hosts: GROUPS[hosts](scene) }],
  async run(scene, chosen) {
    const { world, cast } = scene;
    const hosts = GROUPS[chosen.hosts](scene).filter(({ isOn }) => isOn);
    const late = chosen["late-disk"] === "none" ? null : cast[chosen["late-disk"]];
    for (const host of hosts) host.freeze();
    await Promise.all(
      hosts.map(async (host) => {
        // Nobody hears its connections end.
        world.network.unplug(host.link);
        await host.cutPower();
        const later = host === cast.primary ? Number(chosen["primary-later"]) : 0;
        await Bun.sleep((Number(chosen.seconds) + later) * 1000);
        if (world.isOver) return;
        world.say(`${host.name} boots${host === late ? " without its data's disk" : ""}`);
        world.network.plug(host.link);
        await host.boot(host === late ? ["data"] : []);
        host.startGuacamole();
        if (host !== late) return;
        const { cuts } = host;
        await Bun.sleep(8_000);
        if (host.cuts !== cuts) return;
        world.say(`the disk of ${host.name} is mounted`);
        host.mount("data");
      }),
    );
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [powerCut] });
