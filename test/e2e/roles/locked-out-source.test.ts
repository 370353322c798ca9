/** How docs/reference/adoption.md locks applications out of a cluster whose data moves away by logical replication. */

import { expect } from "bun:test";
import { join } from "node:path";
import { Page } from "../../manual/runner/page.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const page = new Page("docs/reference/adoption.md");
const PASSWORD = "only-for-this-test-of-roles";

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
  "the source of a move by logical replication",
  () => makeCluster(1),
  (part) => {
    part("ends the sessions of a role, and keeps it out until the way back is taken", async (life) => {
      await life.bringUp();
      await declare(life, "control");
      const login = await declare(life, "app");
      await expectLockOut(life, "app", [login]);
      await life.command(...argumentsOf("guacamole role set app --login --connection-limit", "app"));
      expect(await runAs(life, login, "SELECT 1")).toBe("1");
    });

    part("does so with both logins of a rotated password", async (life) => {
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
  },
);
