/** Planned changes of the primary, and restarts. */
import type { Host } from "../host.ts";
import { SAYS } from "../messages.ts";
import { insist } from "../operator.ts";
import { action, type Subject } from "../subject.ts";

const isPrimary = async (host: Host): Promise<boolean> =>
  (await host.ask("select pg_is_in_recovery()")) === "f";
const startedAt = (host: Host): Promise<string | null> => host.ask("select pg_postmaster_start_time()");

const switchover = action({
  name: "switchover",
  kind: "operator",
  bearsQuiet: true,
  weight: 4,
  choices: { to: ["any", "standby", "other"] },
  causes: () => [{ kind: "moves-primary" }],
  async run(scene, { to }) {
    const { cast, world } = scene;
    const answer = await scene.operate(["switchover", ...(to === "any" ? [] : [cast[to].name])]);
    await scene.ifDone(answer, "a switchover that is done has made that member primary", async () => {
      const wanted = to === "any" ? world.servers.filter((host) => host !== cast.primary) : [cast[to]];
      return (await Promise.all(wanted.map(isPrimary))).includes(true) ? null : "it is not";
    });
  },
});

const failover = action({
  name: "failover",
  kind: "operator",
  bearsQuiet: true,
  choices: {},
  causes: () => [{ kind: "moves-primary" }],
  async run(scene) {
    await scene.operate(["failover", scene.cast.standby.name]);
  },
});

const restart = action({
  name: "restart",
  kind: "operator",
  bearsQuiet: true,
  weight: 2,
  choices: { which: ["all", "primary", "standby"], stall: ["refused", "allowed"] },
  causes: ({ world, cast }, { which }) => [
    { kind: "restarts", hosts: which === "all" ? world.servers : [cast[which]] },
  ],
  async run(scene, { which, stall }) {
    const hosts = which === "all" ? scene.world.promptServers : [scene.cast[which]];
    const before = await Promise.all(hosts.map(startedAt));
    const answer = await scene.operate(
      which === "all"
        ? ["restart", ...(stall === "allowed" ? ["--allow-stall"] : [])]
        : ["member", "restart", scene.cast[which].name],
    );
    await scene.ifDone(answer, "a restart that is done has restarted PostgreSQL", async () => {
      const after = await Promise.all(hosts.map(startedAt));
      const missed = hosts.find((_, at) => after[at] === null || after[at] === before[at]);
      return missed === undefined ? null : `not on ${missed.name}`;
    });
  },
});

const pause = action({
  name: "pause-failover",
  kind: "operator",
  choices: {},
  async run(scene) {
    const { outcome } = await scene.operate(["pause", "--reason", "soak"]);
    await scene.troubles;
    if (outcome !== "refused") await insist(scene.world, ["resume"], { isNeedless: SAYS.notPaused });
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [switchover, failover, restart, pause] });
