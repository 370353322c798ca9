import { expect, test } from "bun:test";
import type { MemberId } from "../../../src/base/ids.ts";
import { ObservationBoard } from "../../../src/consensus/status/observation-board.ts";
import { M1, M2 } from "../store/sample.ts";
import { status } from "./members.ts";

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const aged = (sequence: number, ageMs = 0, bootId = "a") => ({
  status: status(M2, sequence, `reason ${sequence}`, bootId),
  ageMs,
});
const seen = (board: ObservationBoard, id: MemberId = M2) =>
  board.observations(1000).find((observation) => observation.status.memberId === id);

test("a status counts from when it was true, and an older one never replaces it", () => {
  const board = new ObservationBoard(M1);
  expect(board.recordStatus(M2, aged(5, 30), 100)).toBe(true);
  expect(seen(board)).toMatchObject({ statusAtMs: 70, status: { sequence: 5 } });
  expect(board.recordStatus(M2, aged(4), 110)).toBe(false);
  expect(seen(board)?.status.sequence).toBe(5);
  // The same one again: true for longer, but no news.
  const { version } = board;
  expect(board.recordStatus(M2, aged(5, 10), 120)).toBe(false);
  expect(seen(board)?.statusAtMs).toBe(110);
  expect(board.version).toBe(version);
});

test("a repeated status is not a change, until another member leads", () => {
  const board = new ObservationBoard(M1);
  const again = (sequence: number) => ({ status: status(M2, sequence, "idle"), ageMs: 0 });
  board.recordStatus(M2, again(1), 100);
  const { version, significantVersion: news } = board;
  expect(board.recordStatus(M2, again(2), 200)).toBe(false);
  expect([board.version, board.significantVersion]).toEqual([version, news]);
  expect(seen(board)).toMatchObject({ statusAtMs: 200, status: { sequence: 2 } });
  board.setLeader(M3);
  expect(board.recordStatus(M2, again(3), 300)).toBe(true);
});

test("a restarted member's status replaces the old one for good", () => {
  const board = new ObservationBoard(M1);
  board.recordStatus(M2, aged(50), 100);
  board.recordStatus(M2, aged(1, 0, "b"), 200);
  expect(seen(board)).toMatchObject({ statusAtMs: 200, status: { sequence: 1, bootId: "b" } });
  board.recordStatus(M2, aged(51), 300);
  expect(seen(board)?.status.bootId).toBe("b");
});

test("a leader trusts its own connections, and the others trust the leader's, except for the one to the leader itself", () => {
  const board = new ObservationBoard(M1);
  const entry = (id: MemberId) => ({
    status: status(id, 1),
    statusAgeMs: 20,
    heardAgeMs: 5,
    isConnected: true,
  });
  board.setLeader(M3);
  board.recordDigest([entry(M2), entry(M3), entry(M1)], 100);
  expect(seen(board)).toMatchObject({ isConnected: true, statusAtMs: 80, heardAtMs: 95 });
  expect(seen(board, M3)?.isConnected).toBe(false);
  // What others say of us we know better.
  expect(seen(board, M1)).toBeUndefined();
  board.setConnected(M3, true);
  expect(seen(board, M3)?.isConnected).toBe(true);
  // With the leader goes what it saw.
  board.setConnected(M3, false);
  expect(seen(board)?.isConnected).toBe(false);
  board.setLeader(M1);
  board.setConnected(M2, true);
  expect(seen(board)).toMatchObject({ isConnected: true, heardAtMs: 95 });
});

test("a status from before a broken connection does not count until the member is heard again", () => {
  const board = new ObservationBoard(M1);
  board.setConnected(M2, true);
  board.recordStatus(M2, aged(1), 100);
  expect(seen(board)?.isPast).toBeUndefined();
  board.setConnected(M2, false);
  board.setConnected(M2, true);
  expect(seen(board)).toMatchObject({ isConnected: true, isPast: true });
  // Told again by somebody else, it is no newer.
  board.recordStatus(M2, aged(1, 50), 200);
  expect(seen(board)?.isPast).toBe(true);
  const { version } = board;
  board.recordStatus(M2, aged(2), 300);
  expect(seen(board)?.isPast).toBeUndefined();
  expect(board.version).toBeGreaterThan(version);
});

test("a status that the leader told of as unreachable does not count when the member connects again", () => {
  const board = new ObservationBoard(M1);
  const told = (sequence: number, isConnected: boolean) => [
    { status: aged(sequence).status, statusAgeMs: 0, heardAgeMs: 0, isConnected },
  ];
  board.recordDigest(told(2, false), 100);
  board.recordDigest(told(2, true), 200);
  expect(seen(board)).toMatchObject({ isConnected: true, isPast: true });
  board.recordDigest(told(3, true), 300);
  expect(seen(board)?.isPast).toBeUndefined();
});

test("hearing a member again is not a change, and a removed member is forgotten", () => {
  const board = new ObservationBoard(M1);
  board.recordStatus(M2, aged(1), 100);
  const { version } = board;
  board.recordContact(M2, 400);
  expect(seen(board)?.heardAtMs).toBe(400);
  expect(board.version).toBe(version);
  board.forgetStatusesExcept(new Set([M1]));
  expect(seen(board)).toBeUndefined();
});

test("a late status from before a restart does not replace the present one", () => {
  const board = new ObservationBoard(M1);
  board.recordStatus(M2, aged(1, 0, "second"), 1_000);
  const late = { ...aged(9, 500, "first"), statusAgeMs: 500, heardAgeMs: 500, isConnected: true };
  board.recordDigest([late], 1_100);
  expect(seen(board)?.status.bootId).toBe("second");
  board.recordStatus(M2, aged(2, 0, "second"), 1_200);
  expect(seen(board)?.status.sequence).toBe(2);
});

test("a restarted member's status wins over every older one, whatever age that claims", () => {
  const board = new ObservationBoard(M1);
  const lived = (life: number, sequence: number, ageMs: number) => ({
    status: { ...status(M2, sequence, "idle", `life ${life}`), life },
    ageMs,
  });
  // Read all at once by a process that was frozen: the ages are of when it was sent.
  board.recordStatus(M2, lived(1, 90, 10), 9_000);
  board.recordStatus(M2, lived(2, 1, 50), 9_000);
  expect(seen(board)?.status).toMatchObject({ life: 2, sequence: 1 });
  board.recordStatus(M2, lived(1, 91, 0), 9_100);
  expect(seen(board)?.status).toMatchObject({ life: 2, sequence: 1 });
  board.recordStatus(M2, lived(2, 2, 0), 9_200);
  expect(seen(board)?.status).toMatchObject({ life: 2, sequence: 2 });
});

test("a joining member that replays old configurations does not forget who is connected", () => {
  const board = new ObservationBoard(M1);
  board.setLeader(M1);
  board.setConnected(M2, true);
  board.forgetStatusesExcept(new Set([M1]));
  board.recordStatus(M2, aged(1), 100);
  expect(seen(board)?.isConnected).toBe(true);
  board.setConnected(M2, false);
  board.forgetStatusesExcept(new Set([M1]));
  board.recordStatus(M2, aged(2), 100);
  expect(seen(board)?.isConnected).toBe(false);
});
