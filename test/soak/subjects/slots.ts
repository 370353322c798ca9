/** Replication slots, and the programs that use them. */
import { insist } from "../operator.ts";
import { action, Finding, type Subject } from "../subject.ts";
import type { World } from "../world.ts";

const NAMES = { physical: "receiver", logical: "warehouse" } as const;
const exists = (name: string): string =>
  `select count(*) from pg_replication_slots where slot_name = '${name}'`;
const CREATE_OWN = `select pg_create_logical_replication_slot('${NAMES.logical}', 'test_decoding')`;

/** The consumer of the logical slot. It may be told that its slot is lost, but it must never miss a row silently. */
class Consumer {
  /** Rows from this one on are owed to it. */
  readonly #firstId: number;
  readonly #received = new Set<number>();

  constructor(firstId: number) {
    this.#firstId = firstId;
  }

  /** @returns false if its slot is gone, or PostgreSQL calls it invalid. */
  async read(world: World): Promise<boolean> {
    const owed = (await world.onPrimary([`select id from ledger where id >= ${this.#firstId}`]))
      .split("\n")
      .filter(Boolean);
    const changes = `select substring(data from 'public.ledger: INSERT: id.integer.:(\\d+)') from pg_logical_slot_get_changes('${NAMES.logical}', null, null)`;
    return world.until("a consumer gets every row, or is told that its slot is lost", async () => {
      const { exitCode, stdout, stderr } = await (await world.primary()).psql([changes]);
      if (/does not exist|invalidated|can no longer/.test(stderr)) return { found: false };
      if (exitCode !== 0) return stderr;
      for (const id of stdout.split("\n")) this.#received.add(Number(id));
      const missed = owed.filter((id) => !this.#received.has(Number(id)));
      return missed.length === 0 ? { found: true } : `it lacks ${missed.length} rows, from ${missed[0]}`;
    });
  }
}

/** With empty books. */
export const subject = (): Subject => {
  const declared = { physical: false, logical: false };
  let consumer: Consumer | null = null;
  const remove = (world: World, name: string) =>
    insist(world, ["slot", "remove", name], { isNeedless: /→ 3/ });

  /** Declares the slot, or removes it. */
  const slot = action({
    name: "slot",
    kind: "operator",
    weight: 3,
    choices: { kind: ["physical", "logical", "logical"] },
    async run(scene, { kind }) {
      const { world } = scene;
      if (kind === "logical" && world.shape.logical === "no") return;
      const name = NAMES[kind];
      const logical = kind === "logical" ? ["--database", "ledger", "--plugin", "test_decoding"] : [];
      const answer = await scene.operate(
        declared[kind] ? ["slot", "remove", name] : ["slot", "add", name, ...logical],
      );
      if (answer.outcome === "refused") return;
      declared[kind] = answer.outcome === "done" && !declared[kind];
      if (kind === "logical") consumer = null;
      if (declared[kind])
        await scene.ifDone(answer, "a slot that is added is on the primary", async () =>
          (await world.onPrimary([exists(name)])) === "1" ? null : "it is not",
        );
      await scene.troubles;
      if (answer.outcome === "open") await remove(world, name);
    },
  });

  /** A program makes a slot for itself, of a name that may have been declared before. */
  const ownSlot = action({
    name: "program-slot",
    kind: "alone",
    fits: ({ logical }) => logical === "yes",
    choices: {},
    async run({ world, cast, isCalm }) {
      if (declared.logical || !isCalm || (await world.onPrimary([exists(NAMES.logical)])) !== "0") return;
      await world.onPrimary([CREATE_OWN]);
      await Bun.sleep(8_000);
      const { stderr } = await cast.primary.psql([`select pg_drop_replication_slot('${NAMES.logical}')`]);
      if (/does not exist/.test(stderr))
        throw new Finding("slots that are not declared are left alone", stderr);
    },
  });

  return {
    actions: [slot, ownSlot],
    async judge(world) {
      const wanted = declared.physical ? "1" : "0";
      await world.comesTrue("every member has the declared physical slots, and no removed one", async () => {
        // Its user keeps up: a standby makes the slot only when it has all the WAL that the user needs.
        const advance = `select pg_replication_slot_advance('${NAMES.physical}', pg_current_wal_lsn())`;
        if (declared.physical) await (await world.primary()).ask(advance);
        const counts = await Promise.all(world.promptServers.map((host) => host.ask(exists(NAMES.physical))));
        return counts.every((count) => count === wanted) ? null : `${counts.join(", ")} instead of ${wanted}`;
      });
      if (!declared.logical) return;
      consumer ??= new Consumer((world.writers.entries.at(-1)?.id ?? 0) + 1);
      if (await consumer.read(world)) return;
      world.say("the consumer's slot is lost");
      await remove(world, NAMES.logical);
      declared.logical = false;
    },
  };
};
