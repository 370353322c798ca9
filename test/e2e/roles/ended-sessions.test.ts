/**
 * Sessions outlive a lock and a drop of their role. The recipe of docs/reference/adoption.md locks applications out of a cluster whose data
 * moves away. Of a dropped role, PostgreSQL even forgets which sessions it has.
 */

import { expect } from "bun:test";
import { join } from "node:path";
import { Page } from "../../manual/runner/page.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const page = new Page("docs/reference/adoption.md");
const PASSWORD = "only-for-this-test-of-roles";

/** Returns the application names of the sleeping sessions on each server. */
function sleepers(life: ClusterLife): Promise<string[]> {
  const names =
    "SELECT string_agg(application_name, ' ' ORDER BY application_name) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  return Promise.all(life.cluster.members.map((member) => life.sql(member, names)));
}

/** Opens a session under `SET ROLE` on every server. It is named after its login. */
async function connectEverywhere(life: ClusterLife, login: string, password = PASSWORD): Promise<void> {
  for (const member of life.cluster.members) {
    const exists = `SELECT pg_has_role(oid, 'owners', 'member') FROM pg_roles WHERE rolname = '${login}'`;
    await life.until(`${login} is replicated`, async () => (await life.sql(member, exists)) === "t");
    const conninfo = `host=127.0.0.1 port=${member.postgresPort} user=${login} dbname=postgres application_name=${login}`;
    Bun.spawn(
      [join(life.binDirectory, "psql"), "-Xwqc", "SET ROLE owners; SELECT pg_sleep(3600)", conninfo],
      {
        env: { ...bareEnvironment(), PGPASSWORD: password },
        stderr: "ignore",
      },
    );
  }
  await life.until(`${login} is connected`, async () =>
    (await sleepers(life)).every((names) => names.split(" ").includes(login)),
  );
}

async function awaitDropped(life: ClusterLife, role: string): Promise<void> {
  const count = `SELECT count(*) FROM pg_roles WHERE rolname = '${role}'`;
  for (const member of life.cluster.members)
    await life.until(
      `the drop of ${role} is replicated`,
      async () => (await life.sql(member, count)) === "0",
    );
}

interface Login {
  readonly user: string;
  readonly password: string;
}

/** @returns what `psql` prints, and its errors. */
async function runAs(life: ClusterLife, { user, password }: Login, text: string): Promise<string> {
  const conninfo = `host=127.0.0.1 port=${(await life.primary()).postgresPort} user=${user} dbname=postgres`;
  const run = Bun.spawn([join(life.binDirectory, "psql"), "-XAtwqc", text, conninfo], {
    env: { ...bareEnvironment(), PGPASSWORD: password },
    stderr: "pipe",
  });
  return (await Promise.all([run.stdout.text(), run.stderr.text()])).join("").trim();
}

const argumentsOf = (command: string, role: string) =>
  page.code(command).replace(" app", ` ${role}`).split(" ").slice(1);

async function declare(life: ClusterLife, role: string): Promise<Login> {
  await life.sql(await life.primary(), `CREATE ROLE ${role} PASSWORD '${PASSWORD}'`);
  await life.command("role", "set", role, "--login");
  return { user: role, password: PASSWORD };
}

async function expectLockOut(life: ClusterLife, role: string, logins: readonly Login[]): Promise<void> {
  const primary = await life.primary();
  const sessions = logins.map((login) => runAs(life, login, "SELECT pg_sleep(3600)"));
  const sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
  await life.until(
    "the forgotten clients are connected",
    async () => (await life.sql(primary, sleeping)) === String(logins.length),
  );

  await life.command(...argumentsOf("guacamole role set app --no-login", role));
  await life.command(...argumentsOf("guacamole role disconnect app", role));
  for (const output of await Promise.all(sessions)) expect(output).toContain("terminating connection");

  // Once guacamole has undone a lock-out by SQL, it has had its chance to undo the recipe's too.
  await life.sql(primary, "ALTER ROLE control NOLOGIN");
  const canLogIn = "SELECT rolcanlogin FROM pg_roles WHERE rolname = 'control'";
  await life.until("guacamole undoes ALTER ROLE", async () => (await life.sql(primary, canLogIn)) === "t");
  for (const login of logins)
    expect(await runAs(life, login, "SELECT 1")).toMatch(
      /not permitted to log in|too many connections for role/,
    );
}

describeLife(
  "the sessions of locked and dropped roles",
  () => makeCluster(2),
  (part) => {
    part("end with the recipe for a lock-out, which holds until the way back is taken", async (life) => {
      await life.bringUp();
      await declare(life, "control");
      const login = await declare(life, "billing");
      await expectLockOut(life, "billing", [login]);
      await life.command(...argumentsOf("guacamole role set app --login --connection-limit", "billing"));
      expect(await runAs(life, login, "SELECT 1")).toBe("1");
    });

    part("do so with both logins of a rotated password", async (life) => {
      const old = await declare(life, "shop");
      const { login, password } = JSON.parse(
        await life.command("role", "rotate", "shop", "--output", "json"),
      );
      const newest = { user: login, password };
      await expectLockOut(life, "shop", [old, newest]);
      const wayBack = argumentsOf("guacamole role set app --login --connection-limit", "shop");
      await life.command(...wayBack);
      expect(await runAs(life, newest, "SELECT 1")).toBe("1");
    });

    part("end with 'role disconnect' after a drop, on every server and for every login", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "CREATE ROLE owners");
      for (const role of ["ann", "app", "joe"]) {
        await life.sql(primary, `CREATE ROLE ${role} LOGIN PASSWORD '${PASSWORD}' IN ROLE owners`);
        await connectEverywhere(life, role);
      }
      await life.command("role", "set", "app", "--login");
      const { login, password } = JSON.parse(await life.command("role", "rotate", "app", "--output", "json"));
      await connectEverywhere(life, login, password);
      await life.sql(primary, "DROP ROLE joe");
      await life.command("role", "drop", "app");
      await awaitDropped(life, "app");
      expect(await sleepers(life)).toEqual(["ann app app_a joe", "ann app app_a joe"]);

      await life.command("role", "disconnect", "app");
      expect(await sleepers(life)).toEqual(["ann joe", "ann joe"]);
    });

    part("stay if the drop of another role has failed", async (life) => {
      await life.sql(await life.primary(), "CREATE ROLE kim; GRANT CREATE ON SCHEMA public TO kim");
      await expect(life.command("role", "drop", "kim")).rejects.toThrow();
      await life.command("role", "disconnect", "kim");
      expect(await sleepers(life)).toEqual(["ann joe", "ann joe"]);
    });

    part("end too if SQL has dropped the role, once its drop is declared", async (life) => {
      await expect(life.command("role", "disconnect", "joe")).rejects.toThrow("guacamole role drop");
      await life.command("role", "drop", "joe");
      await life.command("role", "disconnect", "joe");
      expect(await sleepers(life)).toEqual(["ann", "ann"]);
    });
  },
);
