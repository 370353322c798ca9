/** A takeover of servers with replication slots, consumers and rules of their own, and one that leaves a standby behind. */
import { expect } from "bun:test";
import { mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { PlainServers } from "../../support/adopt/plain-servers.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { followAdvice } from "../../support/follow-advice.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { ChangeReader, LoneServer } from "../../support/replication/logical-consumers.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const membersOf = ({ cluster }: ClusterLife) =>
  [cluster.member("m1"), cluster.member("m2"), cluster.member("m3")] as const;

/** As a consumer names all members. */
function placeOf({ cluster: { members } }: ClusterLife): string {
  const hosts = members.map(({ host }) => host.address).join(",");
  const ports = members.map(({ postgresPort }) => postgresPort).join(",");
  return `host=${hosts} port=${ports} user=postgres target_session_attrs=read-write connect_timeout=2`;
}

const OTHERS_SLOTS = `SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots
  WHERE NOT temporary AND NOT starts_with(slot_name, 'guacamole_')`;

async function untilSlots(life: ClusterLife, members: readonly LocalMember[], names: string): Promise<void> {
  await life.until(`the slots are ${names}`, async () => {
    const found = await Promise.all(members.map((member) => life.sql(member, OTHERS_SLOTS)));
    return found.every((each) => each === names);
  });
}

/** The part of the one line of advice about `subject` that `pattern` matches. */
function advice(lines: readonly string[], subject: string, pattern: RegExp): string {
  const [found, ...more] = lines
    .filter((line) => line.includes(subject))
    .map((line) => pattern.exec(line)?.[0]);
  if (found === undefined || more.length > 0) throw new Error(`not one advice for ${subject} in: ${lines}`);
  return found;
}

const DROP = /SELECT pg_drop_replication_slot\('\w+'\)/;

for (const installation of postgresMajors().filter(({ major }) => major === 17)) {
  let other: LoneServer;
  let reader: ChangeReader;
  let backupTool: Bun.Subprocess;
  let plan: ExistingServerDocument;
  let rows = 0;

  const readChanges = (life: ClusterLife) =>
    new ChangeReader(
      life.binDirectory,
      join(life.cluster.root, "changes"),
      "changes",
      `${placeOf(life)} dbname=postgres`,
    );

  /** Writes a row on each side, and waits until every consumer has all. */
  const untilConsumed = async (life: ClusterLife, sql: (text: string) => Promise<string> | string) => {
    rows += 1;
    await sql(`INSERT INTO ledger VALUES (${rows})`);
    other.sql(`INSERT INTO news VALUES (${rows})`);
    await life.until(`each consumer has ${rows} rows`, async () => {
      const counts = [
        other.sql("SELECT count(*) FROM ledger"),
        other.sql("SELECT count(*) FROM ledger", "legacy"),
        new Set(reader.rows).size,
        await sql("SELECT count(*) FROM news"),
      ];
      return counts.every((count) => Number(count) === rows);
    });
  };

  describeLife(
    "a primary with slots and consumers",
    () => makeCluster(3, installation),
    (part) => {
      part("has the fate of each slot and rule in its plan", async (life) => {
        const plain = new PlainServers(life);
        const [m1, m2, m3] = membersOf(life);
        plain.initdb(m1);
        plain.write(m1, "postgresql.conf", "wal_level = logical", "hot_standby_feedback = on");
        plain.write(
          m1,
          "pg_hba.conf",
          "host all all all trust",
          "host replication all all trust",
          "include_dir rules",
        );
        plain.write(m1, "rules/admins.conf", "host all @admins 10.7.0.0/16 scram-sha-256");
        plain.write(m1, "rules/admins", "ann, bob # on call", '"Carl Jr"');
        plain.start(m1);
        plain.copy(m1, m2, "-C", "-S", "standby2");
        plain.write(m2, "postgresql.conf", "sync_replication_slots = on");
        plain.start(m2);
        plain.copy(m2, m3, "-C", "-S", "cascade3");
        plain.write(m3, "postgresql.conf", "sync_replication_slots = off");
        plain.write(m3, "pg_hba.conf", "host all reporter 10.8.0.0/16 md5");
        plain.start(m3);

        other = new LoneServer(life.binDirectory, join(life.cluster.root, "other"));
        const ledger = "CREATE TABLE ledger (row bigint PRIMARY KEY)";
        other.sql("CREATE TABLE news (id int PRIMARY KEY); CREATE PUBLICATION news FOR TABLE news");
        other.sql("CREATE DATABASE legacy");
        plain.sql(
          m1,
          "ALTER SYSTEM SET synchronized_standby_slots = 'standby2'",
          "SELECT pg_reload_conf()",
          `${ledger}; CREATE PUBLICATION ledger FOR TABLE ledger; CREATE TABLE news (id int PRIMARY KEY)`,
          `CREATE SUBSCRIPTION news CONNECTION 'host=127.0.0.1 port=${other.port} user=postgres dbname=postgres' PUBLICATION news`,
          "SELECT pg_create_logical_replication_slot('changes', 'test_decoding')",
          "SELECT pg_create_physical_replication_slot(name, true) FROM unnest('{barman,forgotten,weekly}'::text[]) AS name",
        );
        const source = `CONNECTION '${placeOf(life)} dbname=postgres' PUBLICATION ledger`;
        for (const [name, database, failover] of [
          ["orders", "postgres", true],
          ["legacy", "legacy", false],
        ] as const) {
          other.sql(ledger, database);
          const create = `CREATE SUBSCRIPTION ${name} ${source} WITH (failover = ${failover}, copy_data = false)`;
          expect(other.sql(create, database)).not.toContain("ERROR");
        }
        reader = readChanges(life);
        const walDirectory = join(life.cluster.root, "wal");
        mkdirSync(walDirectory);
        backupTool = Bun.spawn(
          [
            join(life.binDirectory, "pg_receivewal"),
            "-d",
            placeOf(life),
            "-S",
            "barman",
            "-D",
            walDirectory,
            "--synchronous",
          ],
          { env: bareEnvironment(), stderr: "ignore" },
        );
        await untilConsumed(life, (text) => plain.sql(m1, text));
        await life.until(
          "the backup tool streams",
          async () =>
            plain.sql(m1, "SELECT active FROM pg_replication_slots WHERE slot_name = 'barman'") === "t",
        );

        await life.form("orders");
        plan = await plain.plan(2);
        expect(plan.obstacles).toEqual([]);
        const changes = plan.changes.map(
          ({ member, subject, after }) => `${member ?? "all"} ${subject}: ${after}`,
        );
        expect(changes.filter((line) => / slot (?!guacamole_)\w+:/.test(line)).sort()).toEqual([
          `all slot barman: ${wording("declared-on-every-member")}`,
          `m1 slot standby2: ${wording("dropped-once-runs-in-cluster", "m2")}`,
          `m2 slot cascade3: ${wording("dropped-once-runs-in-cluster", "m3")}`,
        ]);
        expect(changes).toContain("all subscription news in postgres: synchronous_commit = on");
        expect(changes).toContainEqual(expect.stringMatching(/^m1 synchronized_standby_slots: /));
        expect(changes).toContain(
          `m3 rule: ${wording("with-members", "host all reporter 10.8.0.0/16 md5", "m3")}`,
        );
      });

      part("goes on feeding them after the takeover, with the rules of all its files", async (life) => {
        const [m1, , m3] = membersOf(life);
        const adopted = await life.ask(m1, "adopt", "m1", "--yes", "--durability", "quorum");
        expect(adopted).toMatchObject({ exitCode: 0 });
        expect(adopted.stderr).toContain(
          `${wording("takeover-end-accepts-writes", "m1")}${wording("and-streams-to", "m2, m3")}`,
        );
        await untilConsumed(life, (text) => life.sql(m1, text));
        const users =
          "SELECT string_agg(user_name::text, ' ') FROM pg_hba_file_rules WHERE address LIKE '10.%'";
        expect(await life.sql(m1, users)).toBe('{ann,bob,"Carl Jr"}');
        expect(await life.sql(m3, users)).toBe('{ann,bob,"Carl Jr"} {reporter}');
        await untilSlots(life, [m1], "barman,changes,forgotten,legacy,orders,weekly");
      });

      part("has every slot on every member, once the plan's advice is followed", async (life) => {
        const [m1] = membersOf(life);
        await life.sql(m1, advice(plan.toDo, wording("nothing-uses-replication-slot", "forgotten"), DROP));
        await followAdvice(
          m1,
          advice(plan.toDo, wording("nothing-uses-replication-slot", "weekly"), /'guacamole .*/),
        );
        await life.command("slot", "remove", "weekly");
        await followAdvice(m1, advice(plan.warnings, wording("no-copies-of-logical-slots"), /'guacamole .*/));
        await reader.stop();
        const sockets = await life.sql(m1, "SHOW unix_socket_directories");
        new PlainServers(life).shell(
          advice(plan.toDo, wording("to-keep-slot-through-failovers", "changes"), /psql .*true\)'/),
          sockets,
          m1.postgresPort,
        );
        reader = readChanges(life);
        const steps = advice(
          plan.toDo,
          wording("to-keep-slot-through-failovers", "legacy"),
          /(?<=ALTER SUBSCRIPTION )….*/,
        ).split(wording("to-keep-slot-through-failovers-stop"));
        for (const step of steps)
          expect(other.sql(`ALTER SUBSCRIPTION ${step.replace("…", "legacy")}`, "legacy")).toBe("");
        // A copy is complete once its consumer has moved on.
        await life.until("each standby has the slots", async () => {
          await untilConsumed(life, (text) => life.sql(m1, text));
          const found = await Promise.all(
            life.cluster.members.map((member) => life.sql(member, OTHERS_SLOTS)),
          );
          return found.every((names) => names === "barman,changes,legacy,orders");
        });
      });

      part("fails over with all rows for each consumer, and no slot for nobody", async (life) => {
        const [m1] = membersOf(life);
        life.cluster.killPostmaster(m1);
        const successor = await life.successorOf(m1);
        await life.untilWhole();
        await untilConsumed(life, (text) => life.sql(successor, text));
        await life.until("each slot of the primary has its user", async () => {
          const idle = "SELECT count(*) FROM pg_replication_slots WHERE NOT active";
          return (await life.sql(successor, idle)) === "0";
        });
        const written = await life.sql(successor, "SELECT pg_current_wal_lsn()");
        await life.until("every slot of every member has moved on", async () => {
          await life.sql(successor, "SELECT pg_log_standby_snapshot()");
          await untilConsumed(life, (text) => life.sql(successor, text));
          const behind = `SELECT count(*) FROM pg_replication_slots WHERE restart_lsn < '${written}'`;
          const counts = await Promise.all(life.cluster.members.map((member) => life.sql(member, behind)));
          return counts.every((count) => count === "0");
        });
        backupTool.kill();
        await backupTool.exited;
        await reader.stop();
        other.stop();
      });
    },
  );
}

describeLife(
  "a primary with a fresh standby and a stopped one",
  () => makeCluster(3),
  (part) => {
    part("is refused for its roles and rules until the plan's advice is followed", async (life) => {
      const plain = new PlainServers(life);
      const [m1, m2, m3] = membersOf(life);
      plain.initdb(m1);
      plain.write(m1, "pg_hba.conf", "host all all all trust", "host replication all all trust");
      plain.start(m1);
      plain.copy(m1, m3, "-C", "-S", "away");
      plain.start(m3);
      await life.form("orders");
      plain.sql(
        m1,
        "CREATE ROLE guacamole_replicator LOGIN PASSWORD 'theirs'",
        "ALTER DATABASE postgres CONNECTION LIMIT 0",
      );
      plain.write(m3, "pg_hba.conf", "host all all all ldap ldapserver=ldap ldapbindpasswd=open sesame");
      const refused = await plain.plan(1);
      expect(refused.obstacles).toHaveLength(3);
      expect(refused.obstacles[2]).toMatch(
        regex`^${wording("on-correct-it-and-reload", "m3")}\S+pg_hba.conf:\d+: `,
      );
      expect(JSON.stringify(refused)).not.toContain("sesame");
      plain.sql(
        m1,
        `${advice(refused.obstacles, wording("role-has-name-that-guacamole"), /ALTER ROLE .* TO/)} theirs`,
      );
      plain.sql(
        m1,
        advice(refused.obstacles, wording("database-postgres-lets-only-superusers"), /ALTER DATABASE .*/),
      );
      plain.stop(m3);

      plain.write(m1, "pg_hba.conf", "host all late 10.6.0.0/16 md5");
      const edited = await plain.plan(1);
      expect(edited.obstacles).toEqual([]);
      plain.sql(m1, advice(edited.warnings, wording("changed-after"), /SELECT .*/));
      await life.until("the rules are those in force", async () =>
        (await plain.plan(1)).warnings.every((warning) => !warning.includes(wording("changed-after"))),
      );
      expect(edited.warnings.join()).toContain(
        wording("standby-on-so-this-plan", "m3", wording("is-stopped")),
      );
      // What m3 needs is gone only after the takeover's checkpoints.
      plain.copy(m1, m2, "-C", "-S", "fresh");
      plain.start(m2);
      const untilStreams = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'";
      await life.until("m2 streams", async () => plain.sql(m2, untilStreams) === "1");
      plain.sql(
        m1,
        advice(edited.toDo, wording("nothing-uses-replication-slot", "away"), DROP),
        "SELECT pg_switch_wal()",
      );
    });

    part("ends its takeover with the reason why that one is left, and clones it as advised", async (life) => {
      const [m1, , m3] = membersOf(life);
      expect((await new PlainServers(life).plan(2)).obstacles).toEqual([]);
      const adopted = await life.ask(m1, "adopt", "m1", "--yes", "--durability", "async");
      expect(adopted).toMatchObject({ exitCode: 5 });
      expect(adopted.stderr).toMatch(
        regex`${wording("but-not-taken-over", wording("takeover-end-and-streams-to", "m2"), "m3", "is", "m3:")}.*${wording("does-not-have-its-newest")}.*${wording("to-have-it-cloned-stop")}`,
      );
      renameSync(m3.dataDirectory, `${m3.dataDirectory}.former`);
      await life.untilWhole();
      expect(membersOf(life).map((member) => life.countEvents(member, "supervisor.clone.started"))).toEqual([
        0, 0, 1,
      ]);
      await untilSlots(life, life.cluster.members, "");
    });
  },
);

for (const installation of postgresMajors().filter(({ major }) => major === 15))
  describeLife(
    "a standby with a copied logical slot, and one whose WAL is another server's",
    () => makeCluster(3, installation),
    (part) => {
      part("loses the copy, and is kept as it is", async (life) => {
        const plain = new PlainServers(life);
        const [m1, m2, m3] = membersOf(life);
        plain.initdb(m1);
        plain.write(m1, "postgresql.conf", "wal_level = logical");
        plain.write(m1, "pg_hba.conf", "host all all all trust", "host replication all all trust");
        plain.start(m1);
        plain.sql(
          m1,
          "CREATE TABLE t (a int)",
          "SELECT pg_create_logical_replication_slot('changes', 'test_decoding')",
        );
        plain.copy(m1, m2);
        // As Patroni does it.
        plain.shell(`cp -a ${m1.dataDirectory}/pg_replslot/changes ${m2.dataDirectory}/pg_replslot`, "", 0);
        plain.start(m2);
        // Opened without a promotion, it writes a timeline of the same number.
        plain.copy(m1, m3);
        rmSync(join(m3.dataDirectory, "standby.signal"));
        plain.start(m3);
        plain.sql(m3, "INSERT INTO t VALUES (3)");
        plain.sql(m1, "INSERT INTO t VALUES (1)");
        plain.stop(m3);
        plain.write(m3, "standby.signal");
        plain.write(m3, "postgresql.auto.conf", "primary_conninfo = ''");
        plain.start(m3);
        await life.form("orders");
        const plan = await plain.plan(2);
        expect(plan.warnings.join()).toMatch(
          regex`${wording("does-not-stream", "m3")}.*${wording("slot-goes-on", "changes")}.* ${wording("postgresql-cannot-copy", "15")}`,
        );
        expect(plan.changes).toContainEqual(
          expect.objectContaining({ member: "m2", subject: "slot changes", after: "dropped" }),
        );

        const adopted = await life.ask(m1, "adopt", "m1", "--yes", "--durability", "async");
        expect(adopted).toMatchObject({ exitCode: 5 });
        expect(adopted.stderr).toMatch(
          regex`${wording("not-taken-over", "m3", "is", "m3:")}.*${wording("does-not-have-its-newest")}`,
        );
        expect(plain.sql(m3, "SELECT a FROM t")).toBe("3");
        expect(await life.sql(m2, OTHERS_SLOTS)).toBe("");
        expect(
          await life.sql(m1, "SELECT data FROM pg_logical_slot_get_changes('changes', NULL, NULL)"),
        ).toContain("a[integer]:1");
        plain.stop(m3);
      });
    },
  );
