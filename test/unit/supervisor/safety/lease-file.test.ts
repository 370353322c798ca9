import { expect, test } from "bun:test";
import { existsSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { LeaseFile, type StoredLease } from "../../../../src/supervisor/safety/lease-file.ts";
import { epoch } from "../../../support/situation.ts";
import { fileOfEachTest } from "./state-directory.ts";

const file = fileOfEachTest("lease.json");
const LEASE: StoredLease = {
  bootId: "b",
  epoch: epoch(3),
  untilMs: 13_000,
  durationMs: 3_000,
  isReigning: true,
};
const found = () => new LeaseFile(file()).initial;

test("F6: the next supervisor finds the lease that was saved, until it is removed", async () => {
  expect(found()).toEqual({ ok: true, value: null });
  await new LeaseFile(file()).save(LEASE);
  expect(found()).toEqual({ ok: true, value: LEASE });
  expect(statSync(file()).mode & 0o777).toBe(0o600);
  await new LeaseFile(file()).save(null);
  expect(found()).toEqual({ ok: true, value: null });
});

test("F6: of saves that overlap, the last one wins, and none resolves before that is written", async () => {
  const leases = new LeaseFile(file());
  const last = { ...LEASE, untilMs: 14_000 };
  const seen = await Promise.all(
    [LEASE, { ...LEASE, untilMs: 13_500 }, last].map((lease) => leases.save(lease).then(found)),
  );
  expect(seen).toEqual(Array(3).fill({ ok: true, value: last }));
});

test("a removal during the first write leaves no file", async () => {
  const leases = new LeaseFile(file());
  await Promise.all([leases.save(LEASE), leases.save(null)]);
  expect(existsSync(file())).toBe(false);
});

test("a write that fails is reported, and does not hinder the next one", async () => {
  const leases = new LeaseFile(file());
  mkdirSync(`${file()}.new`);
  await expect(leases.save(LEASE)).rejects.toThrow("EISDIR");
  rmSync(`${file()}.new`, { recursive: true });
  await leases.save(LEASE);
  expect(found()).toEqual({ ok: true, value: LEASE });
});

test("a file that somebody else has removed can be removed again", async () => {
  const leases = new LeaseFile(file());
  await leases.save(LEASE);
  rmSync(file());
  await expect(leases.save(null)).resolves.toBeUndefined();
});

test("F6: a file that lacks any field is damaged, and never counts as no lease", async () => {
  const incomplete = Object.keys(LEASE).map((field) => JSON.stringify({ ...LEASE, [field]: null }));
  for (const text of ["", ...incomplete]) {
    writeFileSync(file(), text);
    expect(found(), text).toEqual({ ok: false, error: expect.stringContaining(file()) });
  }
  await new LeaseFile(file()).save(null);
  expect(existsSync(file())).toBe(false);
});
