import { expect, test } from "bun:test";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { describeRefusedRoles } from "../../../../src/api/pooler/describe-pooler-access.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { M1, stateOf } from "../fixture.ts";
import { pooled, setPooler } from "./pooled.ts";

/** Returns the hint for a login that has NOLOGIN, where the password of `app` was rotated twice. */
function hintFor(role: string): string | undefined {
  const fake = pooled();
  const logins = { newest: "b", previous: { login: "a", until: "2000-01-01T00:00:00.000Z" } } as const;
  fake.state = stateOf({
    spec: { ...SHORT_SPEC, declared: { revision: 1, roles: { app: { since: 1, logins } } } },
  });
  setPooler(fake, M1, { turnedAway: [{ role, why: "no-login" }] });
  return describeRefusedRoles(readSnapshot(fake.ports))[0]?.hint ?? undefined;
}

test("the hint first allows for a lock that is meant", () => {
  expect(hintFor("kim")).toMatch(/^If kim is meant to stay out.*'guacamole role set kim --login'/);
});

test("the hint unlocks a rotated role by its own name, and never opens an earlier login", () => {
  expect(hintFor("app_b")).toContain("'guacamole role set app --login'");
  for (const earlier of ["app", "app_a"]) expect(hintFor(earlier)).toEndWith("the login app_b.");
});
