/** The receiver hears of every change of the primary in the end, also if it was away. The writers' ledger says which changes there were. */
import { defined } from "../../../src/base/assert.ts";
import { action, type Subject } from "../subject.ts";

const away = action({
  name: "receiver-away",
  kind: "trouble",
  fits: ({ notifications }) => notifications === "yes",
  choices: { seconds: ["4", "12"] },
  async run({ world }, { seconds }) {
    const receiver = defined(world.receiver, "the cluster has notifications");
    receiver.answer = () => new Response(null, { status: 503 });
    await Bun.sleep(Number(seconds) * 1000);
    receiver.answer = null;
  },
});

const nameOf = (member: unknown, timeline: unknown): string => `${member} on timeline ${timeline}`;

/** With empty books. */
export const subject = (): Subject => {
  /** Each server and timeline that has acknowledged a commit. */
  const known = new Set<string>();
  let lastHost: string | null = null;
  return {
    actions: [away],
    async judge(world) {
      const { receiver, writers, answers } = world;
      if (receiver === null) return;
      const changes: string[] = [];
      for (const { host, timeline } of writers.entries) {
        const name = nameOf(host, timeline);
        if (known.has(name)) continue;
        known.add(name);
        if (lastHost !== null && host !== lastHost) changes.push(name);
        lastHost = host;
      }
      // Events that were not sent yet are lost with all hosts.
      if (answers.some(({ told }) => told.includes("$ guacamole recover from-backup"))) return;
      await world.comesTrue("every change of the primary is told to the receiver", async () => {
        const told = receiver.accepted
          .filter(({ name }) => name === "primary.promoted")
          .map(({ details }) => nameOf(details["member"], details["timeline"]));
        const untold = changes.filter((each) => !told.includes(each));
        if (untold.length === 0) return null;
        return `it has not heard of ${untold.join(", ")}; the last were ${receiver.told.slice(-5).join(", ")}`;
      });
      if (changes.length > 0) world.say(`the receiver has heard of ${changes.join(", ")}`);
    },
  };
};
