import { describe, expect, test } from "bun:test";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import { encodeCommand, encodeOpenSession } from "../../../src/cluster/command-codec.ts";
import { type CommandReply, commandReply } from "../../../src/store/command-reply.ts";
import { SESSIONS_MAX, UNACKNOWLEDGED_REPLIES_MAX } from "../../../src/store/sessions.ts";
import type { SqliteLogStore } from "../../../src/store/sqlite-log-store.ts";
import {
  command,
  entry,
  formIn,
  inDirectory,
  M1,
  noteCommand,
  openStore,
  tokenCommand,
  write,
} from "./sample.ts";

/** Applies one entry per datum, all in one batch. */
function apply(store: SqliteLogStore, ...data: readonly Uint8Array[]): readonly CommandReply[] {
  const first = store.appliedIndex + 1;
  const entries = data.map((bytes, at) => entry(first + at, 1, "command", bytes));
  const hard = { term: 1 as Term, vote: M1, commit: (first + data.length - 1) as LogIndex };
  return write(store, { entries, committed: entries, hard }).map(commandReply);
}

const open = (client = "one") => encodeOpenSession(client);

/** A command that makes an event, under a session. */
function note(sequence: number, acknowledged: number): Uint8Array {
  return encodeCommand(noteCommand(`one-s${sequence}`), { client: "one", sequence, acknowledged });
}

/** A command that makes the token `id`, under a session. */
function wish(sequence: number, acknowledged: number, id = `s${sequence}`, client = "one"): Uint8Array {
  return encodeCommand(tokenCommand(`${client}-${id}`, id), { client, sequence, acknowledged });
}

function tokens(store: SqliteLogStore): readonly string[] {
  return (store.state?.tokens ?? []).map(({ id }) => id).filter((id) => id !== "t0");
}

const kinds = (replies: readonly CommandReply[]) => replies.map(({ kind }) => kind);

/** Runs the body with a store, and with a way to close and open it again. */
const withStore = (body: (store: SqliteLogStore, again: () => SqliteLogStore) => void) =>
  inDirectory((directory) => {
    const path = formIn(directory);
    let store = openStore(path);
    body(store, () => {
      store.close();
      store = openStore(path);
      return store;
    });
    store.close();
  });

describe("a session of a client", () => {
  test("answers a repeated number with the stored answer, also after a restart", () =>
    withStore((first, again) => {
      const [opened, answer] = apply(first, open(), wish(1, 0));
      expect(opened).toEqual({ kind: "session-opened", client: "one", isRepeat: false });
      expect(answer).toEqual({
        kind: "applied",
        commandId: "one-s1",
        outcome: { ok: true },
        isRepeat: false,
        session: { client: "one", sequence: 1 },
      });
      const store = again();
      // Even under another command id: the number is what counts.
      const [repeated] = apply(store, wish(1, 0, "other"));
      expect(repeated).toEqual({
        kind: "applied",
        commandId: "one-other",
        outcome: { ok: true },
        isRepeat: true,
        session: { client: "one", sequence: 1 },
      });
      expect(tokens(store)).toEqual(["s1"]);
    }));

  test("stores refusals as answers too", () =>
    withStore((store) => {
      const refused = command("r", { kind: "abort-switchover", operationId: "none", reason: "none" });
      const data = encodeCommand(refused, { client: "one", sequence: 1, acknowledged: 0 });
      const [, first, second] = apply(store, open(), data, data);
      expect(first).toMatchObject({ kind: "applied", outcome: { ok: false }, isRepeat: false });
      expect(second).toEqual({ ...(first as CommandReply & { kind: "applied" }), isRepeat: true });
    }));

  test("must be opened first: otherwise nothing is applied", () =>
    withStore((store) => {
      expect(apply(store, wish(1, 0))).toEqual([
        { kind: "session-unknown", commandId: "one-s1", client: "one", sequence: 1 },
      ]);
      expect(tokens(store)).toEqual([]);
      expect(store.sessionCount).toBe(0);
    }));

  test("forgets acknowledged answers, and says so instead of applying the command again", () =>
    withStore((first, again) => {
      apply(first, open(), wish(1, 0), wish(2, 0), wish(3, 2));
      const store = again();
      expect(kinds(apply(store, wish(1, 0, "x"), wish(2, 0, "y"), wish(3, 0, "z")))).toEqual([
        "sequence-acknowledged",
        "sequence-acknowledged",
        "applied",
      ]);
      // What is acknowledged once stays so, whatever a late duplicate says.
      expect(kinds(apply(store, wish(2, 0, "y")))).toEqual(["sequence-acknowledged"]);
      expect(tokens(store)).toEqual(["s1", "s2", "s3"]);
    }));

  test("accepts numbers out of order", () =>
    withStore((store) => {
      const replies = apply(store, open(), wish(3, 0), wish(1, 0), wish(2, 0), wish(3, 0));
      expect(replies.slice(1).map((reply) => reply.kind === "applied" && reply.isRepeat)).toEqual([
        false,
        false,
        false,
        true,
      ]);
    }));

  test("never counts the answer that is being requested as acknowledged", () =>
    withStore((store) => {
      expect(kinds(apply(store, open(), wish(4, 9), wish(4, 0)))).toEqual([
        "session-opened",
        "applied",
        "applied",
      ]);
      expect(tokens(store)).toEqual(["s4"]);
    }));

  test("does not change when it is opened again", () =>
    withStore((store) => {
      const replies = apply(store, open(), wish(1, 0), open(), wish(1, 0));
      expect(replies[2]).toEqual({ kind: "session-opened", client: "one", isRepeat: true });
      expect(replies[3]).toMatchObject({ isRepeat: true });
    }));

  test("keeps clients apart, even with equal command ids", () =>
    withStore((store) => {
      const same = (client: string) =>
        encodeCommand(tokenCommand("same", "once"), { client, sequence: 1, acknowledged: 0 });
      const replies = apply(store, open("one"), open("two"), same("one"), same("two"), same("two"));
      expect(replies.slice(2).map((reply) => reply.kind === "applied" && reply.isRepeat)).toEqual([
        false,
        true,
        true,
      ]);
      expect(tokens(store)).toEqual(["once"]);
    }));

  test("holds a limited number of unacknowledged answers, until the client acknowledges", () =>
    withStore((first, again) => {
      apply(first, open());
      for (let at = 0; at < UNACKNOWLEDGED_REPLIES_MAX; at += 100) {
        apply(first, ...Array.from({ length: 100 }, (_, offset) => note(at + offset + 1, 0)));
      }
      const store = again();
      const beyond = UNACKNOWLEDGED_REPLIES_MAX + 1;
      expect(apply(store, note(beyond, 0))).toEqual([
        { kind: "session-full", commandId: `one-s${beyond}`, client: "one", sequence: beyond },
      ]);
      expect(kinds(apply(store, note(5, 0), note(beyond, 1)))).toEqual(["applied", "applied"]);
      // And one for the cluster that was formed.
      expect(store.readEvents(0, 1e6)).toHaveLength(beyond + 1);
    }));
});

describe("too many sessions", () => {
  test("remove the least recently used one, by the log and not by a clock", () =>
    withStore((first, again) => {
      const clients = Array.from({ length: SESSIONS_MAX }, (_, at) => `client${at}`);
      apply(first, ...clients.map(open));
      // The oldest is used, so the second is pushed out.
      apply(first, wish(1, 0, "a", "client0"));
      const store = again();
      apply(store, open("late"));
      expect(store.sessionCount).toBe(SESSIONS_MAX);
      expect(kinds(apply(store, wish(1, 0, "a", "client0"), wish(1, 0, "b", "client1")))).toEqual([
        "applied",
        "session-unknown",
      ]);
      expect(tokens(store)).toEqual(["a"]);
    }));

  test("keep one that was opened again: that counts as a use", () =>
    withStore((store) => {
      const clients = Array.from({ length: SESSIONS_MAX }, (_, at) => `client${at}`);
      apply(store, ...clients.map(open), open("client0"), open("late"));
      expect(kinds(apply(store, wish(1, 0, "a", "client0"), wish(1, 0, "b", "client1")))).toEqual([
        "applied",
        "session-unknown",
      ]);
    }));

  test("that are opened and removed within one batch leave the same as one by one", async () => {
    const data = Array.from({ length: SESSIONS_MAX + 40 }, (_, at) => [
      open(`c${at}`),
      wish(1, 0, `a${at}`, `c${at}`),
      // An old one, perhaps gone, comes back under its name.
      ...(at % 3 === 0 ? [open(`c${at >> 1}`), wish(2, 1, `b${at}`, `c${at >> 1}`)] : []),
    ]).flat();
    const bytes: string[] = [];
    for (const batchSize of [1, 7, data.length]) {
      await inDirectory((directory) => {
        const store = openStore(formIn(directory));
        for (let at = 0; at < data.length; at += batchSize) apply(store, ...data.slice(at, at + batchSize));
        bytes.push(store.writeSnapshot(`${directory}/snapshot`).sha256);
        store.close();
      });
    }
    expect(new Set(bytes).size).toBe(1);
  });
});
