/** A major upgrade of adopted data that `initdb` has created with another superuser, and with large WAL segments. */
import { expect } from "bun:test";
import { asPostgres, socketOptionsOf, startFormerServer } from "../../support/adopt/former-server.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NEWEST, UpgradedLife } from "../../support/major-upgrade/upgraded-life.ts";
import { wordingLike } from "../../support/wording/wording.ts";

const FOUNDER = "Shop Gründer";
const ROLES =
  "SELECT oid, rolname, rolsuper, rolcanlogin, rolpassword FROM pg_authid WHERE rolname !~ '^pg_' ORDER BY 1";

async function said(life: UpgradedLife, exitCode: number, ...options: readonly string[]): Promise<string> {
  const ran = await life.upgrade(...options);
  expect(ran).toMatchObject({ exitCode });
  return ran.stdout + ran.stderr;
}

describeStory(
  "data whose first superuser is not postgres",
  () => new UpgradedLife(15, 2),
  (part) => {
    part("a superuser that cannot log in is named, with the statement that helps", async (life) => {
      const m1 = life.cluster.member("m1");
      const options = ["--auth=trust", "--no-sync", "--wal-segsize=64", "--encoding=UTF8"];
      asPostgres(life, m1, "initdb", "-D", m1.dataDirectory, "-U", FOUNDER, ...options);
      startFormerServer(life, m1);
      const roles = `CREATE ROLE postgres SUPERUSER LOGIN; ALTER ROLE "${FOUNDER}" NOLOGIN PASSWORD 'secret'`;
      asPostgres(life, m1, "psql", ...socketOptionsOf(m1), "-U", FOUNDER, "-d", "postgres", "-c", roles);
      await life.form();
      expect(await life.ask(m1, "adopt", "m1", "--yes")).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      await life.fill(`ALTER TABLE orders OWNER TO "${FOUNDER}"`);
      const advice = /ALTER ROLE .*? LOGIN/.exec(await said(life, 5, "--dry-run"))?.[0] ?? "no advice";
      expect(await life.sql(m1, advice)).not.toContain("ERROR");
    });

    part("a rule that the new major rejects is shown, without its secret", async (life) => {
      // PostgreSQL 15 takes this for a name, and later versions for a regular expression.
      const ldap = "ldap ldapserver=localhost ldapbasedn=dc=test ldapbinddn=cn=test ldapbindpasswd=hidden";
      await life.command("hba", "add", `host all /( 127.0.0.1/32 ${ldap}`, "--name", "odd", "--at", "1");
      const text = await said(life, 5, "--dry-run");
      expect(text).toMatch(/'host all "?\/\("? .*ldapbindpasswd=.*': invalid regular expression/);
      expect(text).not.toContain("hidden");
      await life.command("hba", "remove", "odd", "--yes");
    });

    part("the checks test the schema, and say what they leave out", async (life) => {
      const text = await said(life, 0, "--dry-run");
      expect(text).toMatch(wordingLike("schema-of-of-databases", /2/, /2/));
      expect(text).toMatch(new RegExp(`--check .* ${FOUNDER}`));
    });

    part("the upgrade keeps the data and both superusers", async (life) => {
      const primary = await life.primary();
      await life.startWriting();
      const [contents, roles] = [await life.contentsOf(primary), await life.sql(primary, ROLES)];
      await said(life, 0, "--rehearse");
      await said(life, 0, "--yes");
      await life.expectWhole(NEWEST.major, contents);
      expect(await life.sql(primary, ROLES)).toBe(roles);
      expect(life.clones).toEqual([0, 1]);
    });
  },
);
