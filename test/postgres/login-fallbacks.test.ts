/** Whatever people do to roles, databases, settings and triggers, a member gets into its own PostgreSQL, and says what is wrong. */
import { beforeAll, expect, test } from "bun:test";
import { openAsSuperuser, openSession } from "../../src/postgres/local-session.ts";
import { Probe } from "../../src/postgres/probe.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { describePrimary } from "../support/postgres/one-primary.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";

/** What is done, how it is undone, and what the member says of it; null: nothing, for it gets in as ever. */
interface Change {
  readonly what: string;
  readonly since?: number;
  readonly until?: number;
  readonly done: readonly string[];
  readonly undone: readonly string[];
  readonly why: RegExp | null;
}

const SESSION_SETTINGS = {
  default_transaction_isolation: "serializable",
  default_transaction_read_only: "on",
  statement_timeout: "1ms",
  lock_timeout: "1ms",
  role: "nobody",
  search_path: "public",
  session_preload_libraries: "no_such_library",
  log_statement: "all",
};

const CHANGES: readonly Change[] = [
  ...Object.entries(SESSION_SETTINGS).map(([name, value]) => ({
    what: `${name} = ${value} for its role`,
    done: [`ALTER ROLE postgres SET ${name} = '${value}'`],
    undone: [`ALTER ROLE postgres RESET ${name}`],
    why: null,
  })),
  {
    what: "transaction_timeout",
    since: 17,
    done: ["ALTER DATABASE postgres SET transaction_timeout = '1ms'"],
    undone: ["ALTER DATABASE postgres RESET transaction_timeout"],
    why: null,
  },
  {
    what: "a login trigger that fails, always",
    since: 17,
    done: [
      "CREATE FUNCTION no() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'nobody comes in'; END $$",
      "CREATE EVENT TRIGGER no ON login EXECUTE FUNCTION no(); ALTER EVENT TRIGGER no ENABLE ALWAYS",
    ],
    undone: ["DROP FUNCTION no() CASCADE"],
    why: null,
  },
  {
    what: "no connections to its database",
    done: ["ALTER DATABASE postgres ALLOW_CONNECTIONS false"],
    undone: ["ALTER DATABASE postgres ALLOW_CONNECTIONS true"],
    why: null,
  },
  {
    what: "its database dropped",
    done: ["DROP DATABASE postgres WITH (FORCE)"],
    undone: ["CREATE DATABASE postgres"],
    why: null,
  },
  {
    what: "no connection for its role or its database",
    done: [
      "ALTER ROLE postgres CONNECTION LIMIT 0",
      "ALTER DATABASE postgres CONNECTION LIMIT 0",
      "REVOKE CONNECT ON DATABASE postgres FROM PUBLIC",
    ],
    undone: [
      "ALTER ROLE postgres CONNECTION LIMIT -1",
      "ALTER DATABASE postgres CONNECTION LIMIT -1",
      "GRANT CONNECT ON DATABASE postgres TO PUBLIC",
    ],
    why: null,
  },
  {
    what: "its role without LOGIN",
    done: ["ALTER ROLE postgres NOLOGIN"],
    undone: ["ALTER ROLE postgres LOGIN"],
    why: /not permitted to log in/,
  },
  {
    what: "its role renamed",
    done: ["ALTER ROLE postgres RENAME TO admin"],
    undone: ["ALTER ROLE admin RENAME TO postgres"],
    why: /does not exist/,
  },
  {
    what: "its role without SUPERUSER",
    until: 15,
    done: ["ALTER ROLE postgres NOSUPERUSER"],
    undone: ["ALTER ROLE postgres SUPERUSER"],
    why: /not? (a )?superuser/,
  },
];

describePrimary((primary) => {
  const { major } = primary.installation;

  /** As somebody else, who is one of several superusers, and not in the database that is spoken of. */
  function asRescuer(statements: readonly string[], database: string): void {
    // Each by itself: some are no part of a transaction.
    const run = (text: string) => primary.logIn("rescuer", "pass", text, database);
    for (const statement of statements) expect(run(`${statement}`)).toBe("");
  }

  beforeAll(async () => {
    await primary.server.probe.provision(WAIT_MS_MAX);
    primary.server.sql("CREATE ROLE nobody");
    primary.server.sql("CREATE ROLE rescuer SUPERUSER LOGIN PASSWORD 'pass'");
    primary.server.sql("CREATE DATABASE rescue");
  });

  test.each([false, true])(
    "a member leaves the database postgres to a DROP DATABASE (at rest: %p)",
    async (isAtRest) => {
      const { socketDirectory, port, probe } = primary.server;
      const look = () => probe.readStatus(WAIT_MS_MAX, undefined, isAtRest);
      await probe.check({ isPrimary: true, withParameters: true }, WAIT_MS_MAX);
      await probe.provision(WAIT_MS_MAX);
      for (let turn = 0; turn < 3; turn++) await look();
      const idle = openAsSuperuser(
        { socketDirectory, port },
        { database: "postgres", major },
        { idleTimeout: 0 },
      );
      const sql = openSession(
        { socketDirectory, port, user: "postgres", database: "rescue" },
        { idleTimeout: 5 },
      );
      try {
        await idle.unsafe("SELECT");
        let isOver = false;
        const drop = sql.unsafe("DROP DATABASE postgres").finally(() => (isOver = true));
        while (!isOver) expect(await look()).toMatchObject({ kind: "primary" });
        await drop;
        expect(await look()).toMatchObject({ kind: "primary" });
        await sql.unsafe("CREATE DATABASE postgres");
        await probe.provision(WAIT_MS_MAX);
      } finally {
        await Promise.all([sql.end(), idle.end()]);
      }
    },
  );

  for (const { what, since = 0, until = 99, done, undone, why } of CHANGES) {
    if (major < since || major > until) continue;
    test(`a member gets in with ${what}`, async () => {
      const isTrigger = done.some((statement) => statement.includes("EVENT TRIGGER"));
      const place = isTrigger ? "postgres" : "rescue";
      const standing = primary.server.probe;
      await standing.readStatus(WAIT_MS_MAX);
      asRescuer(done, place);
      const { socketDirectory, port } = primary.server;
      // As a member does that was started just now, and one that was in before.
      const fresh = new Probe({ socketDirectory, port, clock: realClock });
      try {
        const seen = await fresh.readStatus(WAIT_MS_MAX);
        // Functions are granted in each database.
        if (seen.kind === "primary" && !seen.isProvisioned && why === null)
          await fresh.provision(WAIT_MS_MAX);
        expect(await fresh.readStatus(WAIT_MS_MAX)).toMatchObject({ kind: "primary", isProvisioned: true });
        const question = { isPrimary: true, withParameters: true };
        const checked = await fresh.check(question, WAIT_MS_MAX);
        expect(checked).toMatchObject({ connection: "works", write: "works" });
        expect(checked.entry?.why ?? null).toEqual(why === null ? null : expect.stringMatching(why));
        await fresh.checkpoint(WAIT_MS_MAX);
        expect(await standing.readStatus(WAIT_MS_MAX)).toMatchObject({ kind: "primary" });
        if (why === null)
          expect((await fresh.settings(null, WAIT_MS_MAX)).settings.length).toBeGreaterThan(0);
      } finally {
        await fresh.close();
        if (isTrigger) primary.sqlIn("postgres options='-c event_triggers=off'", undone.join(";"));
        else asRescuer(undone, place);
      }
    });
  }
});
