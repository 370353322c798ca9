/** Declared roles on real PostgreSQL: planned from its catalogs, carried out, and then there is nothing left to do. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { SCRAM_SALT_BYTES, scramVerifier } from "../../../src/base/scram.ts";
import type { CatalogFailure } from "../../../src/cluster/roles/catalog.ts";
import { changedDeclaration, type RoleSpec } from "../../../src/cluster/roles/declared.ts";
import type { CatalogPlan } from "../../../src/decision/roles/catalog-step.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { until } from "../../support/until.ts";
import { verbatim } from "../../support/wording/wording.ts";

/** MANY_ROLES=10000 measures: PostgreSQL needs milliseconds for each verifier that it is given. */
const MANY = Number(process.env["MANY_ROLES"] ?? 1_000);

type Wishes = Readonly<Record<string, Omit<RoleSpec, "since">>>;

describePrimary((primary) => {
  const { major } = primary.installation;

  async function planned(roles: Wishes): Promise<CatalogPlan> {
    const declared = changedDeclaration(undefined, { roles }, 1);
    if (declared === null) throw new Error("nothing is declared");
    return planCatalog(declared, await primary.catalog.read());
  }

  /** Carries the plan out once. */
  async function carriedOut(roles: Wishes): Promise<readonly (CatalogFailure | null)[]> {
    const { steps } = await planned(roles);
    return primary.catalog.run(steps.map(({ statement }) => statement));
  }

  async function converge(roles: Wishes): Promise<void> {
    const results = await carriedOut(roles);
    expect(results.filter((each) => each !== null)).toEqual([]);
    expect(await planned(roles)).toEqual({ steps: [], impossible: [] });
  }

  test("creates a role with all that was declared, and then finds nothing to do", async () => {
    const before = await primary.catalog.readFingerprint();
    const password = await scramVerifier(
      "it's a \\ secret",
      crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)),
    );
    await converge({
      sales: {},
      'od"d \\name': { login: true },
      app: {
        login: true,
        createdb: true,
        inherit: false,
        connectionLimit: 7,
        validUntil: "2999-01-31T03:04:05.678Z",
        password,
        memberOf: { sales: "member", pg_monitor: "admin" },
        settings: {
          work_mem: "64MB",
          search_path: 'app, "My Schema",public',
          datestyle: "ISO, DMY",
          "app.greeting": "it's \\ fine",
          statement_timeout: null,
        },
        databaseSettings: { postgres: { search_path: "", work_mem: "5MB" } },
      },
    });
    expect((await primary.catalog.readFingerprint()).fingerprint).not.toBe(before.fingerprint);
    expect(primary.logIn("app", "it's a \\ secret")).toBe("app");
    expect(primary.logIn("app", "another")).toContain("password authentication failed");
    expect(
      primary.server.sql(
        "SELECT rolcanlogin, rolcreatedb, rolinherit, rolconnlimit FROM pg_roles WHERE rolname = 'app'",
      ),
    ).toBe("t|t|f|7");
    expect(primary.server.sql("SELECT setconfig FROM pg_db_role_setting WHERE setdatabase = 0")).toContain(
      'search_path=app, \\"My Schema\\", public',
    );
  });

  test("turns inheritance off and on for the memberships that a role already has", async () => {
    primary.server.sql("CREATE ROLE staff; CREATE ROLE joe IN ROLE staff");
    const inherits = () => primary.server.sql("SELECT pg_has_role('joe', 'staff', 'USAGE')");
    await converge({ joe: { inherit: false } });
    expect(inherits()).toBe("f");
    await converge({ joe: { inherit: true } });
    expect(inherits()).toBe("t");
    if (major >= 16) {
      primary.server.sql("GRANT staff TO joe WITH INHERIT FALSE");
      await converge({ joe: { inherit: true } });
      expect(inherits()).toBe("f");
    }
  });

  test("locks a role that cannot be dropped", async () => {
    primary.server.sql(
      "CREATE ROLE kim LOGIN PASSWORD 'hers'; CREATE TABLE payroll (); GRANT SELECT ON payroll TO kim",
    );
    expect(await carriedOut({ kim: { isAbsent: true } })).toMatchObject([null, { isPassing: false }]);
    expect(primary.logIn("kim", "hers")).toContain("not permitted to log in");
  });

  test("changes nothing that was not declared, and removes what is declared as none", async () => {
    primary.server.sql(
      "CREATE ROLE old LOGIN CREATEDB CONNECTION LIMIT 3 PASSWORD 'x' VALID UNTIL '2999-01-01'",
    );
    primary.server.sql("ALTER ROLE old SET work_mem = '8MB'; ALTER ROLE old SET statement_timeout = '1s'");
    primary.server.sql("GRANT sales TO old WITH ADMIN OPTION; GRANT pg_monitor TO old");
    const shown =
      "SELECT rolcanlogin, rolcreatedb, rolconnlimit, rolvaliduntil IS NULL FROM pg_roles WHERE rolname = 'old'";
    const verifier = "SELECT rolpassword FROM pg_authid WHERE rolname = 'old'";
    const before = primary.server.sql(verifier);
    await converge({
      old: { connectionLimit: 4, memberOf: { sales: "member" }, settings: { statement_timeout: null } },
    });
    expect(primary.server.sql(shown)).toBe("t|t|4|f");
    expect(primary.server.sql(verifier)).toBe(before);
    const members =
      "SELECT roleid::regrole, admin_option FROM pg_auth_members WHERE member = 'old'::regrole ORDER BY 1::text";
    expect(primary.server.sql(members)).toBe("pg_monitor|f\nsales|f");
    expect(
      primary.server.sql("SELECT setconfig FROM pg_db_role_setting WHERE setrole = 'old'::regrole"),
    ).toBe("{work_mem=8MB}");
    await converge({ old: { validUntil: null, password: null, memberOf: { sales: "none" } } });
    expect(primary.server.sql(verifier)).toBe("");
    expect(primary.server.sql(members)).toBe("pg_monitor|f");
  });

  if (major >= 16)
    test("revokes also what others have granted", async () => {
      primary.server.sql("CREATE ROLE lead LOGIN; GRANT sales TO lead WITH ADMIN OPTION; CREATE ROLE guest");
      primary.server.sql("GRANT sales TO guest; SET ROLE lead; GRANT sales TO guest GRANTED BY lead");
      expect(primary.server.sql("SELECT count(*) FROM pg_auth_members WHERE member = 'guest'::regrole")).toBe(
        "2",
      );
      await converge({ guest: { memberOf: { sales: "none" } } });
    });

  test("reports impossible changes in PostgreSQL's words, and does the rest", async () => {
    primary.server.sql(
      "CREATE ROLE owner LOGIN; CREATE TABLE public.theirs (); ALTER TABLE public.theirs OWNER TO owner",
    );
    const wishes: Wishes = {
      owner: { isAbsent: true },
      sales: { memberOf: { app: "member" } },
      app: { settings: { work_mem: "a lot" } },
      fine: { login: true },
    };
    const { steps } = await planned(wishes);
    const results = await primary.catalog.run(steps.map(({ statement }) => statement));
    const said = Object.fromEntries(
      steps.map(({ item, statement }, index) => [`${statement.kind} ${item.name}`, results[index] ?? null]),
    );
    expect(said["create-role fine"]).toBeNull();
    expect(said["drop-role owner"]).toMatchObject({ isPassing: false });
    expect(said["drop-role owner"]?.message).toMatch(/cannot be dropped.*owner of table public\.theirs/s);
    expect(said["grant-role sales"]?.message).toContain(verbatim('role "app" is a member of role "sales"'));
    expect(said["set-role app"]?.message).toContain("invalid value for parameter");
    // Nobody owns anything any more: it goes.
    primary.server.sql("REASSIGN OWNED BY owner TO postgres; DROP OWNED BY owner");
    await converge({ owner: { isAbsent: true }, fine: { isAbsent: true } });
  });

  test("a role with a superuser's power is changed only for admin", async () => {
    primary.server.sql("CREATE ROLE dba SUPERUSER; CREATE ROLE dbas; GRANT dba TO dbas");
    const wishes: Wishes = {
      dba: { password: null },
      dbas: { isAbsent: true },
      mallory: { memberOf: { dbas: "member" } },
    };
    const { steps, impossible } = await planned(wishes);
    expect(steps).toEqual([]);
    expect(impossible.map(({ name }) => name)).toEqual(["dba", "dbas", "mallory"]);
    const trusted = Object.entries(wishes).map(([name, role]) => [name, { ...role, isTrusted: true }]);
    expect((await planned(Object.fromEntries(trusted) as Wishes)).impossible.map(({ name }) => name)).toEqual(
      ["mallory"],
    );
    primary.server.sql("DROP ROLE dba; DROP ROLE dbas");
  });

  test("no verifier is recorded anywhere, whether the statement succeeds, fails or takes long", async () => {
    for (const each of [
      "log_statement = 'all'",
      "log_min_duration_statement = 0",
      "log_duration = on",
      "debug_print_parse = on",
      "log_min_messages = debug1",
      "track_activity_query_size = '16kB'",
    ])
      primary.server.sql(`ALTER SYSTEM SET ${each}`);
    primary.server.sql("SELECT pg_reload_conf()");
    await primary.catalog.close();
    const password = await scramVerifier("x", crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)));
    await converge({ quiet: { login: true, password } });
    // One that fails, and one of several that do.
    const failing = { kind: "create-role", role: "quiet", attributes: { password } } as const;
    const results = await primary.catalog.run([failing, failing]);
    expect(results.map((each) => each?.message)).toEqual(Array(2).fill('role "quiet" already exists'));
    const log = readFileSync(primary.server.paths.postgresLogFile, "utf8");
    // Others' statements are there: the log says what is said.
    primary.server.sql("SELECT 'somebody else'");
    expect(readFileSync(primary.server.paths.postgresLogFile, "utf8")).toContain("somebody else");
    expect(log).not.toContain(password.slice(0, 40));
    expect(log).not.toContain('CREATE ROLE "quiet"');
    expect(
      primary.server.sql("SELECT query FROM pg_stat_activity WHERE application_name = 'guacamole'"),
    ).not.toContain("SCRAM");
    primary.server.sql("ALTER SYSTEM RESET ALL");
    primary.server.sql("SELECT pg_reload_conf()");
  });

  test("waits neither for a lock nor for a missing standby", async () => {
    primary.server.sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (nobody)'");
    primary.server.sql("SELECT pg_reload_conf()");
    await converge({ hurried: { login: true } });
    const locked = primary.server.sqlInBackground(
      "SET synchronous_commit = local; BEGIN; LOCK TABLE pg_authid IN SHARE ROW EXCLUSIVE MODE; SELECT pg_sleep('infinity')",
    );
    await until("it is locked", async () =>
      primary.server.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") === "1"
        ? true
        : null,
    );
    const late = { kind: "alter-role", role: "hurried", attributes: { connectionLimit: 2 } } as const;
    expect(await primary.catalog.run([late])).toMatchObject([{ isPassing: true }]);
    primary.server.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
    await locked;
    expect(await primary.catalog.run([late])).toEqual([null]);
    primary.server.sql("SET synchronous_commit = local; ALTER SYSTEM RESET ALL");
    primary.server.sql("SELECT pg_reload_conf()");
  });

  test("creates many roles at once", async () => {
    const password = await scramVerifier("x", crypto.getRandomValues(new Uint8Array(SCRAM_SALT_BYTES)));
    const many: Wishes = Object.fromEntries(
      Array.from({ length: MANY }, (_, index) => [
        `many_${index}`,
        { login: true, password, memberOf: { sales: "member" } } as const,
      ]),
    );
    const from = performance.now();
    await converge(many);
    const madeMs = performance.now() - from;
    const looks = 20;
    const lookFrom = performance.now();
    for (let look = 0; look < looks; look += 1) await primary.catalog.readFingerprint();
    const lookMs = (performance.now() - lookFrom) / looks;
    const readFrom = performance.now();
    await planned(many);
    console.info(
      `PostgreSQL ${major}: ${MANY} roles made in ${Math.round(madeMs)} ms, a look takes ${lookMs.toFixed(1)} ms, reading all ${Math.round(performance.now() - readFrom)} ms`,
    );
    expect(existsSync(primary.server.paths.postgresLogFile)).toBe(true);
  });
});
