/** What guacamole relies on in the SQL driver, and what `driver.ts` changes about it. */
import { expect, test } from "bun:test";
import { isConnectionLost, isServerAnswer } from "../../src/postgres/driver.ts";
import { openSession, type SessionOptions } from "../../src/postgres/local-session.ts";
import { describePrimary } from "../support/postgres/one-primary.ts";

const failureOf = (query: Promise<unknown>) =>
  query.then(
    () => null,
    (error: unknown) => error,
  );

describePrimary((primary) => {
  function open(user: string, options: Partial<SessionOptions> = {}) {
    const { socketDirectory, port } = primary.server;
    const target = { socketDirectory, port, user, database: "postgres" };
    return openSession(target, { idleTimeout: 0, ...options });
  }

  test("a session that is ended is a lost connection, and a refused statement is an answer", async () => {
    await using sql = open("postgres");
    const refused = await failureOf(sql.unsafe("SELECT 1 / 0"));
    expect([isServerAnswer(refused), isConnectionLost(refused)]).toEqual([true, false]);
    const ended = await failureOf(sql.unsafe("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"));
    expect([isServerAnswer(ended), isConnectionLost(ended)]).toEqual([false, true]);
  });

  test.each([1, 4])(
    "a pool of %d without a timeout does not wait for a free connection",
    async (connections) => {
      // No limit of a role or a database applies to a superuser, so the test fills the server.
      const sessions: ReturnType<typeof open>[] = [];
      try {
        for (let error: unknown = null; error === null;) {
          const session = open("postgres", { isPatient: true });
          sessions.push(session);
          error = await failureOf(session.unsafe("SELECT"));
        }
        await using sql = open("postgres", { isPatient: true, connections });
        const errors = await Promise.all([1, 2, 3].map(() => failureOf(sql.unsafe("SELECT"))));
        expect(errors).toMatchObject(Array(3).fill({ code: "53300" }));
        expect([errors.every(isServerAnswer), sql.options.connect_timeout]).toEqual([true, 0]);
      } finally {
        await Promise.all(sessions.map((each) => each.end()));
      }
    },
  );

  test("variables that are meant for psql keep no session out", async () => {
    const variables = {
      PGSSLMODE: "require",
      PGCHANNELBINDING: "require",
      PGREQUIREAUTH: "scram-sha-256",
      PGTARGETSESSIONATTRS: "standby",
      PGQUERY_TIMEOUT: "0.001",
    };
    Object.assign(process.env, variables);
    await using sql = open("postgres");
    expect(process.env).toMatchObject(variables);
    for (const name of Object.keys(variables)) delete process.env[name];
    expect(await failureOf(sql.unsafe("SELECT pg_sleep(0.05)"))).toBeNull();
  });

  test("a pool pauses before it repeats a refused login, and a single session does not", async () => {
    const pauseOf = async (connections: number) => {
      await using sql = open("no_such_role", { connections });
      expect(await failureOf(sql.unsafe("SELECT"))).toBeInstanceOf(Error);
      return (sql.options.backoff as (attempt: number) => number)(1);
    };
    expect([await pauseOf(1), await pauseOf(4)]).toEqual([0, 0.1]);
  });
});
