import { describe, expect, test } from "bun:test";
import type { LogIndex, MemberId, Term } from "../../../src/base/ids.ts";
import type { EntryData } from "../../../src/cluster/command-codec.ts";
import type { ProposeResult } from "../../../src/cluster/consensus.ts";
import {
  type ProposalPorts,
  Proposals,
  type ProposalVerdict,
} from "../../../src/consensus/proposals/proposals.ts";
import { PeerError } from "../../../src/peer/peer-error.ts";
import type { CommandReply } from "../../../src/store/command-reply.ts";
import { wording } from "../../support/wording/wording.ts";
import { M2, tokenCommand } from "../store/sample.ts";

const at = (index: number, term = 1) => ({ index: index as LogIndex, term: term as Term });
const DONE: ProposeResult = { kind: "applied", outcome: { ok: true } };

function inWords(data: EntryData): string {
  if (data.kind === "open-session") return `open ${data.client}`;
  if (data.session === null) return data.command.id;
  const { client, sequence, acknowledged } = data.session;
  return `${data.command.id} ${client} ${sequence}/${acknowledged}`;
}

/** What the state machine answers to the command, in the session or alone. */
function done(commandId: string): CommandReply {
  return { kind: "applied", commandId, outcome: { ok: true }, isRepeat: false, session: null };
}

const opened = (client: string): CommandReply => ({ kind: "session-opened", client, isRepeat: false });

/** A member that has proposed nothing yet. */
function newWorld(ports: Partial<ProposalPorts> = {}, countMax = 100) {
  const asked: string[] = [];
  const clients = ["client1", "client2", "client3"];
  const proposals = new Proposals(
    {
      leader: () => null,
      proposeLocally: (data): ProposalVerdict => {
        asked.push(inWords(data));
        return { ok: true, id: at(asked.length) };
      },
      newClientId: () => clients.shift() ?? "none",
      proposeToLeader: () => Promise.reject(new PeerError("unreachable", "gone")),
      nowMs: () => 0,
      ...ports,
    },
    countMax,
  );
  const add = (id: string, deadlineMs: number) =>
    new Promise<ProposeResult>((resolve) => proposals.add(tokenCommand(id), deadlineMs, resolve));
  return { proposals, asked, add };
}

/** One whose session is open. What is asked from then on is told by the ids of the commands. */
function world(ports: Partial<ProposalPorts> = {}, countMax = 100) {
  let isOpen = false;
  const commandIds: string[] = [];
  const { proposals, add } = newWorld(
    {
      leader: () => (isOpen && ports.leader !== undefined ? ports.leader() : null),
      proposeLocally: (data) => {
        if (isOpen && ports.proposeLocally !== undefined) return ports.proposeLocally(data);
        if (isOpen) commandIds.push(data.kind === "command" ? data.command.id : data.client);
        return { ok: true, id: at(commandIds.length) };
      },
      ...(ports.proposeToLeader === undefined ? {} : { proposeToLeader: ports.proposeToLeader }),
    },
    countMax,
  );
  void add("first", 60_000);
  proposals.replied(opened("client1"));
  proposals.replied(done("first"));
  isOpen = true;
  return { proposals, asked: commandIds, add };
}

test("without a leader nothing was proposed; if a leader accepted the command, the result is unknown", async () => {
  const nobody = world({ leader: () => undefined });
  expect(await nobody.add("a", 1)).toEqual({ kind: "not-proposed", reason: wording("no-leader-is-known") });
  const silent = world({});
  expect(await silent.add("a", 1)).toMatchObject({ kind: "unknown" });
  const unreachable = world({ leader: () => M2 });
  expect(await unreachable.add("a", 1)).toEqual({ kind: "not-proposed", reason: "gone" });
  const lost = world({
    leader: () => M2,
    proposeToLeader: () => Promise.reject(new PeerError("lost", "cut")),
  });
  expect(await lost.add("a", 1)).toEqual({ kind: "unknown", reason: "cut" });
});

test("an entry that was lost with its leader is proposed again, and answered once", async () => {
  const { proposals, asked, add } = world({});
  const result = add("a", 60_000);
  proposals.onRaftStatusChanged(1 as Term, M2, 0 as LogIndex);
  expect(asked).toEqual(["a"]);
  proposals.onRaftStatusChanged(2 as Term, M2, 0 as LogIndex);
  expect(asked).toEqual(["a", "a"]);
  proposals.onRaftStatusChanged(2 as Term, M2, 9 as LogIndex);
  expect(asked).toEqual(["a", "a", "a"]);
  proposals.replied(done("a"));
  expect(await result).toEqual(DONE);
  proposals.replied(done("a"));
});

test("a final refusal ends the proposal at once", async () => {
  const { add } = world({ proposeLocally: () => ({ ok: false, reason: "too large", isFinal: true }) });
  expect(await add("a", 60_000)).toEqual({ kind: "not-proposed", reason: "too large" });
});

test("a new leader is asked although the old one has not answered, and the old one's late answer does not count", async () => {
  let leader = "00000000-0000-4000-8000-000000000007" as MemberId;
  const answers: ((acceptance: ProposalVerdict) => void)[] = [];
  const asked: MemberId[] = [];
  const { proposals, add } = world({
    leader: () => leader,
    proposeToLeader: (to) => {
      asked.push(to);
      return new Promise((resolve) => answers.push(resolve));
    },
  });
  const result = add("a", 60_000);
  leader = M2;
  proposals.onRaftStatusChanged(2 as Term, M2, 0 as LogIndex);
  expect(asked).toEqual(["00000000-0000-4000-8000-000000000007" as MemberId, M2]);
  answers[0]?.({ ok: false, reason: "late", isFinal: true });
  answers[1]?.({ ok: true, id: at(4, 2) });
  await Promise.resolve();
  proposals.replied(done("a"));
  expect(await result).toEqual(DONE);
});

test("two callers that wait for the same command get the same answer; closing answers the remaining ones", async () => {
  const { proposals, add } = world({});
  const both = [add("a", 60_000), add("a", 60_000)];
  proposals.replied(done("a"));
  expect(await Promise.all(both)).toEqual([DONE, DONE]);
  const left = add("b", 60_000);
  proposals.close();
  expect(await left).toMatchObject({ kind: "unknown" });
});

test("too many waiting commands are refused, and so are those that the leader has no room for", async () => {
  const { add } = world({}, 2);
  const waiting = [add("a", 1), add("b", 1)];
  expect(await add("c", 60_000)).toMatchObject({ kind: "overloaded" });
  await Promise.all(waiting);
  const full = world({
    proposeLocally: () => ({ ok: false, reason: "overloaded", isFinal: false, isOverloaded: true }),
  });
  expect(await full.add("a", 60_000)).toEqual({ kind: "overloaded", reason: "overloaded" });
  const busy = world({
    leader: () => M2,
    proposeToLeader: () => Promise.reject(new PeerError("overloaded", "many calls")),
  });
  expect(await busy.add("a", 60_000)).toEqual({ kind: "overloaded", reason: "many calls" });
});

describe("the session of a proposing member", () => {
  test("is opened once; then each command has a number and says which answers have arrived", async () => {
    const { proposals, asked, add } = newWorld();
    const first = [add("a", 60_000), add("b", 60_000)];
    expect(asked).toEqual(["open client1"]);
    proposals.replied(opened("client1"));
    expect(asked.slice(1)).toEqual(["a client1 1/0", "b client1 2/0"]);
    proposals.replied(done("b"));
    const third = add("c", 60_000);
    expect(asked.at(-1)).toBe("c client1 3/0");
    proposals.replied(done("a"));
    const fourth = add("d", 60_000);
    expect(asked.at(-1)).toBe("d client1 4/2");
    proposals.replied(done("c"));
    proposals.replied(done("d"));
    expect(await Promise.all([...first, third, fourth])).toEqual([DONE, DONE, DONE, DONE]);
  });

  test("keeps the number of a command that is proposed again", () => {
    const { proposals, asked, add } = newWorld();
    void add("a", 60_000);
    proposals.replied(opened("client1"));
    proposals.onRaftStatusChanged(2 as Term, M2, 0 as LogIndex);
    expect(asked.slice(1)).toEqual(["a client1 1/0", "a client1 1/0"]);
    proposals.close();
  });

  test("was forgotten: a command that was proposed once continues in a new session, one that was proposed twice is unknown", async () => {
    const { proposals, asked, add } = newWorld();
    const once = add("a", 60_000);
    const twice = add("b", 60_000);
    proposals.replied(opened("client1"));
    proposals.onRaftStatusChanged(2 as Term, M2, 1 as LogIndex);
    // Both have been proposed twice by now; a third is proposed once.
    const fresh = add("c", 60_000);
    const unknown = (commandId: string, sequence: number): CommandReply => ({
      kind: "session-unknown",
      commandId,
      client: "client1",
      sequence,
    });
    proposals.replied(unknown("c", 3));
    expect(asked.at(-1)).toBe("open client2");
    proposals.replied(unknown("a", 1));
    proposals.replied(unknown("b", 2));
    expect((await once).kind).toBe("unknown");
    expect((await twice).kind).toBe("unknown");
    proposals.replied(opened("client2"));
    expect(asked.at(-1)).toBe("c client2 1/0");
    proposals.replied(done("c"));
    expect(await fresh).toEqual(DONE);
  });

  test("a command that waits for its session has not been proposed", async () => {
    const { add } = newWorld();
    expect(await add("a", 1)).toMatchObject({ kind: "not-proposed" });
  });
});
