/** Which keys a token gets while they are being fetched again. The test supplies the provider's answers. */
import { expect, spyOn, test } from "bun:test";
import * as fetching from "../../../../src/api/identity/fetch-keys.ts";
import { IssuerKeys } from "../../../../src/api/identity/issuer-keys.ts";
import { err, ok } from "../../../../src/base/result.ts";
import type { IdentityProvider } from "../../../../src/cluster/identity/identity.ts";

const PROVIDER = { name: "sso", issuer: "https://sso.test" } as IdentityProvider;
const keySet = (kid: string) => ok({ keys: [{ kty: "EC", kid }] });

test("old keys are not used during a fetch, unless the provider is down", async () => {
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, wallMs: () => nowMs, sleep: async () => {} };
  const keys = new IssuerKeys(clock, { error() {}, warn() {}, info() {}, debug() {} });
  const verifierFor = async (kid: string) => {
    const verifier = await keys.verifierFor(PROVIDER, kid);
    return verifier.ok ? verifier.value : null;
  };
  using fetchKeys = spyOn(fetching, "fetchKeys").mockResolvedValue(keySet("old"));
  const old = await verifierFor("old");

  nowMs += 600_000;
  fetchKeys.mockResolvedValue(keySet("new"));
  const [first, second] = await Promise.all([verifierFor("old"), verifierFor("old")]);
  expect(first).not.toBe(old);
  expect(second).toBe(first);

  nowMs += 600_000;
  fetchKeys.mockResolvedValue(err("down"));
  await verifierFor("new");
  nowMs += 30_000;
  fetchKeys.mockReturnValue(new Promise(() => {}));
  void verifierFor("new");
  expect(await verifierFor("new")).toBe(first);
});
