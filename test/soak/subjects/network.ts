/** Lines that swallow packets. The application still reaches every host. */
import { ROLES } from "../scene.ts";
import { action, type Subject } from "../subject.ts";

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
  async run({ world, cast }, { host, from, packets, seconds }) {
    const { network } = world;
    const one = cast[host].link;
    const others = (from === "all" || cast[from] === cast[host] ? [...world.members] : [cast[from]])
      .map(({ link }) => link)
      .filter((link) => link !== one);
    for (const other of others) {
      if (packets !== "received") network.cut(one, other);
      if (packets !== "sent") network.cut(other, one);
    }
    await Bun.sleep(Number(seconds) * 1000);
    for (const other of others) network.mendBothWays(one, other);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [cut] });
