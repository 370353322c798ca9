/** Declared roles on a real cluster: made on whoever is primary, kept so, over a failover and without any standby. */

import { expect } from "bun:test";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { RoleDocument, RolesDocument } from "../../../src/api/roles/role-documents.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const PASSWORD = "only-for-this-test-of-roles";

function logIn(member: LocalMember, user: string, password = PASSWORD): string {
  const psql = join(newestPostgres().binDirectory, "psql");
  const conninfo = `host=127.0.0.1 port=${member.postgresPort} user=${user} dbname=postgres sslmode=require`;
  const run = Bun.spawnSync([psql, "-XAtwqc", "SELECT current_user", conninfo], {
    env: { ...bareEnvironment(), PGPASSWORD: password },
  });
  return `${run.stdout.toString()}${run.stderr.toString()}`.trim();
}

async function roleSeen(member: LocalMember, name: string): Promise<RoleDocument> {
  return member.api.get<RoleDocument>(`/v1/access/roles/${name}`);
}

async function untilInForce(life: ClusterLife, member: LocalMember, name: string): Promise<void> {
  await life.until(`${name} is in force`, async () => (await roleSeen(member, name)).state === "in-force");
}

function filesUnder(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .map((name) => join(directory, name))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile() === true);
}

function isIn(path: string, text: string): boolean {
  try {
    return readFileSync(path).includes(text);
  } catch (error) {
    // Renamed or taken away since it was listed: members go on living.
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw error;
  }
}

describeLife(
  "the declared roles of three members",
  () => makeCluster(3),
  (part) => {
    part("are created on the primary, whichever member gets the request", async (life) => {
      await life.bringUp("orders");
      const primary = await life.primary();
      const [standby = primary] = await life.standbys();
      await life.sql(
        primary,
        "CREATE ROLE adopted LOGIN CONNECTION LIMIT 3; ALTER ROLE adopted SET work_mem = '8MB'",
      );
      await life.ask(standby, "role", "set", "readers");
      const set = await life.ask(
        standby,
        ...["role", "set", "app", "--login", "--member-of", "readers", "--set", "search_path=app, public"],
      );
      expect(set).toMatchObject({ exitCode: 0 });
      await standby.api.patch<RoleDocument>("/v1/access/roles/app", { password: PASSWORD });
      await untilInForce(life, standby, "app");
      expect(logIn(primary, "app")).toBe("app");
      await life.until("it has replicated", async () => logIn(standby, "app") === "app");
      expect(await life.ask(standby, "role", "set", "adopted", "--createdb")).toMatchObject({ exitCode: 0 });
      expect(
        await life.sql(primary, "SELECT rolconnlimit, rolcreatedb FROM pg_roles WHERE rolname = 'adopted'"),
      ).toBe("3|t");
    });

    part("are restored after somebody has changed them by hand", async (life) => {
      const primary = await life.primary();
      await life.sql(primary, "ALTER ROLE app NOLOGIN; REVOKE readers FROM app");
      await life.until("it logs in again", async () => logIn(primary, "app") === "app");
      await life.until("it is told", async () => {
        const { corrected } = await primary.api.get<RolesDocument>("/v1/access/roles");
        return corrected.some(({ name, what }) => name === "app" && what === "login");
      });
      expect(await life.sql(primary, "SELECT pg_has_role('app', 'readers', 'member')")).toBe("t");
    });

    part("warn of a password that is back, also after a restart, until it is replaced", async (life) => {
      const primary = await life.primary();
      const warned = async () =>
        (await primary.api.get<ClusterDocument>("/v1/cluster")).warnings
          .filter(({ code }) => code === "access-returned")
          .map(({ hint }) => /guacamole role (\w+)/.exec(hint)?.[1]);
      await life.until("the lifted lock is a warning", async () => (await warned()).join() === "set");
      await life.command("confirm", "returned-access");
      await life.cluster.killMemberProcess(primary);
      await life.sql(primary, "ALTER ROLE app PASSWORD 'changed-with-sql'");
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.until("the password is a warning", async () => (await warned()).join() === "password");
      expect(logIn(await life.primary(), "app")).toBe("app");
      expect((await life.ask(primary, "events")).stdout).toContain("role app (password)");
      await primary.api.patch<RoleDocument>("/v1/access/roles/app", { password: "changed-with-guacamole" });
      expect(await warned()).toEqual([]);
      await primary.api.patch<RoleDocument>("/v1/access/roles/app", { password: PASSWORD });
      await untilInForce(life, primary, "app");
    });

    part(
      "get a working login from their first rotation if they are new, but not if SQL has locked them",
      async (life) => {
        const primary = await life.primary();
        await life.sql(primary, "CREATE ROLE shut NOLOGIN");
        for (const name of ["fresh", "shut"]) {
          await primary.api.patch<RoleDocument>(`/v1/access/roles/${name}`, {
            password: "before-the-rotation",
          });
          await untilInForce(life, primary, name);
          await primary.api.post(`/v1/access/roles/${name}/rotation`, { password: PASSWORD });
          await untilInForce(life, primary, name);
        }
        expect(logIn(primary, "fresh_a")).toBe("fresh");
        expect(logIn(primary, "shut_a")).toContain("not permitted to log in");
        for (const name of ["fresh", "shut"]) await life.command("role", "drop", name, "--yes");
      },
    );

    part("own declared databases with declared contents", async (life) => {
      const primary = await life.primary();
      const [standby = primary] = await life.standbys();
      const set = await life.ask(
        standby,
        ...["database", "set", "shop", "--owner", "app", "--schema", "reports:app", "--grant", "public="],
        ...["readers=connect", "--set", "work_mem=6MB", "--without-extensions", "plpgsql"],
      );
      expect(set).toMatchObject({ exitCode: 0 });
      const shop =
        "SELECT datdba::regrole, has_database_privilege('adopted', oid, 'connect') FROM pg_database WHERE datname = 'shop'";
      expect(await life.sql(primary, shop)).toBe("app|f");
      await life.sql(
        primary,
        "ALTER DATABASE shop OWNER TO postgres; GRANT CONNECT ON DATABASE shop TO PUBLIC",
      );
      await life.until("it is put back", async () => (await life.sql(primary, shop)) === "app|f");
      const grant = (...words: readonly string[]) =>
        life.ask(
          standby,
          "database",
          "grant",
          "shop",
          "select",
          "--on",
          "tables",
          "--in",
          "reports",
          ...words,
        );
      expect(await grant("--made-by", "app", "--to", "readers")).toMatchObject({ exitCode: 0 });
      expect(await grant("--to", "readers")).toMatchObject({ exitCode: 0 });
      const nothing = await grant("--named", "nothing", "--to", "readers");
      expect(nothing).toMatchObject({ exitCode: 5 });
      expect(nothing.stderr).toContain(wording("there-is-no-in-schema", "table", "nothing", "reports", ""));
      expect(await life.ask(standby, "database", "drop", "shop")).toMatchObject({ exitCode: 0 });
      expect(await life.sql(primary, shop)).toBe("");

      await life.sql(primary, "create database shop");
      await life.until("the later database is reported", async () =>
        (await life.ask(standby, "database", "show", "shop")).stdout.includes(wording("is-not-dropped")),
      );
      expect(await life.sql(primary, shop)).not.toBe("");
      expect(await life.ask(standby, "database", "drop", "shop")).toMatchObject({ exitCode: 0 });
      expect(await life.sql(primary, shop)).toBe("");
    });

    part("are reported if they are impossible, and created once they are possible", async (life) => {
      const primary = await life.primary();
      await life.sql(
        primary,
        "CREATE ROLE hoarder; CREATE TABLE hoard (); ALTER TABLE hoard OWNER TO hoarder",
      );
      const dropped = await life.ask(primary, "role", "drop", "hoarder");
      expect(dropped.exitCode).toBe(5);
      expect(dropped.stderr).toContain("owner of table");
      expect(await life.sql(primary, "SELECT count(*) FROM pg_roles WHERE rolname = 'hoarder'")).toBe("1");
      await life.sql(primary, "DROP TABLE hoard");
      await untilInForce(life, primary, "hoarder");
      expect(await life.sql(primary, "SELECT count(*) FROM pg_roles WHERE rolname = 'hoarder'")).toBe("0");
    });

    part(
      "outlast a failover, as does a drop by a command, which is done once, unlike a declared absence",
      async (life) => {
        const former = await life.primary();
        const count = "SELECT count(*) FROM pg_roles WHERE rolname = 'nightly'";
        await life.sql(former, "CREATE ROLE nightly LOGIN");
        const mistyped = await life.ask(former, "role", "drop", "nightli");
        expect(mistyped.stderr).toContain(wording("did-you-mean-name", "nightly"));
        expect(await life.ask(former, "role", "drop", "nightly")).toMatchObject({ exitCode: 0 });
        expect(await life.sql(former, count)).toBe("0");
        await life.cluster.killEverything(former);
        const primary = await life.successorOf(former);
        expect(logIn(primary, "app")).toBe("app");
        expect(await life.ask(primary, "role", "set", "later", "--login")).toMatchObject({ exitCode: 0 });
        await life.cluster.start(former);
        await life.untilWhole();
        await untilInForce(life, primary, "nightly");
        await life.sql(primary, "CREATE ROLE nightly LOGIN");
        await life.until("the drop has ended", async () => {
          const { roles } = await primary.api.get<RolesDocument>("/v1/access/roles");
          return roles.every(({ name }) => name !== "nightly");
        });
        expect(await life.sql(primary, count)).toBe("1");

        await primary.api.patch<RoleDocument>("/v1/access/roles/nightly", { state: "absent" });
        await untilInForce(life, primary, "nightly");
        await life.sql(primary, "CREATE ROLE nightly LOGIN");
        await life.until("both drops are events", async () => {
          const { stdout } = await life.ask(primary, "events");
          return stdout.split(wording("absent-roles-were-dropped", "nightly")).length === 3;
        });
        expect(await life.sql(primary, count)).toBe("0");
      },
    );

    part("wait for no standby, and are created again if they were lost with the primary", async (life) => {
      const former = await life.primary();
      const [first, second] = await life.standbys();
      if (first === undefined || second === undefined) throw new Error("there are three members");
      await life.cluster.killEverything(second);
      // The group goes on agreeing, and nobody acknowledges a commit.
      const receiver = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
      const pid = Number(await life.sql(first, receiver));
      process.kill(pid, "SIGSTOP");
      const waiting = life.sql(former, "CREATE TABLE waits ()");
      await life.until(
        "commits wait",
        async () =>
          (await life.sql(former, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")) !==
          "0",
      );
      expect(await life.ask(former, "role", "set", "lonely", "--login")).toMatchObject({ exitCode: 0 });
      expect(await life.sql(former, "SELECT count(*) FROM pg_roles WHERE rolname = 'lonely'")).toBe("1");
      await life.cluster.killEverything(former);
      process.kill(pid, "SIGKILL");
      await waiting;
      await life.cluster.start(second);
      const successor = await life.successorOf(former);
      await life.until(
        "it is made again, or was not lost",
        async () =>
          (await life.sql(successor, "SELECT count(*) FROM pg_roles WHERE rolname = 'lonely'")) === "1",
      );
      await untilInForce(life, successor, "lonely");
      await life.cluster.start(former);
      await life.untilWhole();
    });

    part("keep an old and a new password valid for a while, also after a failover", async (life) => {
      const former = await life.primary();
      await life.ask(former, "role", "set", "shop", "--login");
      await former.api.patch<RoleDocument>("/v1/access/roles/shop", { password: PASSWORD });
      await untilInForce(life, former, "shop");
      const rotated = await life.ask(former, "role", "rotate", "shop", "--overlap", "1h", "--output", "json");
      expect(rotated.exitCode).toBe(0);
      const { login, password } = JSON.parse(rotated.stdout) as { login: string; password: string };
      expect([logIn(former, "shop"), logIn(former, login, password)]).toEqual(["shop", "shop"]);
      await life.cluster.killEverything(former);
      const successor = await life.successorOf(former);
      await untilInForce(life, successor, "shop");
      expect([logIn(successor, "shop"), logIn(successor, login, password)]).toEqual(["shop", "shop"]);
      expect((await life.ask(successor, "status")).stdout).toContain(
        wording("until-login-new-one-is", "shop"),
      );
      expect(await life.ask(successor, "role", "overlap", "shop", "--end")).toMatchObject({ exitCode: 0 });
      expect(logIn(successor, "shop")).toContain("password authentication failed");
      expect(logIn(successor, login, password)).toBe("shop");
      await life.cluster.start(former);
      await life.untilWhole();
    });

    part("lose the old password without any leader; it is locked once there is one", async (life) => {
      const primary = await life.primary();
      const newest = (await roleSeen(primary, "shop")).logins?.newest ?? "";
      await primary.api.post("/v1/access/roles/shop/rotation", { password: PASSWORD, replacesNewest: true });
      await untilInForce(life, primary, "shop");
      const rotated = await life.ask(primary, "role", "rotate", "shop", "--overlap", "15s");
      expect(rotated.exitCode).toBe(0);
      expect(logIn(primary, newest)).toBe("shop");
      for (const standby of await life.standbys()) await life.cluster.killEverything(standby);
      const canLogIn = `SELECT rolcanlogin FROM pg_roles WHERE rolname = '${newest}'`;
      await life.until("its password ended", async () => logIn(primary, newest) !== "shop");
      for (const member of life.cluster.members) if (member !== primary) await life.cluster.start(member);
      await life.untilWhole();
      const now = await life.primary();
      await life.until("it is locked", async () => (await life.sql(now, canLogIn)) === "f");
    });

    part("leave no password in any file or log of any member", async (life) => {
      const found = filesUnder(life.cluster.root).filter((path) => isIn(path, PASSWORD));
      expect(found).toEqual([]);
    });
  },
);
