/** PostgreSQL lets the sessions of a dropped role go on, and forgets whose they are. */

import { expect } from "bun:test";
import { join } from "node:path";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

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

describeLife(
  "the sessions of dropped roles",
  () => makeCluster(2),
  (part) => {
    part("end with 'role disconnect', on every server and for every login", async (life) => {
      await life.bringUp();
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
