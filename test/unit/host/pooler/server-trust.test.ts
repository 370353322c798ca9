/** Poolers verify the owner's certificates only where that works, and learn of a new CA before a server shows it. */

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ServerCertificateTrust } from "../../../../src/cluster/member.ts";
import { poolersNeedHostNames, serversTrustOf } from "../../../../src/cluster/pooler/server-trust.ts";
import {
  type CertificateStep,
  decideCertificateRollover,
} from "../../../../src/decision/pooler/announce-certificate.ts";
import { serverCertificateTrustOf } from "../../../../src/host/custom-tls/server-certificate-trust.ts";
import { CompanyCa } from "../../../support/identity/company-ca.ts";
import { stateOf } from "../../api/fixture.ts";

const directory = mkdtempSync(join(tmpdir(), "server-trust-"));
afterAll(() => rmSync(directory, { recursive: true }));

const [ca, namesake] = [new CompanyCa(join(directory, "one")), new CompanyCa(join(directory, "other"))];
const root = readFileSync(ca.rootFile, "utf8");
const chainPem = readFileSync(ca.issue("db").certificateFile, "utf8");
const HERE = { chainPem, clientsPem: "", host: "db.company.example" };

test.each([
  ["after the certificate", { chainPem: chainPem + root }, [], [root]],
  ["among the CAs for clients", { clientsPem: root }, [], [root]],
  ["among the host's", {}, [namesake.rootFile, ca.rootFile, join(directory, "none")], [root]],
  ["nowhere, but for another of its name", {}, [namesake.rootFile], null],
  [
    "out of reach, without the intermediate CA",
    { chainPem: chainPem.replace(/(?<=-----\n)-----BEGIN.*/s, ""), clientsPem: root },
    [],
    null,
  ],
])("the root is %s", (_where, here, bundles, roots) => {
  expect(serverCertificateTrustOf({ ...HERE, ...here }, Date.now(), bundles)).toMatchObject({
    roots,
    isNamed: true,
  });
});

test("an address that it does not name, and its end, are noticed", () => {
  const found = serverCertificateTrustOf({ ...HERE, clientsPem: root, host: "10.0.0.1" }, Date.now(), []);
  expect(found).toMatchObject({ roots: [root], isNamed: false });
  expect(serverCertificateTrustOf({ ...HERE, clientsPem: root }, found.untilMs ?? 0, []).roots).toBeNull();
});

const OLD: ServerCertificateTrust = { roots: ["old"], isNamed: true, untilMs: 9e9 };

test.each([
  [OLD, "name"],
  [{ ...OLD, isNamed: false }, "ca"],
  [{ ...OLD, roots: null }, "nothing"],
  [{ ...OLD, untilMs: 60_000 }, "nothing"],
  [undefined, "nothing"],
] as const)("with %j poolers verify: %s", (shows, verifies) => {
  const members = stateOf().members.map((each, at) =>
    at > 0 ? each : { ...each, asksPassword: true as const, ...(shows && { shows }) },
  );
  expect(serversTrustOf({ members }, 0).verifies).toBe(verifies);
  // Only the check of a name is lost at an address.
  expect(poolersNeedHostNames({ members }, 0)).toBe(verifies === "name");
});

/** A look each second: what poolers trust, with a star once the server shows the new certificate. */
function renewal(
  first: ServerCertificateTrust | null,
  needed: ServerCertificateTrust,
  hasLeader = true,
  seconds = 10,
  spreadAt = 2,
): readonly string[] {
  let [recorded, isShown, phase]: [ServerCertificateTrust | null, boolean, CertificateStep | null] = [
    first,
    false,
    null,
  ];
  const seen: string[] = [];
  for (let second = 0; second < seconds; second += 1) {
    const step = decideCertificateRollover(
      {
        recordedTrust: recorded,
        isLoadedByPoolers: second >= spreadAt,
        neededTrust: needed,
        isPresented: isShown,
        phase,
      },
      second * 1_000,
    );
    [recorded, isShown, phase] = [
      hasLeader ? step.record : recorded,
      !step.isHeld,
      step.reason === "settled" ? null : step,
    ];
    seen.push(`${recorded?.roots?.join("+") ?? "none"}${isShown ? "*" : ""}`);
  }
  return [...new Set(seen)];
}

test("a certificate of another CA waits for the poolers, and no other does", () => {
  const next = { ...OLD, roots: ["new"] };
  expect(renewal(OLD, next)).toEqual(["old+new", "old+new*", "new*"]);
  expect(renewal(OLD, { ...OLD, roots: null })).toEqual(["none", "none*"]);
  expect(renewal(OLD, { ...OLD, untilMs: 9e10 })).toEqual(["old*"]);
  expect(renewal(null, next)).toEqual(["none*", "new*"]);
  expect(renewal(OLD, next, false, 70)).toEqual(["old", "old*"]);
});

test("it waits for a slow pooler, and a minute for one that is gone", () => {
  const next = { ...OLD, roots: ["new"] };
  expect(renewal(OLD, next, true, 40, 50)).toEqual(["old+new"]);
  expect(renewal(OLD, next, true, 70, 1_000)).toEqual(["old+new", "old+new*", "new*"]);
});
