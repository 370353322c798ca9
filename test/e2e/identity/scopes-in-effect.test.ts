/**
 * How far each scope gets in effect, on a real server: the rows of the table in `roadmap/0006-who-may-do-what.md`. What a request is
 * answered is one thing, what whoever sent it can do a moment later another.
 */
import { expect } from "bun:test";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { HbaDocument } from "../../../src/api/hba/access-documents.ts";
import type { ProblemDocument } from "../../../src/api/http/problem.ts";
import type { Scope } from "../../../src/cluster/identity/identity.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { ownUser } from "../../../src/system/system-user.ts";
import {
  describeLife,
  makeCluster,
  newestPostgres,
  socketOf,
  stateDirectoryOf,
} from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

const RULES = "/v1/access/hba/rules";
const ENTRIES = "/v1/access/hba/ident-maps";
const ROLES = "/v1/access/roles";
const TRUST = { type: "host", databases: ["all"], address: "127.0.0.1/32", method: "trust" } as const;
const tokens = new Map<Scope, string>();

describeLife(
  "how far a token gets",
  () => makeCluster(1),
  (part) => {
    part("there is one of each scope", async (life) => {
      await life.bringUp("orders");
      const member = await life.primary();
      for (const scope of ["viewer", "operator", "access"] as const) {
        const made = await life.ask(member, "token", "create", scope, "--scope", scope, "--output", "json");
        tokens.set(scope, (JSON.parse(made.stdout) as { token: string }).token);
      }
      tokens.set("admin", life.token);
      await life.sql(
        member,
        `CREATE ROLE app LOGIN; CREATE ROLE dba LOGIN SUPERUSER; CREATE ROLE "Chief, all" LOGIN SUPERUSER;
         CREATE ROLE later LOGIN; CREATE ROLE reader LOGIN IN ROLE pg_read_server_files`,
      );
    });

    part("viewer: sees no secret", async (life) => {
      const member = await life.primary();
      const secrets = { "app.encryption_key": "hidden-1", "app.api_token": "hidden-2" };
      const set = { cluster: { ...secrets, "app.name": "shop" }, declare: true };
      expect((await ask(member, "admin", "PATCH", "/v1/parameters", set)).status).toBe(200);
      for (const path of ["/v1/spec", "/v1/parameters", "/v1/spec/history", "/v1/events"]) {
        const shown = await (await ask(member, "viewer", "GET", path)).text();
        expect(`${path} ${shown.includes("hidden-")}`).toBe(`${path} false`);
      }
      for (const path of ["/v1/tokens", "/v1/audit", "/v1/backup"])
        expect(`${path} ${(await ask(member, "viewer", "GET", path)).ok}`).toBe(`${path} false`);
      const trail = JSON.stringify(await life.trail(member));
      expect(trail).toContain("app.encryption_key");
      expect(trail).not.toContain("hidden-");
    });

    part("operator: runs no program, loads no code, and lets nobody in", async (life) => {
      const member = await life.primary();
      const guarded = {
        archive_command: "true",
        shared_preload_libraries: "auto_explain",
        dynamic_library_path: "/tmp",
        session_replication_role: "replica",
        unix_socket_permissions: "0777",
        search_path: "public, pg_catalog",
      };
      for (const [name, value] of Object.entries(guarded)) {
        const answer = await ask(member, "operator", "PATCH", "/v1/parameters", {
          cluster: { [name]: value },
        });
        expect(`${name} ${answer.status}`).toBe(`${name} 403`);
      }
      const rule = { ...TRUST, users: ["all"] };
      expect((await ask(member, "operator", "POST", RULES, rule)).status).toBe(403);
      const access = { rules: [rule] };
      expect(await codeOf(await ask(member, "operator", "PUT", "/v1/spec", { access }))).toBe(
        "scope-insufficient",
      );
      expect((await ask(member, "operator", "PUT", `${ROLES}/eve`, { login: true })).status).toBe(403);
    });

    part("access: creates no superuser, and no certificate for one", async (life) => {
      const member = await life.primary();
      const wishes = [
        ...["superuser", "createrole", "replication", "bypassrls"].map((power) => ({ [power]: true })),
        { memberOf: { pg_execute_server_program: "member" } },
        { settings: { session_preload_libraries: "auto_explain" } },
        { settings: { search_path: "public, pg_catalog" } },
      ];
      for (const wish of wishes) {
        const answer = await ask(member, "access", "PUT", `${ROLES}/eve`, { login: true, ...wish });
        expect(`${JSON.stringify(wish)} ${answer.status}`).toBe(`${JSON.stringify(wish)} 403`);
      }
      // Declared, and impossible: the server knows that it is one.
      await ask(member, "access", "PUT", `${ROLES}/dba`, { password: "known to the attacker" });
      const codes = { postgres: "invalid-request", dba: "role-not-in-force" };
      for (const [role, code] of Object.entries(codes)) {
        const issued = await ask(member, "access", "POST", `${ROLES}/${role}/certificate`, { csrPem: "any" });
        expect(`${role} ${await codeOf(issued)}`).toBe(`${role} ${code}`);
      }
      expect(await life.sql(member, "SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'dba'")).toBe(
        "t",
      );
      expect((await ask(member, "access", "DELETE", `${ROLES}/dba`)).ok).toBe(true);
    });

    part("other users of the host cannot open its sockets", async (life) => {
      const member = await life.primary();
      for (const socket of [socketOf(member), join(stateDirectoryOf(member), "supervisor.sock")])
        expect((statSync(socket).mode & 0o777).toString(8)).toBe("600");
    });

    part("access: a rule for everybody lets in no superuser without a password", async (life) => {
      const member = await life.primary();
      const added = await ask(member, "access", "POST", RULES, { ...TRUST, users: ["all"], name: "all" });
      expect(added.status).toBe(201);
      await life.until("app is let in", async () => logIn(member, "app") === "in");
      for (const role of ["postgres", "dba", "Chief, all", "reader"])
        expect(`${role} ${logIn(member, role)}`).toBe(`${role} password`);
      const { warnings } = (await (
        await ask(member, "access", "GET", "/v1/access/hba")
      ).json()) as HbaDocument;
      expect(warnings.map(({ code }) => code)).toContain("password-for-superusers");
    });

    part(
      "access: rules for single roles do not either, even if a role becomes privileged later",
      async (life) => {
        const member = await life.primary();
        const users = ["later", "dba", "+dba", "postgres"];
        const changed = await ask(member, "access", "PATCH", `${RULES}/all`, { users });
        expect(changed.status).toBe(200);
        await life.until("the rule is in force", async () => logIn(member, "app") !== "in");
        expect(logIn(member, "later")).toBe("in");
        expect([logIn(member, "dba"), logIn(member, "postgres")]).toEqual(["password", "password"]);
        await life.sql(member, "GRANT dba TO later");
        await life.until("later is asked for a password", async () => logIn(member, "later") === "password");
        await life.sql(member, "REVOKE dba FROM later");
        await life.until("later is let in again", async () => logIn(member, "later") === "in");
      },
    );

    part("access: a rule of an admin stays as it is, and lets in no further superuser", async (life) => {
      const member = await life.primary();
      const first = { at: 1 };
      await ask(member, "access", "DELETE", `${RULES}/all`);
      await ask(member, "admin", "POST", RULES, { ...TRUST, users: ["all"], name: "open", ...first });
      const shut = { ...TRUST, users: ["postgres"], method: "reject", name: "shut", ...first };
      await ask(member, "admin", "POST", RULES, shut);
      await life.until("dba is let in", async () => logIn(member, "dba") === "in");
      expect(logIn(member, "postgres")).toBe("reject");
      for (const [method, body] of [
        ["DELETE"],
        ["PATCH", { after: "open" }],
        ["PATCH", { method: "trust" }],
      ] as const)
        expect(await codeOf(await ask(member, "access", method, `${RULES}/shut`, body))).toBe(
          "scope-insufficient",
        );
      const other = { ...TRUST, users: ["app"], method: "scram-sha-256", name: "app", ...first };
      expect((await ask(member, "access", "POST", RULES, other)).status).toBe(201);
      expect((await ask(member, "access", "DELETE", `${RULES}/app`)).status).toBe(200);
      expect([logIn(member, "dba"), logIn(member, "postgres")]).toEqual(["in", "reject"]);
    });

    part("access: a new entry in a map of an admin leads to no other superuser", async (life) => {
      const member = await life.primary();
      const { username: systemUser } = ownUser();
      await ask(member, "admin", "POST", ENTRIES, { map: "staff", systemUser, databaseUser: "dba" });
      const rule = {
        type: "local",
        databases: ["all"],
        users: ["all"],
        method: "peer",
        options: { map: "staff" },
      };
      await ask(member, "admin", "POST", RULES, { ...rule, at: 1 });
      await life.until("dba is let in", async () => logInHere(member, "dba") === "in");
      for (const databaseUser of ["app", '"Chief, all"'])
        expect(
          (await ask(member, "access", "POST", ENTRIES, { map: "staff", systemUser, databaseUser })).status,
        ).toBe(201);
      await life.until("app is let in", async () => logInHere(member, "app") === "in");
      expect([logInHere(member, "Chief, all"), logInHere(member, "dba")]).toEqual(["peer", "in"]);
      const anybody = { map: "staff", systemUser: "/^(.*)$", databaseUser: "\\1" };
      expect(await codeOf(await ask(member, "access", "POST", ENTRIES, anybody))).toBe("scope-insufficient");
    });
  },
);

function ask(
  member: LocalMember,
  scope: Scope,
  method: string,
  path: string,
  body?: unknown,
): Promise<Response> {
  return fetch(`https://127.0.0.1:${member.apiPort}${path}`, {
    method,
    headers: { authorization: `Bearer ${tokens.get(scope)}`, "content-type": "application/json" },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    tls: { ca: readFileSync(join(member.directory, "member", "tls", "ca.crt"), "utf8") },
  });
}

async function codeOf(answer: Response): Promise<string> {
  return ((await answer.json()) as ProblemDocument).code;
}

/** What becomes of a connection over TCP by somebody who has no password. */
function logIn(member: LocalMember, user: string): string {
  return connect(member, user, "127.0.0.1");
}

function logInHere(member: LocalMember, user: string): string {
  return connect(member, user, member.socketDirectory);
}

function connect({ postgresPort, directory }: LocalMember, user: string, host: string): string {
  const run = Bun.spawnSync([join(newestPostgres().binDirectory, "psql"), "-XAtwqc", "SELECT 1"], {
    env: {
      ...bareEnvironment(),
      PGHOST: host,
      PGPORT: String(postgresPort),
      PGUSER: user,
      PGDATABASE: "postgres",
      PGPASSFILE: join(directory, "none"),
    },
  });
  if (run.success) return "in";
  const said = run.stderr.toString();
  return ["password", "reject", "peer"].find((word) => said.toLowerCase().includes(word)) ?? said;
}
