/** Lines that swallow packets, or are slow. */
import type { Host } from "../host.ts";
import { ROLES, type Role, type Scene } from "../scene.ts";
import { atMoment, lasting, leadingTo, MOMENTS, PAUSES, silence } from "../strike.ts";
import { action, type Subject } from "../subject.ts";

const hostsOf = ({ world, cast }: Scene, who: Role | "all"): readonly Host[] =>
  who === "all" ? [...world.members] : [cast[who]];

/** The application still reaches every host. */
const cut = action({
  name: "cut",
  kind: "trouble",
  weight: 4,
  choices: {
    host: ["primary", ...ROLES],
    from: ["all", "all", "standby", "leader"],
    packets: ["both", "both", "sent", "received"],
    seconds: ["1", "4", "12", "25"],
  },
  causes: ({ cast }, { host, from }) => [
    { kind: "silences", hosts: from === "all" ? [cast[host]] : [cast[host], cast[from]] },
  ],
  async run(scene, { host, from, packets, seconds }) {
    const { world, cast } = scene;
    const one = cast[host].link;
    const others = hostsOf(scene, from !== "all" && cast[from] === cast[host] ? "all" : from)
      .map(({ link }) => link)
      .filter((link) => link !== one);
    for (const other of others) {
      if (packets !== "received") world.network.cut(one, other);
      if (packets !== "sent") world.network.cut(other, one);
    }
    await lasting(seconds, ...others.map((other) => () => world.network.mendBothWays(one, other)));
  },
});

/** Clients do not get through either. */
const outage = action({
  name: "outage",
  kind: "trouble",
  weight: 9,
  choices: {
    of: ["primary", "primary", "standby", "leader", "all", "all"],
    seconds: PAUSES,
    when: [...MOMENTS, "in-a-clone", "in-a-clone"],
  },
  company: ({ when }) => leadingTo(when),
  causes: (scene, chosen) => silence(hostsOf(scene, chosen.of), chosen),
  run: (scene, { of, seconds, when }) =>
    atMoment(scene, when, () =>
      lasting(seconds, ...hostsOf(scene, of).map(({ link }) => scene.world.network.beginOutage(link))),
    ),
});

/** Each line between the host and another member, both ways. Everybody still answers, so it excuses nothing. */
const slowLink = action({
  name: "slow-link",
  kind: "trouble",
  weight: 2,
  choices: { of: ["primary", "primary", "standby"], megabits: ["8", "40"], seconds: ["8", "15"] },
  company: () => ["load-bulk-copy megabytes=30 via=direct"],
  async run({ world, cast }, { of, megabits, seconds }) {
    const one = cast[of].link;
    const ends = [...world.members]
      .filter(({ link }) => link !== one)
      .flatMap(({ link }) => [
        world.network.slow(one, link, Number(megabits)),
        world.network.slow(link, one, Number(megabits)),
      ]);
    await lasting(seconds, ...ends);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [cut, outage, slowLink] });
