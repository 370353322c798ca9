import { expect, test } from "bun:test";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { EntryData } from "../../../src/cluster/command-codec.ts";
import { IncomingCalls } from "../../../src/consensus/incoming-calls.ts";
import { PendingConfigChange } from "../../../src/consensus/pending-config-change.ts";
import { ProposalQueue, type ProposalQueuePorts } from "../../../src/consensus/proposals/proposal-queue.ts";
import {
  formatProposal,
  parseAcceptance,
  parseDivergence,
  parseProposal,
} from "../../../src/consensus/worker-calls.ts";
import type { NodeStatus, RaftNode } from "../../../src/raft/node.ts";
import { clusterState } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";
import { M1, M2, tokenCommand } from "../store/sample.ts";

const travelled = (value: unknown) => JSON.parse(JSON.stringify(value)) as unknown;
const session = { client: "c", sequence: 4, acknowledged: 3 };

test("proposals arrive unchanged", () => {
  const entries: readonly EntryData[] = [
    { kind: "command", command: tokenCommand("a"), session: null },
    { kind: "command", command: tokenCommand("a"), session },
    { kind: "open-session", client: "c" },
  ];
  for (const entry of entries) expect(parseProposal(travelled(formatProposal(entry)))).toEqual(entry);
  expect(formatProposal(entries[0] as EntryData)).toEqual({ command: tokenCommand("a") });
});

test.each([
  ["nothing", null],
  ["half a command", { command: { id: "a" } }],
  ["a session without a number", { command: tokenCommand("a"), session: { client: "c" } }],
  ["an answer before the question", { command: tokenCommand("a"), session: { ...session, acknowledged: 4 } }],
  ["an endless name", { openSession: "c".repeat(65) }],
])("%s is not a proposal", (_, value) => expect(parseProposal(value)).toBeNull());

test("an answer without content is a refusal that is not final", () => {
  expect(parseAcceptance({ ok: true })).toEqual({
    ok: false,
    reason: wording("worker-calls-no-answer"),
    isFinal: false,
    isOverloaded: false,
  });
  expect(parseAcceptance({ ok: true, id: { term: 1, index: 2 } })).toMatchObject({ ok: true });
  expect(parseDivergence({ index: -1, hash: "a" })).toBeNull();
});

test("the main thread gets a limited number of questions at a time, and each has a deadline", async () => {
  const passed: number[] = [];
  const calls = new IncomingCalls((requestId) => passed.push(requestId), 2);
  const ask = () =>
    calls.forwardCall(M2, "m", null).then(
      (value) => value,
      (error: Error) => error.message,
    );
  const [one, two] = [ask(), ask()];
  expect(await ask()).toContain(wording("overloaded-calls-are-being-worked"));
  calls.answer(passed[0] ?? 0, { ok: true, value: 7 });
  expect(await one).toBe(7);
  const three = ask();
  calls.close();
  expect(await Promise.all([two, three])).toEqual([
    wording("this-member-is-shutting-down"),
    wording("this-member-is-shutting-down"),
  ]);
});

function desk(ports: Partial<ProposalQueuePorts> = {}) {
  const taken: string[] = [];
  const made = new ProposalQueue({
    state: () => null,
    isDiskFull: () => false,
    propose: (data) => {
      taken.push(new TextDecoder().decode(data));
      return { ok: true, ids: [{ term: 1, index: 2 }] } as unknown as ReturnType<RaftNode["propose"]>;
    },
    ...ports,
  });
  return { made, taken };
}

test("the leader writes no entry that a member could not read, and says why", () => {
  const wish: EntryData = { kind: "command", command: tokenCommand("a"), session: null };
  expect(desk().made.submit(wish)).toMatchObject({ ok: true });
  const onFullDisk = desk({ isDiskFull: () => true }).made;
  expect(onFullDisk.submit(wish)).toMatchObject({ ok: true });
  expect(onFullDisk.submit({ ...wish, command: tokenCommand("a".repeat(10_000)) })).toMatchObject({
    isFinal: false,
    reason: expect.stringContaining(wording("disk-of-leader-is-full")),
  });
  const unheard = {
    ...wish,
    command: { ...wish.command, change: { kind: "unheard-of" } as unknown as Change },
  };
  for (const featureLevel of [4, 5])
    expect(desk({ state: () => clusterState({ featureLevel }) }).made.submit(unheard)).toMatchObject({
      isFinal: true,
      reason: expect.stringContaining("unheard-of"),
    });
  const { made, taken } = desk();
  const large = tokenCommand("x".repeat(2 ** 20));
  expect(made.submit({ ...wish, command: large })).toMatchObject({ isFinal: true });
  expect(taken).toEqual([]);
  expect(made.submit({ kind: "open-session", client: "c" })).toMatchObject({ ok: true });
  const refuse = () => ({ ok: false, reason: "overloaded", leaderId: M1 }) as const;
  expect(desk({ propose: refuse }).made.submit(wish)).toMatchObject({ isFinal: false, isOverloaded: true });
});

test("a desired configuration is tried until it is in effect, replaced, or the leadership is lost", () => {
  const asked: (readonly MemberId[])[] = [];
  const answers: unknown[] = [];
  const node = {
    changeConfig: ({ voters }: { voters: readonly MemberId[] }) => {
      asked.push(voters);
      return answers.shift();
    },
  } as unknown as RaftNode;
  const status = (role: string, isConfigPending = false) =>
    ({ role, isConfigPending, config: { outgoing: [] } }) as unknown as NodeStatus;
  const wish = new PendingConfigChange();
  expect(wish.attempt(node, status("leader"))).toBe(false);
  wish.setTarget({ voters: [M1, M2], learners: [] });
  answers.push({ ok: false, reason: "quorum-unreachable", leaderId: M1 });
  expect(wish.attempt(node, status("leader"))).toBe(true);
  expect(wish.refusal).toContain(wording("too-few-of-new-voters"));
  answers.push({ ok: true, id: { term: 1, index: 5 } }, { ok: true, id: null }, { ok: true, id: null });
  wish.attempt(node, status("leader"));
  expect(wish.refusal).toBeNull();
  wish.attempt(node, status("leader", true));
  wish.attempt(node, status("leader"));
  wish.attempt(node, status("leader"));
  expect(asked).toHaveLength(4);
  wish.setTarget({ voters: [M1], learners: [] });
  wish.attempt(node, status("follower"));
  wish.attempt(node, status("leader"));
  expect([asked.length, wish.refusal]).toEqual([4, null]);
});
