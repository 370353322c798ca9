/** Processes that are killed, stand still or crawl, and files that a cleaner removes. */
import { processesOf } from "../../faults/host-processes.ts";
import { ROLES } from "../scene.ts";
import { atMoment, COPIES, lasting, leadingTo, MOMENTS, PAUSES, silence } from "../strike.ts";
import { action, type Subject } from "../subject.ts";

/** A slow replay gets the first of each two. */
const [REPLAY_MS, REST_MS] = [2, 400];

const kill = action({
  name: "kill",
  kind: "trouble",
  weight: 5,
  choices: { on: ["primary", ...ROLES], part: ["postmaster", "postgres", "backend", "member", "supervisor"] },
  causes({ cast }, { on, part }) {
    if (part === "member") return [];
    if (part !== "supervisor") return [{ kind: "breaks", hosts: [cast[on]] }];
    // The next supervisor ends a copy that this one was making.
    const isCopying = Object.values(COPIES).some((copy) => processesOf(cast[on].link, copy.part).length > 0);
    return isCopying ? [{ kind: "clones", hosts: [cast[on]] }] : [];
  },
  async run({ cast }, { on, part }) {
    cast[on].signal(part, "SIGKILL");
  },
});

const stall = action({
  name: "stall",
  kind: "trouble",
  weight: 3,
  choices: {
    on: ["standby", "other", "primary"],
    part: [
      "walreceiver",
      "walreceiver",
      "startup",
      "member",
      "supervisor",
      "postmaster",
      "postgres",
      "checkpointer",
    ],
    seconds: ["3", "12"],
  },
  causes({ world, cast }, { on, part }) {
    const isPrimary = cast[on] === cast.primary;
    // PostgreSQL runs on without its member and its supervisor, unless it needs their lease.
    if ((part === "member" || part === "supervisor") && !(isPrimary && world.hasLease)) return [];
    if ((part === "walreceiver" || part === "startup") && isPrimary) return [];
    return [{ kind: "silences", hosts: [cast[on]] }];
  },
  run: ({ cast }, { on, part, seconds }) => lasting(seconds, cast[on].stop(processesOf(cast[on].link, part))),
});

const freeze = action({
  name: "freeze",
  kind: "trouble",
  weight: 4,
  // The manual says that a paused machine acknowledges commits with the lease that it had.
  fits: ({ durability }) => durability !== "async",
  choices: { on: ["primary", ...ROLES], seconds: PAUSES, when: MOMENTS },
  company: ({ when }) => leadingTo(when),
  causes: ({ cast }, chosen) => silence([cast[chosen.on]], chosen),
  run: (scene, { on, seconds, when }) =>
    atMoment(scene, when, () => lasting(seconds, scene.cast[on].freeze())),
});

/** The standbys receive and acknowledge as ever, so it excuses nothing. */
const slowReplay = action({
  name: "slow-replay",
  kind: "trouble",
  weight: 4,
  choices: { on: ["all", "all", "standby"], seconds: ["15", "30"] },
  company: () => ["load-bulk-copy megabytes=30 via=direct", "outage when=at-once"],
  async run({ world, cast }, { on, seconds }) {
    const hosts = on === "all" ? world.servers.filter((host) => host !== cast.primary) : [cast.standby];
    const endMs = performance.now() + Number(seconds) * 1000;
    let ends: readonly (() => void)[] = [];
    while (!world.isOver && performance.now() < endMs) {
      const found = hosts.map((host) => ({ host, pids: processesOf(host.link, "startup") }));
      for (const end of ends) end();
      // A timer would be late by much more than that.
      Bun.sleepSync(REPLAY_MS);
      ends = found.map(({ host, pids }) => host.stop(pids));
      await Bun.sleep(REST_MS);
    }
    for (const end of ends) end();
  },
});

const clean = action({
  name: "clean",
  kind: "trouble",
  choices: { on: ["primary", "standby"], files: ["/run/postgresql", "/dev/shm"] },
  causes: ({ cast }, { on }) => [{ kind: "breaks", hosts: [cast[on]] }],
  async run({ cast }, { on, files }) {
    await cast[on].run(["find", files, "-mindepth", "1", "-delete"]);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [kill, stall, freeze, slowReplay, clean] });
