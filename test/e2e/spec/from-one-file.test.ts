/** A cluster that has its settings before PostgreSQL first starts. */

import { expect } from "bun:test";
import { chmodSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import type { ParametersDocument } from "../../../src/api/parameters/parameter-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const RULES = [
  { type: "local", databases: ["all"], users: ["all"], method: "peer" },
  { type: "host", databases: ["orders"], users: ["app"], address: "127.0.0.1/32", method: "scram-sha-256" },
];

const PARAMETERS = {
  wal_level: "logical",
  // Lower than initdb's.
  max_connections: 60,
  shared_preload_libraries: "pg_stat_statements",
  "pg_stat_statements.max": 2_000,
};

const TUNED = "SELECT current_setting('shared_buffers') <> '128MB', current_setting('checkpoint_timeout')";

function apply(life: ClusterLife, spec: object, ...more: readonly string[]) {
  const [m1] = life.cluster.members as readonly [LocalMember];
  const file = join(m1.directory, "spec.yaml");
  writeFileSync(file, stringify(spec));
  return life.ask(m1, "apply", "-f", file, ...more);
}

function archiveOf(member: LocalMember): string {
  const directory = join(member.directory, "archive");
  mkdirSync(directory);
  chmodSync(directory, 0o777);
  return directory;
}

describeLife(
  "a spec before initialization",
  () => makeCluster(2),
  (part) => {
    part("is refused whole for what PostgreSQL would refuse", async (life) => {
      await life.form("east");
      const withParameters = (cluster: object) => ({ postgres: { parameters: { cluster } } });
      const wrong: readonly (readonly [object, string])[] = [
        [withParameters({ wrok_mem: "1MB" }), `wrok_mem ${wording("is-not-parameter")}`],
        [withParameters({ shared_preload_libraries: "missing" }), wording("postgresql-on-would-not-start")],
        [
          { access: { rules: [{ ...RULES[1], users: ["/("], method: "ldap" }] } },
          wording("postgresql-rejected"),
        ],
        [{ declared: { roles: { app: { settings: { work_mem: "much" } } } } }, "work_mem"],
      ];
      for (const [spec, cause] of wrong) {
        const { exitCode, stderr } = await apply(life, { pooler: { poolSize: 30 }, ...spec });
        expect({ exitCode, stderr }).toMatchObject({ stderr: expect.stringContaining(cause) });
      }
      expect((await life.seenByAny())?.generation).toBe(1);
    });

    part("is what every server has at its first start", async (life) => {
      const [m1] = life.cluster.members as readonly [LocalMember];
      const directory = archiveOf(m1);
      writeFileSync(join(m1.directory, "password"), "the first password");
      const tried = await apply(life, { backups: { archive: { directory } } }, "--dry-run");
      expect([tried.exitCode, readdirSync(directory)]).toEqual([7, []]);
      const applied = await apply(life, {
        members: { m1: { zone: "a", failoverPriority: 10 }, m2: { zone: "b", custom: { dc: "ams" } } },
        placement: { preferredZone: "a" },
        postgres: { parameters: { cluster: PARAMETERS } },
        backups: { archive: { directory }, retention: { window: "14d" } },
        pooler: { poolSize: 30 },
        access: { rules: RULES },
        declared: {
          roles: { app: { login: true, password: { file: "password" } } },
          databases: { orders: { owner: "app", extensions: { pg_stat_statements: {} } } },
        },
      });
      expect(applied).toMatchObject({ exitCode: 0, stdout: expect.not.stringContaining("restart") });
      // With segments of this size the usual `min_wal_size` is too small.
      const options = ["--locale", "C", "--encoding", "LATIN1", "--wal-segment-mb", "64", "--tune", "oltp"];
      expect((await life.ask(m1, "init", ...options)).exitCode).toBe(0);
      await life.untilWhole();
      const names = [...Object.keys(PARAMETERS), "archive_mode"];
      const settings = `SELECT ${names.map((name) => `current_setting('${name}')`).join(", ")}`;
      for (const member of life.cluster.members) {
        expect(await life.sql(member, settings)).toBe("logical|60|pg_stat_statements|2000|on");
        expect(await life.sql(member, TUNED)).toBe("t|15min");
        expect(
          await life.sql(member, "SELECT count(*) FROM pg_hba_file_rules WHERE 'app' = ANY (user_name)"),
        ).toBe("1");
      }
      expect((await m1.api.get<ParametersDocument>("/v1/parameters")).pendingRestart).toEqual([]);
      await life.until(
        "the database has its extension",
        async () => (await life.sql(m1, "SELECT count(*) > 0 FROM pg_stat_statements", "orders")) === "t",
      );
    });

    part("is exported in full as a file that builds the same cluster again", async (life) => {
      await life.command("config", "set", "--declare", "app.tenant=first");
      const text = await life.command("spec", "export", "--full");
      const again = new ClusterLife(makeCluster(2));
      try {
        await again.form("again");
        const [m1] = again.cluster.members as readonly [LocalMember];
        const file = join(m1.directory, "full.yaml");
        const moved = text.replace(/(?<=directory: ).*/, archiveOf(m1));
        writeFileSync(file, moved);
        mkdirSync(join(m1.directory, "secrets"));
        writeFileSync(join(m1.directory, "secrets/roles.app.password"), "the second password");
        expect(await again.ask(m1, "init", "--file", file)).toMatchObject({ exitCode: 0 });
        expect(await again.command("spec", "export", "--full")).toBe(moved);
        const made = "SELECT current_setting('server_encoding'), current_setting('wal_level')";
        expect(await again.sql(m1, made)).toBe("LATIN1|logical");
        expect(moved).toContain("dc: ams");
        expect((await again.ask(m1, "apply", "-f", file, "--dry-run")).exitCode).toBe(0);
        await again.command("apply", "-f", file);
        expect(await again.sql(m1, TUNED)).toBe("t|15min");
        expect((await m1.api.get<ParametersDocument>("/v1/parameters")).pendingRestart).toEqual([]);
      } finally {
        await again.remove();
      }
    });

    part("is also what a site that follows starts with, and can be applied there again", async (life) => {
      const west = new ClusterLife(makeCluster(1));
      try {
        await west.form("west");
        const [m1] = west.cluster.members as readonly [LocalMember];
        const spec = {
          postgres: { parameters: { cluster: { ...PARAMETERS, max_connections: 130 } } },
          access: { rules: RULES },
          declared: { roles: { other: {} } },
        };
        expect(await apply(west, spec)).toMatchObject({ exitCode: 0 });
        const printed = await life.command("site", "link");
        const [, token = "", address = ""] =
          /LINK_TOKEN=(\S+) guacamole site follow (\S+)/.exec(printed) ?? [];
        expect(await west.ask(m1, "site", "follow", address, "--link-token", token)).toMatchObject({
          exitCode: 0,
        });
        const settings = "SELECT current_setting('max_connections'), current_setting('wal_level')";
        expect(await west.sql(m1, settings)).toBe("130|logical");
        expect((await m1.api.get<ParametersDocument>("/v1/parameters")).pendingRestart).toEqual([]);
        const exported = async () => (await west.ask(m1, "spec", "export", "--full")).stdout;
        await west.until("the roles are copied", async () => (await exported()).includes("orders:"));
        expect(await exported()).toMatch(/encoding: LATIN1.*site: east/s);
        const stdout = expect.stringMatching(
          new RegExp(
            regex`${wording("skipped-and-different", "declared")}.*${wording("nothing-to-change")}`,
            "s",
          ),
        );
        expect(await apply(west, spec, "--dry-run")).toMatchObject({ exitCode: 0, stdout });
        expect(await apply(west, spec)).toMatchObject({ exitCode: 0, stdout });
      } finally {
        await west.remove();
      }
    });
  },
);
