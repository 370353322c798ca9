/** Whom the cluster's secret admits, and who can read the join token. */
import { describe, expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { err, ok } from "../../../src/base/result.ts";
import { gatherAdmissionEvidence } from "../../../src/bootstrap/ask-hosts.ts";
import { decideAdmission } from "../../../src/bootstrap/decide-admission.ts";
import type { HostAnswer } from "../../../src/bootstrap/decide-bootstrap.ts";
import type { HostSelfReport } from "../../../src/bootstrap/presence.ts";
import { SharedSecretCipher } from "../../../src/bootstrap/sealed.ts";
import { TokenKey } from "../../../src/bootstrap/token-key.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { wording } from "../../support/wording/wording.ts";
import { stateOf } from "../api/fixture.ts";

const STATE = stateOf();
const OF_0_8_0: HostSelfReport = {
  instance: "i4",
  name: "m4",
  clusterName: "orders",
  standing: { kind: "empty", appoints: null },
};
const M4 = { ...OF_0_8_0, tokenKey: "key-of-m4" };
const M1 = { ...M4, instance: "i1", name: "m1", tokenKey: "key-of-m1" };
const M1_ADDRESS = defined(STATE.members[0], "there is a member").apiAddress;
const SILENT: HostAnswer = { address: "db4:8008", presence: null, problem: "the name cannot be resolved" };

const listed = (presence: HostSelfReport): HostAnswer => ({
  address: "10.0.0.4:8008",
  presence,
  problem: null,
});
const refusal = (text: string) => err(expect.stringContaining(text));

/** The host asks under its own name, and answers at `address`. */
function decide(
  host: HostSelfReport,
  listedHosts: readonly HostAnswer[] | null,
  { address = "m4.test:8008", state = STATE } = {},
) {
  return decideAdmission(state, { ...host, address }, { hostAtAddress: ok(host), listedHosts });
}

describe("a new host with the secret", () => {
  test("is admitted if it answers at a listed address, whichever address it advertises", () => {
    expect(decide(M4, [SILENT, listed(M1), listed(M4)])).toEqual(
      ok({ replaces: null, tokenKey: "key-of-m4" }),
    );
  });

  test("is refused if it is not listed, and learns what to list and who has not answered", () => {
    expect(decide(M4, [listed(M1)])).toEqual(refusal("add m4.test:8008 to that list"));
    expect(decide(M4, [SILENT])).toEqual(refusal("db4:8008 (the name cannot be resolved)"));
    expect(decide(M4, null)).toEqual(refusal("guacamole doctor"));
  });

  test("must answer at the address that it advertises", () => {
    for (const hostAtAddress of [err("nothing answers"), ok(M1)])
      expect(
        decideAdmission(
          STATE,
          { ...M4, address: "m4.test:8008" },
          { hostAtAddress, listedHosts: [listed(M4)] },
        ),
      ).toEqual(refusal("[api] advertise"));
  });

  test("gets no token for its own key by posing as a listed host", () => {
    for (const impostor of [{ ...M4, tokenKey: "key-of-impostor" }, OF_0_8_0])
      expect(decide(impostor, [listed(M4)])).toEqual(ok({ replaces: null, tokenKey: "key-of-m4" }));
  });

  test("needs a key for its token, and cannot pose as a member", () => {
    expect(decide(OF_0_8_0, [listed(OF_0_8_0)])).toEqual(refusal("too old"));
    const standing = { kind: "member", clusterId: "c", isInitialized: true } as const;
    for (const other of [{ standing }, { name: "m5" }])
      expect(decide(M4, [listed({ ...M4, ...other })])).toEqual(refusal("no empty host"));
  });

  test("gets an answer from a member whose listed hosts and DNS never answer", async () => {
    const clock = { ...realClock, sleep: async () => undefined };
    const newcomer = { ...M4, address: "127.0.0.1:1" };
    const hosts = [{ host: "localhost", port: 1 }];
    const late = "nothing answers within 3 s";
    expect(await gatherAdmissionEvidence(new SharedSecretCipher("s"), clock, newcomer, hosts)).toEqual({
      hostAtAddress: err(late),
      listedHosts: [{ address: "localhost:1", presence: null, problem: late }],
    });
  });
});

describe("an empty host with a member's name", () => {
  test("replaces that member at its address, listed or not", () => {
    for (const listedHosts of [[], null])
      expect(decide(M1, listedHosts, { address: M1_ADDRESS })).toEqual(
        ok({ replaces: "m1", tokenKey: "key-of-m1" }),
      );
  });

  test("is refused at another address, even if that is listed", () => {
    expect(decide(M1, [listed(M1)])).toEqual(refusal(wording("member-remove", "m1")));
  });

  test("has to be listed if that member is being removed", () => {
    const state = stateOf({ members: STATE.members.map((each) => ({ ...each, isLeaving: true })) });
    expect(decide(M1, [], { address: M1_ADDRESS, state })).toEqual(refusal("[cluster] members"));
  });
});

test("a join token is read only with the key for which it was encrypted", () => {
  const key = new TokenKey();
  const encrypted = defined(TokenKey.encryptFor(key.publicKey, "the token"), "the key is valid");
  expect(key.decrypt(encrypted)).toBe("the token");
  expect(new TokenKey().decrypt(encrypted)).toBeNull();
  expect(key.decrypt("no.token")).toBeNull();
  expect(TokenKey.encryptFor("04ab", "the token")).toBeNull();
});
