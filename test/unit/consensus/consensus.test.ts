import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { verifySnapshot } from "../../../src/store/snapshot-file.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { wording } from "../../support/wording/wording.ts";
import { CLUSTER, M1, M2, tokenCommand } from "../store/sample.ts";
import { CLOCK, eventually, Members, status, until } from "./members.ts";

let members: Members;
beforeEach(() => {
  members = new Members();
});
afterEach(() => members.close());

const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;
const id = (number: number) => `00000000-0000-4000-8000-00000000000${number}` as MemberId;
const tokens = (consensus: Consensus) => consensus.state.tokens.map((token) => token.id);

describe("one member", () => {
  test("forms a group, leads, commits, and has everything after a restart", async () => {
    const setup = await members.form();
    let one = await members.start(setup);
    expect(one.state.members.map((member) => member.name)).toEqual(["m1"]);
    await until(one, () => one.raft.isReady);
    expect(one.raft).toMatchObject({ role: "leader", leaderId: M1, voterIds: [M1] });
    expect(Math.abs(CLOCK.nowMs() - (one.raft.leadingSinceMs ?? 0))).toBeLessThan(60_000);
    expect(await one.propose(tokenCommand("a"), WAIT_MS_MAX)).toEqual({
      kind: "applied",
      outcome: { ok: true },
    });
    expect(tokens(one)).toEqual(["t0", "a"]);
    const events = await one.readEvents(0, 100);
    expect(events.length).toBeGreaterThan(0);
    await one.close();
    expect(await one.propose(tokenCommand("b"), WAIT_MS_MAX)).toMatchObject({ kind: "not-proposed" });
    expect(await one.outcomeOf(tokenCommand("a").id)).toBeNull();
    one = await members.start(setup);
    expect(tokens(one)).toEqual(["t0", "a"]);
    await until(one, () => one.raft.isReady);
    expect(await one.readEvents(0, 100)).toEqual(events);
    expect(await one.outcomeOf(tokenCommand("a").id)).toEqual({ ok: true });
    expect(await one.outcomeOf(tokenCommand("b").id)).toBeNull();
  });

  test("reads without writing, and exports the cluster state", async () => {
    const setup = await members.form();
    const one = await members.start(setup);
    await until(one, () => one.raft.isReady);
    expect(await one.propose(tokenCommand("a"), WAIT_MS_MAX)).toMatchObject({ kind: "applied" });
    await until(one, () => one.raft.lastIndex === one.appliedIndex);
    const { lastIndex } = one.raft;
    expect(await one.barrier(WAIT_MS_MAX)).toEqual({ kind: "reached", index: lastIndex });
    expect(one.raft.lastIndex).toBe(lastIndex);
    const copies = [await one.backup(), await one.backup()];
    for (const { path, index } of copies) {
      expect(index).toBe(lastIndex);
      expect(verifySnapshot(path, CLUSTER).meta.index).toBe(lastIndex);
    }
    expect(new Set(copies.map(({ path }) => path)).size).toBe(2);
    // What nobody took away is removed at the next start.
    await members.stop(M1);
    await members.start(setup);
    expect(copies.map(({ path }) => existsSync(path))).toEqual([false, false]);
  });

  test("returns a refusal as a result, and a repeated command takes effect once", async () => {
    const one = await members.start(await members.form());
    const twice = await Promise.all([
      one.propose(tokenCommand("a"), WAIT_MS_MAX),
      one.propose(tokenCommand("a"), WAIT_MS_MAX),
    ]);
    expect(twice).toEqual([
      { kind: "applied", outcome: { ok: true } },
      { kind: "applied", outcome: { ok: true } },
    ]);
    expect(tokens(one)).toEqual(["t0", "a"]);
  });

  test("never proposes a command of an unknown kind", async () => {
    const one = await members.start(await members.form());
    await until(one, () => one.raft.isReady);
    const nonsense = { ...tokenCommand("a"), change: { kind: "nonsense" } };
    expect(
      await one.propose(nonsense as unknown as ReturnType<typeof tokenCommand>, WAIT_MS_MAX),
    ).toMatchObject({
      kind: "not-proposed",
    });
    expect(await one.propose(tokenCommand("b"), WAIT_MS_MAX)).toMatchObject({ kind: "applied" });
  });

  test("gives up a start that is aborted while the Raft thread loads", async () => {
    const starting = members.start(await members.form());
    members.abort(M1);
    expect(await failure(starting)).toContain("given up by the test");
  });

  test("says why it cannot start", async () => {
    const setup = await members.form();
    await members.start(setup);
    expect(
      await failure(members.start({ ...setup, databasePath: join(members.root, "none", "guacamole.db") })),
    ).toContain(wording("belongs-to-no-member-yet"));
    expect(await failure(members.start(setup))).toContain(wording("in-use-by-another-guacamole"));
    const other = new Members();
    const taken = await other.form();
    expect(await failure(other.start({ ...taken, listen: setup.listen }))).toContain(
      wording("cannot-listen-for-other-members"),
    );
    await other.close();
  });
});

describe("three members", () => {
  test("commit through whichever is asked, and forward observations", async () => {
    const [one, two, three] = await members.three();
    for (const [at, member] of [one, two, three].entries()) {
      expect(await member.propose(tokenCommand(`c${at}`), WAIT_MS_MAX)).toEqual({
        kind: "applied",
        outcome: { ok: true },
      });
      expect(tokens(member)).toContain(`c${at}`);
    }
    for (const [at, member] of [one, two, three].entries()) member.publish(status(id(at + 1), 1));
    for (const member of [one, two, three]) {
      await until(
        member,
        () => [...member.observations.values()].filter((seen) => seen.isConnected).length === 3,
      );
      for (const seen of member.observations.values()) {
        const ageMs = CLOCK.nowMs() - seen.statusAtMs;
        expect(ageMs).toBeGreaterThanOrEqual(-5);
        expect(ageMs).toBeLessThan(60_000);
        expect(seen.heardAtMs).toBeLessThanOrEqual(CLOCK.nowMs() + 5);
      }
    }
    two.publish(status(id(2), 2, "news"));
    await until(three, () => three.observations.get(id(2))?.status.reason === "news");
    // An older one that comes late changes nothing.
    two.publish(status(id(2), 1, "old"));
    two.publish(status(id(2), 3, "newer"));
    await until(one, () => one.observations.get(id(2))?.status.reason === "newer");
  });

  test("ask each other questions, and learn why there is no answer", async () => {
    const [one, two] = await members.three();
    two.onCall(async (from, method, payload) => {
      if (method === "fail") throw new Error("no such thing");
      return { from, method, payload };
    });
    expect(await one.call(id(2), "hello", { a: 1 }, WAIT_MS_MAX)).toEqual({
      from: M1,
      method: "hello",
      payload: { a: 1 },
    });
    expect(await failure(one.call(id(2), "fail", null, WAIT_MS_MAX))).toContain("no such thing");
    expect(await failure(one.call(id(3), "hello", null, WAIT_MS_MAX))).toContain(
      wording("not-ready-to-answer"),
    );
    expect(await failure(one.call(id(9), "hello", null, WAIT_MS_MAX))).toContain(wording("no-connection"));
  });

  test("a leader that closes transfers the leadership, and the others continue", async () => {
    const [one, two, three] = await members.three();
    await eventually(() => {
      for (const member of [two, three]) if (member.raft.role === "leader") member.transferLeadership(M1);
      return one.raft.role === "leader";
    }, 50);
    await one.close();
    await eventually(() => [two, three].some(({ raft }) => raft.isReady && raft.role === "leader"));
    const lone = await Promise.all([
      two.propose(tokenCommand("x"), WAIT_MS_MAX),
      three.propose(tokenCommand("y"), WAIT_MS_MAX),
    ]);
    expect(lone).toEqual([
      { kind: "applied", outcome: { ok: true } },
      { kind: "applied", outcome: { ok: true } },
    ]);
    const gone = [two, three].find((member) => member.raft.role === "leader") ?? two;
    expect(gone.observations.get(M1)?.isConnected ?? false).toBe(false);
  });

  test("kill -9 of the leader: a new one is elected, nothing is lost, and the old one rejoins", async () => {
    const setup = await members.form();
    const path = join(members.root, "setup.json");
    writeFileSync(path, JSON.stringify(setup));
    // The first member lives in a process of its own, so that it can be killed.
    const starter = await members.start(setup);
    await until(starter, () => starter.raft.isReady);
    const two = await members.start(await members.join(starter));
    const three = await members.start(await members.join(starter));
    await members.promote(starter, M2, M3);
    await starter.close();
    let first = spawnMember(path);
    await until(two, () => two.raft.leaderId !== null);
    // Only a member that follows or leads again has been heard by the others.
    const leading = () => [two, three].find((member) => member.raft.role === "leader");
    await eventually(() => leading()?.raft.isReady === true);
    await eventually(() => {
      leading()?.transferLeadership(M1);
      return two.raft.leaderId === M1 && three.raft.leaderId === M1;
    }, 50);
    expect(await two.propose(tokenCommand("before"), WAIT_MS_MAX)).toMatchObject({ kind: "applied" });
    first.kill("SIGKILL");
    await first.exited;
    expect(await three.propose(tokenCommand("after"), WAIT_MS_MAX)).toMatchObject({ kind: "applied" });
    expect(tokens(three)).toEqual(expect.arrayContaining(["before", "after"]));
    first = spawnMember(path);
    for await (const chunk of first.stdout) {
      if (new TextDecoder().decode(chunk).includes("after")) break;
    }
    first.kill("SIGKILL");
    await first.exited;
  });
});

/** The message of the error. (`expect(…).rejects` waits in a way that lets no worker speak.) */
async function failure(promise: Promise<unknown>): Promise<string> {
  try {
    return `succeeded: ${JSON.stringify(await promise)}`;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

function spawnMember(seatPath: string) {
  return Bun.spawn([process.execPath, join(import.meta.dir, "member.ts"), seatPath], {
    stdout: "pipe",
    stderr: "inherit",
  });
}
