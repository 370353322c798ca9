/** PostgreSQL's parameters: what is called set is in force on every member, and what is refused on none. */

import { SAYS } from "../messages.ts";
import { insist } from "../operator.ts";
import { action, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

/** As `pg_settings` shows them. Standbys need the last two at least as high as their primary has them. */
const VALUES = {
  work_mem: ["1024", "2048", "8192"],
  log_min_duration_statement: ["5000", "6000", "7000"],
  shared_buffers: ["2048", "3072", "4096"],
  max_connections: ["60", "120", "150"],
  max_locks_per_transaction: ["40", "80", "100"],
} as const;
type Name = keyof typeof VALUES;
const BY_RELOAD: readonly Name[] = ["work_mem", "log_min_duration_statement"];

async function findOther(
  world: World,
  name: Name,
  possible: readonly (string | null)[],
): Promise<string | null> {
  const values = await Promise.all(world.promptServers.map((host) => host.ask(query(name))));
  const [first = null] = values;
  const isRight = first !== null && possible.includes(first) && values.every((value) => value === first);
  return isRight ? null : `${name} is ${values.join(", ")}, not ${possible.join(" or ")}`;
}

const query = (name: Name): string => `select setting from pg_settings where name = '${name}'`;

/** With empty books. */
export const subject = (): Subject => {
  /** The values that each may have by what was said. */
  const books = new Map<Name, readonly string[]>();
  let mayBePending = false;
  let mayHaveWindow = false;
  let awaited: Name | null = null;
  const set = action({
    name: "config-set",
    kind: "operator",
    weight: 4,
    choices: { name: Object.keys(VALUES) as Name[], value: ["0", "1", "2"], restart: ["yes", "yes", "no"] },
    causes: ({ world }, { name, restart }) =>
      restart === "yes" && !BY_RELOAD.includes(name) ? [{ kind: "restarts", hosts: world.servers }] : [],
    async run(scene, { name, value: index, restart }) {
      const { world } = scene;
      const value = VALUES[name][Number(index)] ?? "";
      const before = books.get(name) ?? [await world.onPrimary([query(name)])];
      const answer = await scene.operate([
        "config",
        "set",
        `${name}=${value}`,
        ...(restart === "yes" ? ["--restart"] : []),
      ]);
      books.set(name, { done: [value], refused: before, open: [...before, value] }[answer.outcome]);
      const isInForce = restart === "yes" || BY_RELOAD.includes(name);
      mayBePending ||= !BY_RELOAD.includes(name) && (!isInForce || answer.outcome === "open");
      if (isInForce)
        await scene.ifDone(answer, "a parameter that is set is in force", () =>
          findOther(world, name, [value]),
        );
    },
  });
  /** A value that only the window may bring into force. It stays open through the round's troubles, and until the judge has seen that. */
  const window = action({
    name: "maintenance-window",
    kind: "alone",
    choices: { name: ["shared_buffers", "max_connections"], value: ["0", "1", "2"] },
    causes: ({ world }) => [{ kind: "restarts", hosts: world.servers }],
    async run(scene, { name, value }) {
      const times = ["--schedule", "every 15s", "--duration", "12s"];
      const answer = await scene.operate(["maintenance", "window", "set", ...times]);
      mayHaveWindow ||= answer.outcome !== "refused";
      await set.run(scene, { name, value, restart: "no" });
      // With one standby commits would wait, so the window rightly does nothing.
      if (answer.outcome === "done" && scene.world.promptServers.length >= 3) awaited = name;
    },
  });
  return {
    actions: [set, window],
    async judge(world) {
      const name = awaited;
      if (name !== null)
        await world.comesTrue("a pending restart happens in the maintenance window", async () => {
          const { runningOperations, restartWindow } = await world.status();
          const flaw = runningOperations[0] ?? (await findOther(world, name, books.get(name) ?? []));
          return flaw === null ? null : `${flaw}. ${restartWindow?.text}`;
        });
      if (mayHaveWindow) await insist(world, ["maintenance", "window", "remove"]);
      [awaited, mayHaveWindow] = [null, false];
      if (mayBePending) {
        const stall = world.promptServers.length < 3 ? ["--allow-stall"] : [];
        await insist(world, ["restart", "--pending-only", ...stall], {
          isNeedless: SAYS.noPendingRestart,
        });
      }
      mayBePending = false;
      for (const [name, possible] of books)
        await world.comesTrue("each member has the parameters that exit codes have told", () =>
          findOther(world, name, possible),
        );
    },
  };
};
