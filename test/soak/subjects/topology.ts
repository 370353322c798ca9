/** Who follows whom, and how late. */
import { addMember } from "../joining.ts";
import { insist } from "../operator.ts";
import { hasArchive } from "../shape.ts";
import { action, Finding, type Subject } from "../subject.ts";

/** Longer than any cluster here lives. */
const DELAY = "4h";

const cascade = action({
  name: "cascade",
  kind: "operator",
  weight: 2,
  choices: { upstream: ["standby", "standby", "primary", "nearest"] },
  async run(scene, { upstream }) {
    const { other, standby } = scene.cast;
    await scene.operate([
      "topology",
      "set",
      "--upstream",
      `${other.name}=${upstream === "standby" ? standby.name : upstream}`,
    ]);
  },
});

const setting = action({
  name: "topology-set",
  kind: "operator",
  choices: { to: ["member-slots:yes", "member-slots:auto", "stale-reads:refuse", "stale-reads:allow"] },
  async run(scene, { to }) {
    if (to === "stale-reads:refuse") scene.world.mayRefuseStaleReads = true;
    const { outcome } = await scene.operate(["topology", "set", ...`--${to}`.split(":")]);
    if (to === "stale-reads:allow" && outcome === "done") scene.world.mayRefuseStaleReads = false;
  },
});

/** With empty books. */
export const subject = (): Subject => {
  /** The first row that was written when the standby was known to be late: it must never get it. */
  let firstUnseen: number | null = null;
  const delay = action({
    name: "delay",
    kind: "alone",
    weight: 2,
    fits: hasArchive,
    choices: {},
    async prepare(world) {
      if (world.delayed.size === 0 && world.servers.length < 3) await addMember(world);
    },
    // One that a restore has left behind keeps its data until its delay ends.
    causes: ({ world }) => [{ kind: "clones", hosts: [...world.delayed] }],
    /** Makes a standby late, or ends that. */
    async run(scene) {
      const { world, cast } = scene;
      const [late] = world.delayed;
      const host = late ?? cast.other;
      if (late === undefined && (world.promptServers.length < 3 || world.witnesses.has(host))) return;
      const words = (time: string) => ["topology", "set", "--apply-delay", `${host.name}=${time}`];
      firstUnseen = null;
      const { outcome } = await scene.operate(words(late === undefined ? DELAY : "0"));
      if (outcome === "refused") return;
      await scene.troubles;
      if (outcome === "open") await insist(world, words("0"));
      if (late === undefined && outcome === "done") world.delayed.add(host);
      else world.delayed.delete(host);
    },
  });
  return {
    actions: [cascade, setting, delay],
    async judge(world) {
      const [late] = world.delayed;
      // A rebuilt standby begins with all that the primary has.
      const isRebuilt = world.answers.some(
        ({ told }) => told.includes(`member reinit ${late?.name}`) || told.includes("recover from-backup"),
      );
      if (late === undefined || isRebuilt) firstUnseen = null;
      if (late === undefined) return;
      await world.comesTrue("a delayed standby is late", async () =>
        (await late.ask("show recovery_min_apply_delay")) === DELAY ? null : `${late.name} has no delay`,
      );
      const newest = Number(await late.ask("select max(id) from ledger"));
      if (firstUnseen !== null && newest >= firstUnseen)
        throw new Finding(
          "a delayed standby has nothing younger than its delay",
          `${late.name} has the row ${newest}`,
        );
      firstUnseen ??= Math.max(newest, world.writers.entries.at(-1)?.id ?? 0) + 100;
    },
  };
};
