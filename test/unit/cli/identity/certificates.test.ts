import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { certificateFingerprint } from "../../../../src/api/http/credential.ts";
import type { CertificatesStatus } from "../../../../src/cluster/identity/certificates-status.ts";
import { regex, verbatim, wording } from "../../../support/wording/wording.ts";
import {
  applyCommands,
  M1,
  M2,
  NEXT_AUTHORITY,
  observed,
  PRIMARY,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const PRESENT = certificateFingerprint(stateOf().authority.certificatePem);
const NEXT = certificateFingerprint(NEXT_AUTHORITY.certificatePem);
const [P, N] = [PRESENT.slice(0, 16), NEXT.slice(0, 16)];
const HELD = wording("held-until-guacamole-certificates-resume");

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

function says(issuer: string, ...trusted: readonly string[]): CertificatesStatus {
  return { memberEndsAtMs: 0, apiEndsAtMs: 0, authorityEndsAtMs: 0, problems: [], issuer, trusted };
}

describe("certificates", () => {
  test("show lists the CA, and during a replacement what each member still has to do", async () => {
    const before = await member.guacamole(["certificates", "show"]);
    expect(before.out).toBe(`CA                       UNTIL\n${P}  signs  -\n`);
    const begun = await member.guacamole(["certificates", "rotate-authority", "--hold"]);
    expect([
      begun.code,
      begun.out.includes(wording("of-operation-by", "authority-change", "m1", "running", "trusting")),
    ]).toEqual([0, true]);
    member.fake.local = statusOf(M1, PRIMARY, { certificates: says(PRESENT, PRESENT, NEXT) });
    member.fake.observations.set(M2, observed(statusOf(M2, STANDBY), { isConnected: false }));
    const { out } = await member.guacamole(["certificates", "show"]);
    expect(out).toContain(`${N}  trusted  -`);
    expect(out).toContain(wording("every-member-must-trust-both"));
    expect(out).toContain(HELD);
    expect(out).toMatch(new RegExp(`^m1 +${P} ${N} +${P} +ready$`, "m"));
    expect(out).toMatch(new RegExp(regex`^m2 +- +${wording("it-does-not-answer")}$`, "m"));
    expect((await member.guacamole(["status"])).out).toContain(
      wording("certificate-authority-is-being-replaced", "held"),
    );
  });

  test("ca prints what clients must trust: both CAs during a replacement", async () => {
    const { certificatePem } = stateOf().authority;
    expect((await member.guacamole(["certificates", "ca"])).out).toBe(certificatePem);
    await member.guacamole(["certificates", "rotate-authority", "--no-wait"]);
    expect((await member.guacamole(["certificates", "ca"])).out).toBe(
      `${certificatePem}${NEXT_AUTHORITY.certificatePem}`,
    );
  });

  test("rotate-authority follows the replacement to its end", async () => {
    let steps = 0;
    member.onSleep = () => {
      const operationId = member.fake.state?.authorityChange?.operationId;
      if (operationId === undefined) return;
      const step = steps === 0 ? "sign" : "forget";
      steps += 1;
      const change = { kind: "advance-authority", operationId, step } as const;
      member.fake.onCommand({ id: `a-${steps}`, atMs: 1, by: "leader", change });
    };
    const { code, out, err } = await member.guacamole(["certificates", "rotate-authority"]);
    expect([code, out]).toEqual([0, wording("cluster-certificate-authority")]);
    expect(err).toContain(verbatim("every member trusts both"));
    expect(member.fake.state?.authority.certificatePem).toBe(NEXT_AUTHORITY.certificatePem);
  });

  test("cancel first names the roles that have a certificate of the new CA", async () => {
    const of = (role: string, authority: string) => ({
      role,
      authority,
      serial: role,
      by: "local",
      atMs: 1,
      expiresAtMs: 2 ** 42,
    });
    member.fake.state = stateOf({
      roleCertificates: [of("app", NEXT), of("other", PRESENT)],
    });
    await member.guacamole(["certificates", "rotate-authority", "--hold"]);
    const { code, err } = await member.guacamole(["certificates", "cancel"]);
    expect([code, err]).toEqual([0, expect.stringContaining(wording("end-with-new-ca", "app"))]);
  });

  test("hold, resume and cancel control the replacement, and fail if there is none", async () => {
    expect((await member.guacamole(["certificates", "cancel"])).code).toBe(3);
    await member.guacamole(["certificates", "rotate-authority", "--no-wait"]);
    expect((await member.guacamole(["certificates", "hold"])).out).toContain(HELD);
    expect((await member.guacamole(["certificates", "resume"])).out).not.toContain(HELD);
    const { code, out } = await member.guacamole(["certificates", "cancel"]);
    expect([code, out]).toEqual([0, `CA                       UNTIL\n${P}  signs  -\n`]);
  });
});
