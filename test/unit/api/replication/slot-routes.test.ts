import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { SlotsDocument } from "../../../../src/api/replication/slot-documents.ts";
import type { SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { SlotStatus } from "../../../../src/cluster/replication/replication-slots.ts";
import { retentionSlotOf } from "../../../../src/cluster/replication/retention-slots.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  type Fake,
  living,
  M1,
  M2,
  OPERATOR,
  observed,
  PRIMARY,
  read,
  request,
  STANDBY,
  statusOf,
  VIEWER,
} from "../fixture.ts";

const ask = (fake: Fake, method: string, path = "", token = OPERATOR) =>
  request(fake, method, `/v1/replication/slots${path}`, method === "GET" ? undefined : {}, {}, token);
const names = async (response: Response) =>
  (await read<SlotsDocument>(response)).map(({ name, isDeclared }) => `${name} ${isDeclared}`);

async function problem(fake: Fake, method: string, path: string, token = OPERATOR) {
  const answer = await ask(fake, method, path, token);
  return [answer.status, (await read<ProblemDocument>(answer)).code];
}

/** What m1, the primary, and m2 report of the slot `backup`. */
function report(fake: Fake, here: Partial<SlotStatus>, there: Partial<SlotStatus>): void {
  const slot = { name: "backup", restartLsn: 16 as Lsn, keptBytes: 5, isActive: false };
  const slots = (over: Partial<SlotStatus>) => ({ slots: { generation: 2, slots: [{ ...slot, ...over }] } });
  fake.local = statusOf(M1, PRIMARY, slots(here));
  fake.observations.set(M2, observed(statusOf(M2, STANDBY, slots(there))));
}

describe("/v1/replication/slots", () => {
  test("declares and drops slots, also as a part of the whole spec", async () => {
    const fake = living();
    expect(await names(await ask(fake, "GET"))).toEqual([]);
    expect(await names(await ask(fake, "PUT", "/backup"))).toEqual(["backup true"]);
    expect(await names(await ask(fake, "PUT", "/backup"))).toEqual(["backup true"]);
    expect(fake.state?.generation).toBe(2 as never);
    const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec"));
    expect(spec.replication).toEqual({ slots: ["backup"] });
    const applied = await request(fake, "PUT", "/v1/spec", { replication: { slots: ["other"] } });
    expect(applied.status).toBe(200);
    expect(await names(await ask(fake, "GET"))).toEqual(["other true", "backup false"]);
    expect((await request(fake, "PUT", "/v1/spec", { replication: null })).status).toBe(200);
    expect(fake.state?.spec.replication).toBeUndefined();
    await ask(fake, "PUT", "/backup");
    expect(await names(await ask(fake, "DELETE", "/backup"))).toEqual(["other false", "backup false"]);
  });

  test("shows each member's slot, and whether its user could continue there", async () => {
    const fake = living();
    await ask(fake, "PUT", "/backup");
    report(fake, { isActive: true }, { restartLsn: 32 as Lsn });
    const [slot] = await read<SlotsDocument>(await ask(fake, "GET"));
    expect(slot?.members).toEqual([
      { member: "m1", position: "0/10", keptBytes: 5, isActive: true, isReady: true, problem: null },
      { member: "m2", position: "0/20", keptBytes: 5, isActive: false, isReady: false, problem: null },
      { member: "m3", position: null, keptBytes: null, isActive: false, isReady: false, problem: null },
    ]);
  });

  test("warns of a slot that keeps much WAL, and of one that cannot be made", async () => {
    const fake = living();
    await ask(fake, "PUT", "/backup");
    const warnings = async () => {
      const cluster = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
      return cluster.warnings.filter(({ code }) => code.startsWith("slot")).map(({ text }) => text);
    };
    const idleSlots = { idleSlots: [{ name: "backup", keptBytes: 2 ** 31 }] };
    report(fake, {}, {});
    fake.observations.set(M2, observed(statusOf(M2, STANDBY, idleSlots)));
    expect(await warnings()).toEqual([]);
    report(fake, { keptBytes: 2 ** 31 }, { problem: "all replication slots are in use" });
    expect(await warnings()).toEqual([
      recorded("replication-slot-backup-is-missing"),
      recorded("replication-slot-backup-keeps-mb"),
    ]);
  });

  test("lists the slots for members, and names the member that much WAL is kept for", async () => {
    const fake = living();
    expect((await request(fake, "PUT", "/v1/spec", { replication: { memberSlots: true } })).status).toBe(200);
    const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec"));
    expect(spec.replication).toEqual({ slots: [], memberSlots: true });
    report(fake, { name: retentionSlotOf(M2), keptBytes: 2 ** 31 }, {});
    const slots = await read<SlotsDocument>(await ask(fake, "GET"));
    expect(slots.find(({ owner }) => owner === "m2")?.members).toMatchObject([
      { member: "m1", isReady: true },
      { member: "m3", isReady: false },
    ]);
    const { warnings } = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
    expect(warnings.map(({ text }) => text)).toContain(
      wording("replication-slot-keeps-mb", "for m2", "2048", "m1", "m2"),
    );
    report(fake, { name: retentionSlotOf(M2), restartLsn: (2 ** 40) as Lsn }, {});
    const tooLate = await read<SlotsDocument>(await ask(fake, "GET"));
    expect(tooLate.find(({ owner }) => owner === "m2")?.members[0]?.isReady).toBe(false);
    await request(fake, "PATCH", "/v1/topology", { memberSlots: null });
    expect(fake.state?.spec.replication).toBeUndefined();
  });

  test.each([
    [{ behindBytes: 2 ** 31 }, false, undefined],
    [{ behindBytes: 6 * 2 ** 30 }, false, wording("needs-last-of-wal", "m2", "6.0 GB", "m1", "10.0 GB")],
    [{ behindBytes: 2 ** 31 }, true, wording("needs-last-of-wal", "m2", "2.0 GB", "m1", "10.0 GB")],
    [{ behindBytes: 1, isGone: true }, true, wording("is-stopped-and-has-removed", "m2", "m1")],
  ] as const)("warns of a member that is far behind: %j, stopped: %p", async (far, isStopped, text) => {
    const fake = living();
    const stopped = isStopped ? { stopped: { by: "ann", atMs: 0 } } : {};
    const members =
      fake.state?.members.map((each) => (each.id === M2 ? { ...each, ...stopped } : each)) ?? [];
    fake.state = fake.state && { ...fake.state, members };
    const kept = { limitBytes: 10 * 2 ** 30, limitedBy: "disk" } as const;
    fake.local = statusOf(M1, PRIMARY, { keptWal: { ...kept, members: [{ id: M2, ...far }] } });
    const { warnings } = await read<ClusterDocument>(await request(fake, "GET", "/v1/cluster"));
    expect(warnings.find(({ code }) => code === "member-far-behind")?.text.slice(0, text?.length)).toBe(text);
  });

  test("no slots for members are stored as false, and then no WAL is retained", async () => {
    const fake = living();
    const stored = { memberSlots: false };
    await request(fake, "PATCH", "/v1/topology", { memberSlots: false });
    expect(fake.state?.spec.replication).toEqual(stored);
    const { spec } = await read<SpecDocument>(await request(fake, "GET", "/v1/spec"));
    await request(fake, "PUT", "/v1/spec", { replication: { ...spec.replication, memberSlots: false } });
    expect(fake.state?.spec.replication).toEqual(stored);
    const topology = await read<{ keepsWal?: boolean }>(await request(fake, "GET", "/v1/topology"));
    expect(topology.keepsWal).toBe(false);
  });

  test("refuses what cannot be", async () => {
    const fake = living();
    expect(await problem(fake, "PUT", "/Nightly-Backup")).toEqual([422, "invalid-request"]);
    const reserved = { replication: { slots: ["guacamole_backup"] } };
    for (const answer of [
      await ask(fake, "PUT", "/guacamole_backup"),
      await request(fake, "PUT", "/v1/spec", reserved),
    ])
      expect((await read<ProblemDocument>(answer)).detail).toContain(wording("are-those-of-members"));
    expect(await problem(fake, "DELETE", "/backup")).toEqual([404, "slot-unknown"]);
    expect(await problem(fake, "PUT", "/backup", VIEWER)).toEqual([403, "scope-insufficient"]);
    const many = Array.from({ length: 50 }, (_, at) => `s${at}`);
    expect((await request(fake, "PUT", "/v1/spec", { replication: { slots: many } })).status).toBe(200);
    expect(await problem(fake, "PUT", "/backup")).toEqual([409, "too-many-slots"]);
  });
});
