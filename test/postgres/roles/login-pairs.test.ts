/** Rotated passwords on real PostgreSQL: two are good for a while, and the one before ends whoever is there to see it. */
import { beforeAll, expect, test } from "bun:test";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../../src/base/scram.ts";
import { changedDeclaration, type RoleSpec } from "../../../src/cluster/roles/declared.ts";
import { withRotatedPassword } from "../../../src/cluster/roles/login-pair.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { until } from "../../support/until.ts";

const HOUR_MS = 3_600_000;
const SHORT_MS = 4_000;

type Fields = Omit<RoleSpec, "since">;

describePrimary((primary) => {
  let fields: Fields = {};

  async function planned() {
    const declared = changedDeclaration(undefined, { roles: { app: fields } }, 1);
    if (declared === null) throw new Error("nothing is declared");
    return planCatalog(declared, await primary.catalog.read());
  }

  async function converge(): Promise<void> {
    const { steps } = await planned();
    const results = await primary.catalog.run(steps.map(({ statement }) => statement));
    expect(results.filter((each) => each !== null)).toEqual([]);
    expect(await planned()).toEqual({ steps: [], impossible: [] });
  }

  async function rotate(password: string, overlapMs: number): Promise<void> {
    const verifier = await scramVerifier(password, crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)));
    const now = Date.now();
    const after = withRotatedPassword(
      fields,
      verifier,
      new Date(now).toISOString(),
      new Date(now + overlapMs).toISOString(),
    );
    if (!after.ok) throw new Error(after.error);
    fields = after.value;
    await converge();
  }

  const logIn = (user: string, password: string, text?: string): string =>
    primary.logIn(user, password, text, "shop");

  beforeAll(() => {
    primary.server.sql("CREATE ROLE app LOGIN PASSWORD 'by-hand' CONNECTION LIMIT 20");
    primary.server.sql("ALTER ROLE app SET work_mem = '9MB'");
    primary.server.sql("CREATE DATABASE shop");
    primary.server.sql(
      "REVOKE CONNECT ON DATABASE shop FROM PUBLIC; GRANT CONNECT, CREATE ON DATABASE shop TO app",
    );
  });

  test("the first rotation moves an existing role's login to a new one, which acts as the role in everything", async () => {
    await rotate("first", HOUR_MS);
    expect(logIn("app", "by-hand")).toBe("app");
    expect(logIn("app_a", "first", "SELECT session_user, current_user, current_setting('work_mem')")).toBe(
      "app_a|app|9MB",
    );
    expect(logIn("app_a", "by-hand")).toContain("password authentication failed");
    expect(
      logIn("app_a", "first", "CREATE SCHEMA made; CREATE TABLE made.t (); RESET ROLE; SELECT current_user"),
    ).toBe("app");
    expect(logIn("app", "by-hand", "SELECT tableowner FROM pg_tables WHERE schemaname = 'made'")).toBe("app");
  });

  test("the old login ends by PostgreSQL's clock, even if nobody locks it; then it is locked", async () => {
    const { logins } = fields;
    if (logins === undefined) throw new Error("it was rotated");
    const ends = new Date(Date.now() + SHORT_MS).toISOString();
    fields = { ...fields, logins: { ...logins, previous: { ...logins.previous, until: ends } } };
    await converge();
    await until("it is over", async () => (logIn("app", "by-hand").includes("failed") ? true : null));
    expect(Date.now()).toBeGreaterThanOrEqual(Date.parse(ends));
    const shown = "SELECT rolcanlogin, rolpassword IS NULL FROM pg_authid WHERE rolname = 'app'";
    expect(primary.server.sql(shown)).toBe("t|f");
    expect((await planned()).steps).toMatchObject([{ what: "login, password", dueAt: ends }]);
    await converge();
    expect(primary.server.sql(shown)).toBe("f|t");
    expect(logIn("app_a", "first")).toBe("app");
  });

  test("two logins take turns, and a rotation can end the old one at once", async () => {
    await rotate("second", HOUR_MS);
    expect([logIn("app_a", "first"), logIn("app_b", "second")]).toEqual(["app", "app"]);
    const { logins } = fields;
    if (logins === undefined) throw new Error("it was rotated");
    fields = {
      ...fields,
      logins: { ...logins, previous: { ...logins.previous, until: new Date().toISOString() } },
    };
    await converge();
    expect(logIn("app_a", "first")).toContain("password authentication failed");
    await rotate("third", 0);
    expect(logIn("app_a", "third")).toBe("app");
    expect(logIn("app_b", "second")).toContain("password authentication failed");
  });

  test("the role's lock and expiry shut out its logins, also after another rotation", async () => {
    const open = fields;
    for (const limit of [{ login: false }, { validUntil: "2020-01-01T00:00:00.000Z" }]) {
      fields = { ...open, ...limit };
      await rotate("fourth", HOUR_MS);
      for (const output of [logIn("app_a", "third"), logIn("app_b", "fourth")])
        expect(output).toContain("FATAL");
      fields = { ...fields, login: true, validUntil: null };
      await converge();
      expect([logIn("app_a", "third"), logIn("app_b", "fourth")]).toEqual(["app", "app"]);
    }
  });

  test("dropping a role drops its logins, once it owns nothing", async () => {
    const { logins } = fields;
    fields = { isAbsent: true, ...(logins === undefined ? {} : { logins }) };
    primary.server.sql("DROP DATABASE shop");
    await converge();
    expect(primary.server.sql("SELECT count(*) FROM pg_roles WHERE rolname LIKE 'app%'")).toBe("0");
  });
});
