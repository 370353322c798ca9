import { describe, expect, test } from "bun:test";
import type {
  ExplanationDocument,
  FailoverDocument,
} from "../../../../src/api/failover/failover-documents.ts";
import { formatLossOffer } from "../../../../src/api/failover/loss-offer.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { Epoch, TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  type Fake,
  living,
  M1,
  M2,
  M3,
  memberOf,
  OPERATOR,
  observed,
  PRIMARY,
  read,
  reignOf,
  request,
  STANDBY,
  stateOf,
  statusOf,
  VIEWER,
} from "../fixture.ts";

const ask = (
  fake: Fake,
  method: string,
  path: string,
  body?: unknown,
  token = ADMIN,
  headers: Readonly<Record<string, string>> = {},
) => request(fake, method, path, body, headers, token);

describe("POST /v1/failover", () => {
  test("ends the epoch in favour of a member, and the history names the author", async () => {
    const fake = living();
    const answer = await ask(fake, "POST", "/v1/failover", { to: "m2" }, OPERATOR);
    expect(answer.status).toBe(202);
    expect(fake.commands.at(-1)?.change).toMatchObject({
      kind: "fence",
      reason: "operator",
      preferredId: M2,
    });
    const [record] = await read<FailoverDocument[]>(await ask(fake, "GET", "/v1/history"));
    expect(record).toMatchObject({
      number: 1,
      kind: "manual",
      by: "operator-1",
      reasonText: wording("operator-started-failover"),
    });
    expect((await ask(fake, "GET", "/v1/history/1")).status).toBe(200);
    const again = await ask(fake, "POST", "/v1/failover", {});
    expect([again.status, (await read<ProblemDocument>(again)).code]).toEqual([409, "stale-epoch"]);
  });

  test("gives a repeated request with the same key the same answer, although the member is primary by then", async () => {
    const fake = living();
    const again = (key: string) =>
      ask(fake, "POST", "/v1/failover", { to: "m2" }, ADMIN, { "idempotency-key": key });
    expect((await again("k1")).status).toBe(202);
    expect((await again("k1")).status).toBe(202);
    expect((await read<ProblemDocument>(await again("k2"))).code).toBe("stale-epoch");
    const { reign } = fake.state ?? {};
    if (fake.state === null || reign == null) throw new Error("a reign");
    fake.state = { ...fake.state, reign: { ...reign, primaryId: M2, epoch: 4 as Epoch, fence: null } };
    expect((await again("k1")).status).toBe(202);
    expect((await read<ProblemDocument>(await again("k3"))).code).toBe("member-unsuitable");
    expect(fake.commands).toHaveLength(1);
    expect(fake.state.reign?.fence).toBeNull();
  });

  test("is refused if the silent primary acknowledges alone and still streams", async () => {
    const fake = living();
    const reign = fake.state?.reign;
    if (fake.state === null || reign == null) throw new Error("a reign");
    fake.state = { ...fake.state, reign: { ...reign, cohort: { standbyIds: [], k: 0, isLeased: true } } };
    fake.selfId = M2;
    fake.local = statusOf(M2, STANDBY);
    fake.observations.set(M1, observed(statusOf(M1, PRIMARY), { isConnected: false }));
    const refused = await ask(fake, "POST", "/v1/failover", {});
    const { code, detail } = await read<ProblemDocument>(refused);
    expect([refused.status, code]).toEqual([409, "primary-still-runs"]);
    expect(detail).toContain(wording("received-wal-from-it-just", "m2, m3"));
    expect(fake.commands).toEqual([]);
    // Once nothing comes from it any more there is nothing that says that it runs.
    fake.local = statusOf(M2, { ...STANDBY, walReceiver: null });
    fake.observations.delete(M3);
    expect((await ask(fake, "POST", "/v1/failover", {})).status).toBe(202);
  });

  test("gives a repeated request that was refused the same refusal", async () => {
    const fake = living();
    const epoch = fake.state?.reign?.epoch ?? (0 as Epoch);
    const key = fake.state?.authority.privateKeyPem ?? "";
    const position = { timeline: 2 as TimelineId, lsn: 100 as Lsn };
    const acceptLoss = formatLossOffer({ epoch, memberId: M2, position, expiresAtMs: 1 }, key);
    for (const body of [{ acceptLoss }, {}]) {
      const answer = await ask(fake, "POST", "/v1/failover", body, ADMIN, { "idempotency-key": "k1" });
      expect((await read<ProblemDocument>(answer)).code).toBe("stale-loss");
    }
  });

  test("shows in a refusal the loss that could be accepted, and accepts that", async () => {
    const fake = living();
    expect((await ask(fake, "POST", "/v1/failover", {})).status).toBe(202);
    // The old primary says nothing of its end, and of two standbys one is left to pledge: that is too few.
    const [reign, epoch] = [fake.state?.reign, fake.state?.reign?.epoch];
    if (fake.state === null || reign == null) throw new Error("a reign");
    fake.state = { ...fake.state, reign: { ...reign, cohort: { standbyIds: [M2, M3], k: 1 } } };
    fake.observations.delete(M3);
    fake.observations.set(M1, observed(statusOf(M1, PRIMARY)));
    fake.selfId = M2;
    fake.local = statusOf(M2, STANDBY);
    const refused = await ask(fake, "POST", "/v1/failover", { to: "m2" });
    const { code, lossOffer } = await read<ProblemDocument>(refused);
    expect([refused.status, code]).toEqual([409, "stale-epoch"]);
    const explained = await read<ExplanationDocument>(await ask(fake, "GET", "/v1/explain"));
    expect(lossOffer).toEqual(explained.lossOffer ?? undefined);
    expect(lossOffer).toMatchObject({ member: "m2", epoch: epoch ?? 0, position: "3:0/4C4758" });
    expect(lossOffer?.wouldLose).not.toContain(wording("accepts-writes-until"));
    const taken = await ask(fake, "POST", "/v1/failover", { acceptLoss: lossOffer?.token });
    expect(taken.status).toBe(202);
    expect(fake.state.acceptedLoss).toMatchObject({ memberId: M2 });
  });

  test("says with the loss if the old primary may still accept writes", async () => {
    const fake = living();
    expect((await ask(fake, "POST", "/v1/failover", {})).status).toBe(202);
    const reign = fake.state?.reign;
    if (fake.state === null || reign == null) throw new Error("a reign");
    fake.state = { ...fake.state, reign: { ...reign, cohort: { standbyIds: [M2], k: 0 } } };
    fake.observations.set(M1, observed(statusOf(M1, PRIMARY)));
    fake.selfId = M2;
    const shown = async () =>
      (await read<ExplanationDocument>(await ask(fake, "GET", "/v1/explain"))).lossOffer?.wouldLose;
    expect(await shown()).toContain(wording("needs-no-standby-to-acknowledge", "m1"));
    const ended = statusOf(M1, PRIMARY);
    fake.observations.set(
      M1,
      observed({ ...ended, promises: { ...ended.promises, pledgedEpoch: reign.epoch } }),
    );
    expect((await shown()) ?? "").not.toContain(wording("accepts-writes-until"));
  });

  test("is refused for the primary itself, for an unknown name, and for a viewer", async () => {
    const fake = living();
    expect((await ask(fake, "POST", "/v1/failover", { to: "m1" })).status).toBe(409);
    expect((await ask(fake, "POST", "/v1/failover", { to: "m9" })).status).toBe(409);
    expect((await ask(fake, "POST", "/v1/failover", {}, VIEWER)).status).toBe(403);
    expect((await ask(fake, "POST", "/v1/failover", { force: true })).status).toBe(422);
    expect(fake.commands).toEqual([]);
  });

  test.each([
    [wording("has-tag-no-failover"), { tags: { ...DEFAULT_TAGS, isNoFailover: true } }],
    [wording("choose-target-is-being-removed"), { isLeaving: true }],
    [wording("has-no-postgresql"), { kind: "witness" }],
  ] as const)("does nothing in favour of a member that %s", async (objection, over) => {
    const fake = living({ members: [memberOf(M1, "m1"), memberOf(M2, "m2", over), memberOf(M3, "m3")] });
    const refused = await read<ProblemDocument>(await ask(fake, "POST", "/v1/failover", { to: "m2" }));
    expect([refused.status, refused.code]).toEqual([409, "member-unsuitable"]);
    expect(refused.detail).toContain(objection);
    expect(fake.commands).toEqual([]);
    expect((await ask(fake, "POST", "/v1/failover", { to: "m3" })).status).toBe(202);
  });

  test("accepts a loss only as it was shown: this epoch, this member, this position, in time", async () => {
    const fake = living();
    const epoch = fake.state?.reign?.epoch ?? 0;
    const key = fake.state?.authority.privateKeyPem ?? "";
    const token = (until: number, at = epoch) => {
      const position = { timeline: 2 as TimelineId, lsn: 100 as Lsn };
      return formatLossOffer({ epoch: at as Epoch, memberId: M2, position, expiresAtMs: until }, key);
    };
    const longer = token(1).replace(/:1:([0-9a-f]{32})$/, ":9000000000000:$1");
    const changed = await ask(fake, "POST", "/v1/failover", { acceptLoss: longer });
    expect(changed.status).toBe(422);
    expect((await read<ProblemDocument>(changed)).detail).toContain(wording("was-not-created"));
    expect((await ask(fake, "POST", "/v1/failover", { acceptLoss: "all of it" })).status).toBe(422);
    const late = await ask(fake, "POST", "/v1/failover", { acceptLoss: token(1) });
    expect((await read<ProblemDocument>(late)).code).toBe("stale-loss");
    const other = await ask(fake, "POST", "/v1/failover", { acceptLoss: token(9e12, epoch + 1) });
    expect((await read<ProblemDocument>(other)).code).toBe("stale-epoch");
    // The primary works, so nothing has to be given up.
    const needless = await ask(fake, "POST", "/v1/failover", { acceptLoss: token(9e12) });
    expect((await read<ProblemDocument>(needless)).code).toBe("stale-loss");
    expect(fake.state?.acceptedLoss ?? null).toBeNull();
  });

  describe("F36: with a token of m2, while m3 has returned", () => {
    /** No standby had to confirm commits, so the failover waits for m1 whoever has pledged. */
    async function held(m3Bytes: number, m3 = {}, more = {}) {
      const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
      const members = [memberOf(M1, "m1"), memberOf(M2, "m2"), memberOf(M3, "m3", m3)];
      const fake = living({ members, reign: reignOf({ fence, cohort: { standbyIds: [], k: 0 } }) });
      // The old primary's member answers the requests, but has no status.
      fake.local = null;
      const standAt = (id: typeof M2, lsn: Lsn, extra = {}) =>
        fake.observations.set(
          id,
          observed(statusOf(id, { ...STANDBY, receivedLsn: lsn, replayedLsn: lsn, ...extra })),
        );
      const offer = async () =>
        (await read<ExplanationDocument>(await ask(fake, "GET", "/v1/explain"))).lossOffer ??
        expect.unreachable();
      standAt(M2, STANDBY.receivedLsn);
      fake.observations.delete(M3);
      const { token } = await offer();
      standAt(M3, (STANDBY.receivedLsn + m3Bytes) as Lsn, more);
      const accept = async (to?: string, acceptLoss = token) => {
        const answer = await ask(fake, "POST", "/v1/failover", { to, acceptLoss });
        return answer.status === 202
          ? fake.state?.acceptedLoss?.memberId
          : (await read<ProblemDocument>(answer)).code;
      };
      return { accept, offer, fake };
    }

    test.each([
      ["less", -8, M2, "member-unsuitable"],
      ["as much", 0, M2, M3],
      ["more", 8, "stale-loss", M3],
    ])("with %s WAL, only a member that loses least is taken", async (_, bytes, unnamed, named) => {
      expect(await (await held(bytes)).accept()).toBe(unnamed);
      expect(await (await held(bytes)).accept("m3")).toBe(named);
    });

    test("with more WAL, but barred twice, the offer has both commands", async () => {
      const { accept, offer } = await held(8, {
        tags: { ...DEFAULT_TAGS, isNoFailover: true },
        stopped: { by: "ann", atMs: 0 },
      });
      const { member, alternatives, token } = await offer();
      expect([member, alternatives]).toMatchObject([
        "m2",
        [{ member: "m3", wal: "more", canTakeOver: false }],
      ]);
      expect(alternatives[0]?.text).toContain(
        "'guacamole member start m3' and 'guacamole member set m3 --failover yes'",
      );
      expect([await accept(), await accept("m3", token), await accept("m2", token)]).toEqual([
        "stale-loss",
        "member-unsuitable",
        M2,
      ]);
    });

    test("and still replays its WAL, only a token that was shown with that warning is taken", async () => {
      const { accept, offer, fake } = await held(-8, {}, { isReplayingOwnWal: true });
      expect([await accept(), await accept("m2", (await offer()).token)]).toEqual(["stale-loss", M2]);
      expect(fake.state?.acceptedLoss?.warnedOf).toEqual([`${M3} unread`]);
    });
  });
});

describe("GET /v1/explain", () => {
  test("describes the present state, and the result of each single loss", async () => {
    const answer = await ask(living(), "GET", "/v1/explain", undefined, VIEWER);
    expect(answer.status).toBe(200);
    const explanation = await read<ExplanationDocument>(answer);
    expect(explanation.lost).toEqual([]);
    expect(explanation.ifLost.map(({ member }) => member)).toEqual(["m1", "m2", "m3"]);
  });

  test("advises no change of settings where no majority is left to make it", async () => {
    const explained = await read<ExplanationDocument>(await ask(living(), "GET", "/v1/explain?lost=m2,m3"));
    expect(explained.outcome).toBe("commits-wait");
    expect(explained.wayOut).toStartWith(wording("start-members-until-more"));
  });

  test("promises no downtime where the successor would have no synchronous standby", async () => {
    const fake = living();
    const lost = async () => read<ExplanationDocument>(await ask(fake, "GET", "/v1/explain?lost=m1"));
    const stands = (id: typeof M2, postgres: Parameters<typeof statusOf>[1]) =>
      fake.observations.set(id, observed(statusOf(id, postgres)));
    fake.state = stateOf({ reign: reignOf({ cohort: { standbyIds: [M2], k: 1 } }) });
    stands(M2, STANDBY);
    stands(M3, STANDBY);
    expect(await lost()).toMatchObject({ outcome: "failover", writableAfterMs: expect.any(Number) });
    stands(M3, { kind: "starting", detail: "it fails" });
    expect(await lost()).toMatchObject({ outcome: "failover", successor: "m2", writableAfterMs: null });
  });

  test("answers for members and zones, and names unknown ones", async () => {
    const fake = living();
    const asked = await read<ExplanationDocument>(await ask(fake, "GET", "/v1/explain?lost=m1,m2"));
    expect(asked.lost).toEqual(["m1", "m2"]);
    expect(asked.outcome).toBe("held");
    expect(asked.wayOut).not.toBeNull();
    expect((await ask(fake, "GET", "/v1/explain?lost=m9")).status).toBe(409);
    expect((await ask(fake, "GET", "/v1/explain?zone=attic")).status).toBe(409);
  });
});

test("GET /v1/history/{number} is 404 for an unknown number", async () => {
  expect((await ask(living(), "GET", "/v1/history/7")).status).toBe(404);
});
