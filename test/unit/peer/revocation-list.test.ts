/** Lists of revoked certificates as PostgreSQL is given them. That it reads them so is shown in `test/e2e/roles/role-certificates.test.ts`. */
import "reflect-metadata";
import { expect, test } from "bun:test";
import { X509Crl } from "@peculiar/x509";
import type { ClusterId } from "../../../src/base/ids.ts";
import { createAuthority, readCertificate } from "../../../src/peer/certificates.ts";
import { revocationListsIn, serialsRevokedBy, signRevocations } from "../../../src/peer/revocation-list.ts";

const CLUSTER = "00000000-0000-4000-8000-0000000000aa" as ClusterId;
const NOW = Date.now();
const one = await createAuthority(CLUSTER, NOW);
const other = await createAuthority(CLUSTER, NOW, one.certificatePem);
const SERIALS = ["40108ca24e474cde14b63bbcc77b8550", "7f000000000000000000000000000001"];

test("a revocation list names the revoked certificates and their CA", async () => {
  const revocations = SERIALS.map((serial) => ({ serial, atMs: NOW }));
  const lists = `${await signRevocations(one, revocations)}${await signRevocations(other, [])}`;
  const [first = "", second = "", ...more] = revocationListsIn(lists);
  expect([first + second, more]).toEqual([lists, []]);
  expect(await serialsRevokedBy(first, one.certificatePem)).toEqual(SERIALS);
  expect(await serialsRevokedBy(first, other.certificatePem)).toBeNull();
  expect(await serialsRevokedBy(second, other.certificatePem)).toEqual([]);
});

test("a revocation list is valid whenever its CA is: an expired list would lock out everybody", async () => {
  const { thisUpdate, nextUpdate } = new X509Crl(await signRevocations(one, []));
  const { notBeforeMs, notAfterMs } = readCertificate(one.certificatePem);
  expect([thisUpdate.getTime(), nextUpdate?.getTime()]).toEqual([notBeforeMs, notAfterMs]);
});
