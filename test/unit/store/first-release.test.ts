/**
 * Members compare hashes of what they answer, and one that answers otherwise than the majority ends itself. So below feature level 5
 * this build answers every command as release 0.2.0 does, in its very sentences. From level 5 on there are none
 * (`agreed-codes.test.ts`).
 *
 * `test/fixtures/release-0.2.0` holds what that release answered; its own code wrote it (`test/support/first-release/record.ts`).
 */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { decodeEntry, encodeCommand, encodeOpenSession } from "../../../src/cluster/command-codec.ts";
import type { Entry } from "../../../src/raft/engine/message.ts";
import { type RecordedLog, Witness } from "../../support/first-release/recorded-log.ts";
import { extractRelease } from "../../support/releases/released-source.ts";
import { FIRST_RELEASE, whyNoHistory } from "../../support/releases/releases.ts";
import { files, recorded } from "./first-release-logs.ts";
import { inMemory, joinIn, openStore } from "./sample.ts";

function commandsOf({ transactions }: RecordedLog): readonly Entry[] {
  return transactions.flatMap(({ entries }) => entries.filter(({ kind }) => kind === "command"));
}

describe("below feature level 5, commands are answered as release 0.2.0 answers them", () => {
  test.each(files)("%s", (file) =>
    inMemory((directory) => {
      const { transactions, snapshotSha256 } = recorded(file);
      const store = openStore(joinIn(directory));
      const witness = new Witness(store);
      for (const { entries, told } of transactions) {
        const now = witness.tell(entries);
        if (Bun.deepEquals(now, told)) continue;
        // The first that differs, with its command: all that follow differ by their hashes.
        const commands = entries.map(({ index, data }) => `${index}: ${new TextDecoder().decode(data)}`);
        expect({ commands, ...now }).toEqual({ commands, ...told });
      }
      expect(store.appliedIndex as number).toBe(transactions.flatMap(({ entries }) => entries).length);
      // Rows of answers, of sessions and of events, as a member that joins gets them.
      expect(store.writeSnapshot(join(directory, "snapshot")).sha256).toBe(snapshotSha256);
      store.close();
    }),
  );

  test("and are written to the log as 0.2.0 writes them", () => {
    const entries = files.flatMap((file) => commandsOf(recorded(file)));
    expect(entries.length).toBeGreaterThan(0);
    const others = entries.filter((entry) => {
      const data = decodeEntry(entry.data);
      const again =
        data.kind === "open-session"
          ? encodeOpenSession(data.client)
          : encodeCommand(data.command, data.session);
      return !Bun.deepEquals(again, entry.data);
    });
    expect(others).toEqual([]);
  });
});

describe.skipIf(whyNoHistory(FIRST_RELEASE) !== null)(
  "the logs contain everything that release 0.2.0 can answer (needs the git history)",
  () => {
    const root = mkdtempSync(join(tmpdir(), "guacamole-first-release-"));
    const tree = join(root, "release");
    const logs = files.map(recorded);
    beforeAll(() => extractRelease(FIRST_RELEASE, tree));
    afterAll(() => rmSync(root, { recursive: true, force: true }));

    /** The names in a union of the release's `command.ts`. */
    const namesIn = (type: string, name: RegExp): readonly string[] => {
      const code = readFileSync(join(tree, "src/cluster/command.ts"), "utf8");
      const [, rest = ""] = code.split(`export type ${type} =`);
      const [union = ""] = rest.split("\nexport ");
      return [...union.matchAll(name)].map(([, found = ""]) => found).sort();
    };

    test("every kind of command, accepted", () => {
      const kinds = logs.flatMap(({ transactions }) =>
        transactions.flatMap(({ entries, told }) =>
          entries.flatMap((entry, at) => {
            const data = entry.kind === "command" ? decodeEntry(entry.data) : null;
            const isAccepted = told.answers[at]?.includes('"ok":true') === true;
            return data?.kind === "command" && isAccepted ? [data.command.change.kind] : [];
          }),
        ),
      );
      const known = namesIn("Change", /readonly kind: "([a-z-]+)"/g);
      expect(known.length).toBeGreaterThan(40);
      // A cluster of that release has its highest level from the beginning.
      expect([...new Set<string>(kinds)].sort()).toEqual(
        known.filter((kind) => kind !== "raise-feature-level"),
      );
    });

    test("every code of a refusal", () => {
      const answers = logs.flatMap(({ transactions }) => transactions.flatMap(({ told }) => told.answers));
      const codes = answers.flatMap((answer) => /"ok":false,"code":"([a-z-]+)"/.exec(answer)?.[1] ?? []);
      const known = namesIn("RefusalCode", /\| "([a-z-]+)"/g);
      expect(known.length).toBeGreaterThan(40);
      // That is said of what came after a cluster's level, and nothing did.
      expect([...new Set(codes)].sort()).toEqual(known.filter((code) => code !== "feature-level-low"));
    });
  },
);
