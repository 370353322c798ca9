/** Processes that are killed or stand still, and files that a cleaner removes. */
import { ROLES } from "../scene.ts";
import { action, type Subject } from "../subject.ts";

const kill = action({
  name: "kill",
  kind: "trouble",
  weight: 4,
  choices: { on: ["primary", ...ROLES], part: ["postmaster", "postgres", "member", "supervisor"] },
  async run({ cast }, { on, part }) {
    cast[on].signal(part, "SIGKILL");
  },
});

const stall = action({
  name: "stall",
  kind: "trouble",
  weight: 2,
  choices: {
    on: ["standby", "other"],
    part: ["walreceiver", "walreceiver", "startup", "member"],
    seconds: ["3", "12"],
  },
  async run({ cast }, { on, part, seconds }) {
    cast[on].signal(part, "SIGSTOP");
    await Bun.sleep(Number(seconds) * 1000);
    cast[on].signal("everything", "SIGCONT");
  },
});

const freeze = action({
  name: "freeze",
  kind: "trouble",
  weight: 2,
  // The manual says that a paused machine acknowledges commits with the lease that it had.
  fits: ({ durability }) => durability !== "async",
  choices: { on: ROLES, seconds: ["1", "4", "12"] },
  async run({ cast }, { on, seconds }) {
    cast[on].freeze();
    await Bun.sleep(Number(seconds) * 1000);
    cast[on].signal("everything", "SIGCONT");
  },
});

const clean = action({
  name: "clean",
  kind: "trouble",
  choices: { on: ["primary", "standby"], files: ["/run/postgresql", "/dev/shm"] },
  async run({ cast }, { on, files }) {
    await cast[on].run(["find", files, "-mindepth", "1", "-delete"]);
  },
});

/** With empty books. */
export const subject = (): Subject => ({ actions: [kill, stall, freeze, clean] });
