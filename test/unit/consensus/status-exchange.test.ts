import { expect, test } from "bun:test";
import type { LogIndex, MemberId, Term } from "../../../src/base/ids.ts";
import { StatusExchange } from "../../../src/consensus/status/status-exchange.ts";
import { type AgedStatus, type HostReport, parseStatusAges } from "../../../src/peer/status-codec.ts";
import type { Message } from "../../../src/raft/engine/message.ts";
import { M1, M2 } from "../store/sample.ts";
import { status } from "./members.ts";

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const HOST: HostReport = {
  commitWorstMs: 1,
  latenessMs: 2,
  isDiskFull: false,
  stateHash: { index: 7 as LogIndex, hash: "ab" },
};

const answer = (from: MemberId, to: MemberId): Message => ({
  type: "heartbeat-response",
  from,
  to,
  term: 1 as Term,
  round: 1,
});

function world() {
  const at = { nowMs: 1000, leaderId: null as MemberId | null };
  const sent: string[] = [];
  const statuses: AgedStatus[] = [];
  const exchange = new StatusExchange({
    selfId: M1,
    nowMs: () => at.nowMs,
    leaderId: () => at.leaderId,
    otherIds: () => [M2, M3],
    host: () => HOST,
    sendStatus: (to, said) => {
      sent.push(`status to ${to}`);
      statuses.push(said);
    },
    sendDigest: (to, digest) => sent.push(`digest of ${digest.length} to ${to}`),
  });
  return { at, sent, statuses, exchange };
}

test("a new leader gets each member's status at once, with its age and the host's health", () => {
  const { at, sent, statuses, exchange } = world();
  exchange.publish(status(M1, 1), 900);
  expect(sent).toEqual([]);
  at.leaderId = M2;
  exchange.onLeaderChanged();
  at.leaderId = M3;
  at.nowMs = 1250;
  exchange.onLeaderChanged();
  expect(sent).toEqual([`status to ${M2}`, `status to ${M3}`]);
  expect(statuses.map(({ ageMs, host }) => [ageMs, host])).toEqual([
    [100, HOST],
    [350, HOST],
  ]);
});

test("a leader whose port cannot be reached gets news over its own connection, and again over a new one", () => {
  const { at, sent, exchange } = world();
  at.leaderId = M2;
  exchange.onConnectionChanged(M2, false);
  exchange.publish(status(M1, 1), 900);
  expect(sent).toEqual([`status to ${M2}`]);
  exchange.onConnectionChanged(M2, true);
  expect(sent).toHaveLength(2);
});

test("a changed status is sent at once, an unchanged one never", () => {
  const { at, sent, exchange } = world();
  at.leaderId = M2;
  exchange.publish(status(M1, 1), 1000);
  exchange.publish(status(M1, 2), 1000);
  expect(sent).toHaveLength(1);
  exchange.publish(status(M1, 3, "news"), 1000);
  expect(sent).toHaveLength(2);
  at.nowMs += 60_000;
  expect(exchange.statusAgesToSendWith(answer(M1, M2))?.repeats).toHaveLength(1);
  expect(sent).toHaveLength(2);
});

test("a leader forwards what it knows: changes with the next heartbeat, everything to a new connection", () => {
  const { at, sent, exchange } = world();
  at.leaderId = M1;
  exchange.onLeaderChanged();
  exchange.receiveStatus(M2, { status: status(M2, 1), ageMs: 0, host: null });
  exchange.sendDigest(75);
  expect(sent).toEqual([`digest of 1 to ${M2}`, `digest of 1 to ${M3}`]);
  at.nowMs += 75;
  exchange.sendDigest(75);
  expect(sent).toHaveLength(2);
  exchange.onConnectionChanged(M3, true);
  exchange.sendDigest(75);
  expect(sent).toHaveLength(4);
});

test("reports about hosts and states are kept as long as the member exists", () => {
  const { at, exchange } = world();
  exchange.receiveStatus(M2, { status: status(M2, 1), ageMs: 0, host: HOST });
  exchange.receiveStatus(M3, { status: status(M3, 1), ageMs: 0, host: null });
  const { stateHash: _stateHash, ...health } = HOST;
  expect(exchange.health).toEqual([expect.objectContaining({ ...health, memberId: M2, atMs: at.nowMs })]);
  expect(exchange.hashes).toEqual([{ memberId: M2, index: 7 as LogIndex, hash: "ab" }]);
  exchange.forgetMembersExcept(new Set([M1, M3]));
  expect([exchange.health, exchange.hashes]).toEqual([[], []]);
});

test("a digest from a member that is not the leader is ignored", () => {
  const { at, exchange } = world();
  at.leaderId = M2;
  const digest = [{ status: status(M3, 1), statusAgeMs: 0, heardAgeMs: 0, isConnected: true }];
  exchange.receiveDigest(M3, digest);
  expect(exchange.board.observations(at.nowMs)).toEqual([]);
  exchange.receiveDigest(M2, digest);
  expect(exchange.board.observations(at.nowMs)).toHaveLength(1);
});

/** Three members, led by the first. `wholes` counts the statuses and digests that travel. */
function trio() {
  const at = { nowMs: 1000, wholes: 0, isLosing: false };
  const ids = [M1, M2, M3];
  const travel = (arrive: () => void) => {
    at.wholes += 1;
    if (!at.isLosing) arrive();
  };
  const all: StatusExchange[] = ids.map(
    (selfId) =>
      new StatusExchange({
        selfId,
        nowMs: () => at.nowMs,
        leaderId: () => M1,
        otherIds: () => ids.filter((id) => id !== selfId),
        host: () => HOST,
        sendStatus: (to, said) => travel(() => of(to).receiveStatus(selfId, said)),
        sendDigest: (to, digest) => travel(() => of(to).receiveDigest(selfId, digest)),
      }),
  );
  const of = (id: MemberId) => all[ids.indexOf(id)] ?? expect.unreachable();
  const carry = (message: Message) => {
    const ages = of(message.from).statusAgesToSendWith(message);
    if (ages !== null)
      of(message.to).receiveStatusAges(message.from, parseStatusAges(JSON.parse(JSON.stringify(ages))));
  };
  const beat = (times: number) => {
    for (let round = 0; round < times; round += 1) {
      at.nowMs += 500;
      for (const to of [M2, M3]) {
        carry({ type: "heartbeat", from: M1, to, term: 1 as Term, commit: 0 as LogIndex, round });
        carry(answer(to, M1));
      }
      of(M1).sendDigest(75);
    }
  };
  const seen = (by: MemberId, id: MemberId) =>
    of(by)
      .board.observations(at.nowMs)
      .find(({ status }) => status.memberId === id);
  for (const id of [M2, M3]) of(M1).onConnectionChanged(id, true);
  for (const id of ids) of(id).publish(status(id, 1), at.nowMs);
  beat(2);
  at.wholes = 0;
  return { at, of, beat, seen };
}

test("of an unchanged status only the age travels, to the leader and on to the others, and changes nothing there", () => {
  const { at, of, beat, seen } = trio();
  const versions = () => [M1, M2, M3].map((id) => of(id).board.version);
  const [before, lookedAtMs] = [versions(), at.nowMs];
  of(M2).publish(2, lookedAtMs);
  beat(2);
  expect(seen(M3, M2)).toMatchObject({ statusAtMs: lookedAtMs, status: { sequence: 2 } });
  // A member that has stopped looking does not seem to look.
  beat(10);
  expect([seen(M1, M2)?.statusAtMs, seen(M3, M2)?.statusAtMs]).toEqual([lookedAtMs, lookedAtMs]);
  expect([at.wholes, versions()]).toEqual([0, before]);
  expect(of(M1).health.map(({ atMs }) => atMs)).toEqual([at.nowMs, at.nowMs]);
});

test.each([0, 2])(
  "an age never freshens a status that a lost one has replaced, and the lost one is asked for (%d)",
  (beats) => {
    const { at, of, beat, seen } = trio();
    // Either the status is lost, or only the digest with it.
    at.isLosing = beats === 0;
    of(M2).publish(status(M2, 2, "news"), at.nowMs);
    at.isLosing = true;
    beat(beats + 2);
    expect(seen(M3, M2)).toMatchObject({ statusAtMs: 1000, status: { sequence: 1 } });
    at.isLosing = false;
    beat(3);
    expect(seen(M3, M2)?.status).toMatchObject({ sequence: 2, reason: "news" });
  },
);

test("the age of a later look counts after a broken connection, as a whole status does", () => {
  const { at, of, beat, seen } = trio();
  for (const isConnected of [false, true]) of(M1).onConnectionChanged(M2, isConnected);
  beat(2);
  expect([seen(M1, M2)?.isPast, seen(M3, M2)?.status.sequence]).toEqual([true, 1]);
  of(M2).publish(2, at.nowMs);
  beat(1);
  expect(seen(M1, M2)?.isPast).toBeUndefined();
});

test("a status that has only moved is no news, and the others get it with the next heartbeat", () => {
  const { at, of, beat, seen } = trio();
  of(M2).publish({ ...status(M2, 2), logIndex: 5 as LogIndex }, at.nowMs);
  beat(1);
  const news = () => [M1, M3].map((id) => of(id).board.significantVersion);
  const before = news();
  of(M2).publish({ ...status(M2, 3), logIndex: 6 as LogIndex }, at.nowMs);
  beat(1);
  expect([news(), seen(M3, M2)?.status.logIndex]).toEqual([before, 6 as LogIndex]);
});
