/**
 * Members agree on codes and values, and on no sentence: so a sentence can be corrected in one release, and members of the one before
 * work on beside it.
 */

import { describe, expect, test } from "bun:test";
import { eventText } from "../../../src/api/history/describe-event.ts";
import { EVENT_SENTENCES } from "../../../src/api/history/event-sentences.ts";
import { OPERATION_LOG_SENTENCES, operationLineText } from "../../../src/api/http/line-sentences.ts";
import { REFUSAL_SENTENCES, refusalText } from "../../../src/api/http/refusal-sentences.ts";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change, ClusterEvent, Command, Outcome } from "../../../src/cluster/command.ts";
import { encodeCommand } from "../../../src/cluster/command-codec.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { OperationLine } from "../../../src/cluster/history/operation-lines.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { formed, type Life } from "../../support/first-release/life.ts";
import { livesOfFirstRelease } from "../../support/first-release/lives.ts";
import { Witness } from "../../support/first-release/recorded-log.ts";
import { requestsAt } from "../../support/releases/later-lives.ts";
import { allLives } from "../../support/releases/lives-by-level.ts";
import { command, inMemory, joinIn, openStore } from "./sample.ts";

const RAISE: Change = { kind: "raise-feature-level", level: FEATURE_LEVEL };

function commandsOf(life: Life): readonly Command[] {
  return requestsAt(FEATURE_LEVEL, life).flatMap((request) =>
    request.kind === "command" ? [request.command] : [],
  );
}

const lives = Object.entries(livesOfFirstRelease()).map(([name, life]) => [name, commandsOf(life)] as const);

interface Agreed {
  readonly outcomes: readonly Extract<Outcome, { ok: false }>[];
  readonly events: readonly ClusterEvent[];
  readonly lines: readonly OperationLine[];
}

/** Everything that is answered in one life from its forming on, and written into the logs of operations. */
function agreedIn(commands: readonly Command[]): Agreed {
  const outcomes: Extract<Outcome, { ok: false }>[] = [];
  const events: ClusterEvent[] = [];
  const lines = new Set<OperationLine>();
  let state: ClusterState | null = null;
  for (const each of commands) {
    const applied = apply(state, each);
    state = applied.state;
    if (state === null) continue;
    if (!applied.outcome.ok) outcomes.push(applied.outcome);
    events.push(...applied.events);
    for (const { log } of state.operations) for (const line of log) lines.add(line);
  }
  return { outcomes, events, lines: [...lines] };
}

/** The chained hash after the last command: it covers every answer, event and state before it. */
async function hashOf(commands: readonly Command[]): Promise<string> {
  let last: string | null | undefined;
  await inMemory((directory) => {
    const store = openStore(joinIn(directory));
    const witness = new Witness(store);
    const entries = commands.map((each, at) => ({
      index: (at + 1) as LogIndex,
      term: 1 as Term,
      kind: "command" as const,
      data: encodeCommand(each),
    }));
    last = witness.tell(entries).hashes.at(-1);
    store.close();
  });
  if (typeof last !== "string") throw new Error("this life has no hash");
  return last;
}

const sentencesOf = ({ outcomes, events, lines }: Agreed): readonly string[] => [
  // The sentence that names the operation in the way is not in the tables.
  ...outcomes.filter((outcome) => !("holder" in outcome)).map((outcome) => refusalText(outcome).message),
  ...events.filter(({ audit }) => audit === undefined).map(eventText),
  ...lines.filter(({ message }) => message === undefined).map(operationLineText),
];

/** Has every sentence end in another way, as long as `body` runs. */
async function withOtherSentences(body: () => Promise<void>): Promise<void> {
  const tables = [EVENT_SENTENCES, OPERATION_LOG_SENTENCES, REFUSAL_SENTENCES] as unknown as Record<
    string,
    unknown
  >[];
  const kept = tables.map((table) => ({ ...table }));
  for (const table of tables)
    for (const [code, said] of Object.entries(table))
      table[code] =
        typeof said === "function"
          ? (fields: unknown) => `${said(fields)}, said otherwise`
          : { message: "said otherwise", hint: "said otherwise" };
  try {
    await body();
  } finally {
    tables.forEach((table, at) => void Object.assign(table, kept[at]));
  }
}

describe("what members agree on", () => {
  test("the wording of every sentence can change, and members still have the same hashes", async () => {
    const hashes = await Promise.all(lives.map(([, commands]) => hashOf(commands)));
    expect(new Set(hashes).size).toBe(lives.length);
    await withOtherSentences(async () => {
      const said = lives.flatMap(([, commands]) => sentencesOf(agreedIn(commands)));
      expect(said.length).toBeGreaterThan(500);
      expect(said.filter((sentence) => !sentence.endsWith("said otherwise"))).toEqual([]);
      expect(await Promise.all(lives.map(([, commands]) => hashOf(commands)))).toEqual(hashes);
    });
  });

  test.each(lives)("the cluster state holds no words of the rules: %s", (_name, commands) => {
    const proposed = JSON.stringify(commands);
    const { outcomes, events, lines } = agreedIn(commands);
    expect(outcomes.filter((outcome) => !/^ok,code(,holder)?$/.test(Object.keys(outcome).join()))).toEqual(
      [],
    );
    expect(events.filter(({ message }) => message !== undefined)).toEqual([]);
    const values = [
      ...events.flatMap(({ fields }) => Object.values(fields)),
      ...lines.flatMap(({ message, fields = {} }) => [message ?? "", ...Object.values(fields)]),
    ];
    // Lists of names and of reasons are put together here; what is in them is not.
    const words = values
      .flatMap((value) => String(value).split(/[,;:] /))
      .filter((part) => part.includes(" "));
    expect(words.filter((part) => !proposed.includes(part))).toEqual([]);
  });

  test("every event and every line of an operation has a sentence, with all the fields that it needs", () => {
    const all = [
      ...Object.values(allLives()).map(commandsOf),
      [command("a", formed(OLDEST_LEVEL)), command("b", RAISE)],
    ].map(agreedIn);
    const events = all.flatMap((agreed) => agreed.events).filter(({ audit }) => audit === undefined);
    const codes = new Set(all.flatMap(({ lines }) => lines.map(({ code }) => code)));
    expect([...new Set<string>(events.map(({ name }) => name))].sort()).toEqual(
      Object.keys(EVENT_SENTENCES).sort(),
    );
    expect([...codes].filter((code) => code !== undefined).sort()).toEqual(
      // Only the migration writes that line.
      Object.keys(OPERATION_LOG_SENTENCES)
        .filter((code) => code !== "operation.listed-again")
        .sort(),
    );
    expect(all.flatMap(sentencesOf).filter((text) => /undefined|null|NaN|\[object/.test(text))).toEqual([]);
  });
});
