import { describe, expect, test } from "bun:test";
import { eventText } from "../../../../src/api/history/describe-event.ts";
import type { ApplyResult } from "../../../../src/cluster/applied.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import {
  ROLE_CERTIFICATES_MAX,
  type RoleCertificate,
} from "../../../../src/cluster/roles/role-certificate.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { clusterState } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";

let count = 0;
function said(state: ClusterState, change: Change, atMs = 1_000): ApplyResult {
  count += 1;
  const asked = { address: null, request: "POST /v1/access/roles/app/certificate" };
  return apply(state, { id: `c-${count}`, atMs, by: "ann", asked, change });
}

function done(state: ClusterState, change: Change, atMs?: number): ClusterState {
  const applied = said(state, change, atMs);
  if (!applied.outcome.ok || applied.state === null) throw new Error(JSON.stringify(applied.outcome));
  return applied.state;
}

const note = (serial: string, expiresAtMs: number, role = "app"): Change => ({
  kind: "note-role-certificate",
  role,
  serial,
  authority: "ff",
  expiresAtMs,
});
const revoke = (serial: string | null, role = "app"): Change => ({
  kind: "revoke-role-certificates",
  role,
  serial,
});
const serials = (state: ClusterState) => state.roleCertificates?.map(({ serial }) => serial);
const revoked = (state: ClusterState) =>
  state.roleCertificates?.flatMap((each) => (each.revoked === undefined ? [] : [each.serial]));

describe("certificates of roles", () => {
  test("are remembered while they are valid", () => {
    let state = done(clusterState(), note("aa", 2_000));
    state = done(state, note("bb", 9_000));
    expect(serials(state)).toEqual(["aa", "bb"]);
    state = done(state, note("cc", 9_000), 2_000);
    expect(serials(state)).toEqual(["bb", "cc"]);
  });

  test("are revoked one by one, or all of a role, and each is recorded once", () => {
    let state = clusterState();
    for (const serial of ["aa", "bb", "cc"]) state = done(state, note(serial, 9_000));
    state = done(state, note("dd", 9_000, "other"));
    const first = said(state, revoke("bb"), 1_500);
    expect(first.events.map((each) => [each.name, eventText(each)])).toEqual([
      ["role.certificate-revoked", recorded("one-revoked")],
      ["audit.revoke-role-certificates", expect.any(String)],
    ]);
    expect(first.state?.roleCertificates?.[1]?.revoked).toEqual({ number: 1, by: "ann", atMs: 1_500 });
    state = done(state, revoke("bb"), 1_500);
    const again = said(state, revoke("bb"), 1_600);
    expect(again.events.map(({ name }) => name)).toEqual(["audit.revoke-role-certificates"]);
    expect(again.state?.roleCertificates).toEqual(state.roleCertificates);
    state = done(state, revoke(null), 1_700);
    expect(revoked(state)).toEqual(["aa", "bb", "cc"]);
    expect(state.roleCertificates?.map((each) => each.revoked?.number)).toEqual([2, 1, 2, undefined]);
    for (const unknown of [revoke("dd"), revoke("ee"), revoke(null, "nobody")])
      expect(said(state, unknown)).toMatchObject({ state, outcome: { code: "role-certificate-unknown" } });
  });

  test("of a rotated role's logins are revoked with the role's", () => {
    const logins = { newest: "a", previous: { login: "self", until: "2027-01-01T00:00:00.000Z" } } as const;
    const declare = ({ generation }: ClusterState, app: object): Change => ({
      kind: "declare",
      generation,
      changes: { roles: { app: { ...app, logins }, plain: {} } },
    });
    let state = clusterState();
    state = done(state, declare(state, {}));
    for (const [serial, role] of Object.entries({ aa: "app", bb: "app_a", cc: "plain_a" }))
      state = done(state, note(serial, 9_000, role));
    expect(revoked(done(state, revoke(null)))).toEqual(["aa", "bb"]);
    expect(revoked(done(state, declare(state, { isAbsent: true })))).toEqual(["aa", "bb"]);
  });

  test("that were revoked are not forgotten because of a clock that is ahead, as long as there is room", () => {
    let state = done(clusterState(), note("aa", 2_000));
    state = done(done(state, revoke("aa")), note("bb", 9_000), 5_000);
    expect(serials(state)).toEqual(["aa", "bb"]);
    const [, good] = state.roleCertificates ?? [];
    const more = Array.from({ length: ROLE_CERTIFICATES_MAX - 2 }, (_, n) => ({ ...good, serial: `n${n}` }));
    state = {
      ...state,
      roleCertificates: [...(state.roleCertificates ?? []), ...more] as readonly RoleCertificate[],
    };
    expect(said(state, note("more", 9_000), 1_000).outcome).toMatchObject({
      code: "too-many-role-certificates",
    });
    state = done(state, note("more", 9_000), 5_000);
    expect(serials(state)).not.toContain("aa");
    expect(state.roleCertificates).toHaveLength(ROLE_CERTIFICATES_MAX);
  });

  test("are revoked when the role is dropped, and not when it is only forgotten", () => {
    let state = clusterState();
    const declare = (roles: Record<string, object | null>): Change => ({
      kind: "declare",
      generation: state.generation,
      changes: { roles },
    });
    state = done(state, declare({ app: { login: true }, other: { login: true } }));
    for (const role of ["app", "other"]) state = done(state, note(`of-${role}`, 9_000, role));
    state = done(state, declare({ other: null }));
    expect(revoked(state)).toEqual([]);
    state = done(state, declare({ app: { isAbsent: true } }));
    expect(revoked(state)).toEqual(["of-app"]);
    // Signed in the moment before it was dropped.
    state = done(state, note("late", 9_000));
    expect(revoked(state)).toEqual(["of-app", "late"]);
    state = done(state, declare({ app: { login: true } }));
    expect(revoked(state)).toEqual(["of-app", "late"]);
  });

  test("are removed with the CA that signed them", () => {
    const authority = { certificatePem: "NEXT", privateKeyPem: "KEY" };
    let state = done(clusterState(), note("aa", 9_000));
    state = done(state, {
      kind: "replace-authority",
      operationId: "op",
      memberId: state.members[0]?.id as never,
      presentPem: state.authority.certificatePem,
      presentFingerprint: "ff",
      authority,
      fingerprint: "ee",
      isHeld: false,
    });
    state = done(state, { kind: "advance-authority", operationId: "op", step: "sign" });
    expect(serials(state)).toEqual(["aa"]);
    state = done(state, { ...note("bb", 9_000), authority: "ee" } as Change);
    state = done(state, { kind: "advance-authority", operationId: "op", step: "forget" });
    expect(serials(state)).toEqual(["bb"]);
  });
});
