/** Real PHP and ActiveRecord lose commits through transaction pooling. guacamole says so, and session pooling ends it. */
import { expect } from "bun:test";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { INSTALLED, whyNoApplications } from "../../support/applications/install.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import {
  APP,
  bringUpPooled,
  conninfoOf,
  makePooledCluster,
  modeSeen,
  through,
} from "../../support/pooler/pooled-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

function whyNoPhp(): string | null {
  if (Bun.which("php") === null) return "PHP is not installed";
  const { stdout } = Bun.spawnSync(["php", "-r", "echo extension_loaded('pdo_pgsql') ? 'yes' : '';"]);
  return stdout.toString() === "yes" ? null : "PHP lacks pdo_pgsql";
}

/** Prints how many of five commits were reported. */
const COMMITS = `$db = new PDO('pgsql:' . $argv[1]); $done = 0;
  for ($i = 0; $i < 5; $i++) { $db->beginTransaction(); $db->prepare('INSERT INTO t VALUES (?)')->execute([$i]); $done += $db->commit(); }
  echo $done;`;
/** Fails as a driver does, with any release of PHP, in a transaction that has an id. */
const FAILS = `$db = new PDO('pgsql:' . $argv[1], options: [PDO::ATTR_ERRMODE => PDO::ERRMODE_SILENT]); $db->beginTransaction();
  $db->exec('SELECT txid_current()'); $db->exec('DEALLOCATE pdo_stmt_00000001'); $db->commit();`;
/**
 * Stays in the failed transaction until its input ends. A new role makes the pooler renew its idle server
 * connections, and a failure on a closed connection gets a warning of its own, which names no role.
 */
const FAILS_AND_WAITS = FAILS.replace("$db->commit();", "fgets(STDIN);");
/** Holds a statement until a line comes, and frees it in a transaction. */
const HOLDS = `$db = new PDO('pgsql:' . $argv[1]); $held = $db->prepare('SELECT 1'); $held->execute(); echo 'ready'; fgets(STDIN);
  try { $db->beginTransaction(); $db->exec('INSERT INTO t VALUES (0)'); $held = null; $db->commit(); echo 'committed'; }
  catch (PDOException $e) { echo 'error'; }`;

/** `reset_column_information` frees the connection's statements. The program then stays connected until its input ends, as an application does. */
const RAILS_COMMITS = `$LOAD_PATH.reject! { |path| path.start_with?("/usr/lib/", "/usr/local/lib/") }
  require "active_record"
  ActiveRecord::Base.establish_connection(ARGV[0])
  class Order < ActiveRecord::Base; end
  Order.transaction { Order.find(Order.create!.id); Order.reset_column_information }
  print "committed"; STDOUT.flush; STDIN.read`;

const m2 = (life: ClusterLife) => life.cluster.member("m2");
const php = (life: ClusterLife, code: string, user: string = APP.user) =>
  Bun.spawn(["php", "-r", code, conninfoOf(m2(life), { user })], { stdin: "pipe", stdout: "pipe" });

/** The commits that were reported, and the rows that are there. */
async function commit(life: ClusterLife): Promise<string> {
  const primary = await life.primary();
  await life.sql(primary, "TRUNCATE t", APP.database);
  const reported = await php(life, COMMITS).stdout.text();
  return `${reported} ${await life.sql(primary, "SELECT count(*) FROM t", APP.database)}`;
}

/** @returns how many rows the reported commit has left. */
async function commitWithRails(
  life: ClusterLife,
  options: string,
  meanwhile = async () => {},
): Promise<string> {
  const [primary, { host, poolerPort }] = [await life.primary(), life.cluster.member("m2")];
  await life.sql(primary, "TRUNCATE orders", APP.database);
  const url = `postgresql://${APP.user}:${APP.password}@${host.address}:${poolerPort}/${APP.database}?${options}`;
  const rails = Bun.spawn([join(INSTALLED, "ruby"), "-e", RAILS_COMMITS, url], {
    env: bareEnvironment(),
    stdin: "pipe",
  });
  expect(new TextDecoder().decode((await rails.stdout.getReader().read()).value)).toBe("committed");
  await meanwhile();
  await rails.stdin.end();
  await rails.exited;
  return life.sql(primary, "SELECT count(*) FROM orders", APP.database);
}

async function warnings(life: ClusterLife): Promise<string> {
  const { warnings = [] } = (await life.seenByAny()) ?? {};
  return warnings.flatMap(({ code, text }) => (code === "commits-lost" ? text : [])).join("\n");
}

const untilWarned = (life: ClusterLife, words: string) =>
  life.until(`the warning says: ${words}`, async () => (await warnings(life)).includes(words));

/** A new role's pooled client fails, and is warned of. The log up to there has then been read. */
async function failAs(life: ClusterLife, user: string): Promise<void> {
  await life.sql(await life.primary(), `CREATE ROLE ${user} LOGIN PASSWORD '${APP.password}'`);
  await life.until(`${user} is warned of`, async () => {
    await php(life, FAILS, user).exited;
    return (await warnings(life)).includes(`${wording("describe-deallocate-pooled-client-of-role", user)} `);
  });
}

async function configure(life: ClusterLife, name: string, value: string): Promise<void> {
  await life.command("config", "set", `${name}=${value}`, "--yes");
  await life.until(
    `${name} is set`,
    async () => (await life.sql(await life.primary(), `SHOW ${name}`)) === value,
  );
}

describeLife(
  "a failed DEALLOCATE of a pooled client",
  () => {
    const cluster = makePooledCluster();
    for (const { configPath } of cluster.members) appendFileSync(configPath, 'first-mode = "transaction"\n');
    return cluster;
  },
  (part) => {
    part("the hosts' files choose transaction pooling with first-mode, which is no warning", async (life) => {
      await bringUpPooled(life, "chosen", null);
      expect(await modeSeen(m2(life))).toBe("transaction");
      expect((await life.now()).warnings.map(({ code }) => code)).not.toContain("pooler-mode-unchosen");
    });

    part("a direct client, a reader, a typing error and an imitated line blame nobody", async (life) => {
      const primary = await life.primary();
      await through(life, m2(life), "CREATE TABLE t (a int)");
      const { stdout: pid } = await through(life, m2(life), "SELECT pg_backend_pid()");
      const head = `2026-03-01 10:00:00.123 UTC [${pid}] `;
      const name = "pdo_stmt_00000001";
      const lines = `${head}ERROR:  prepared statement "${name}" does not exist\n${head}STATEMENT:  DEALLOCATE ${name}`;
      await life.sql(primary, `SELECT $$${lines}\n${lines}\n$$::int`);
      await life.sql(primary, "DEALLOCATE mine");
      await through(life, m2(life), "deallocate oops");
      await through(life, m2(life), `DEALLOCATE ${name}`, { database: `${APP.database}_ro` });
      await life.sql(primary, `CREATE ROLE first LOGIN PASSWORD '${APP.password}'`);
      const failed = php(life, FAILS_AND_WAITS, "first");
      // This warning shows that the log has been read beyond the statements above.
      await untilWarned(life, `${wording("describe-deallocate-pooled-client-of-role", "first")} `);
      await failed.stdin.end();
      await failed.exited;
      expect((await warnings(life)).split("\n")).toHaveLength(1);
    });

    part("PHP's role is named; once it is moved, a client that was connected gets an error", async (life) => {
      const holder = php(life, HOLDS);
      const said = holder.stdout.getReader();
      await said.read();
      await commit(life);
      await life.until("the role is warned of", async () => {
        // A renewal may close the connection before it is looked up. And with libpq 17, later releases of PHP free their statements without SQL.
        await php(life, FAILS).exited;
        return (await warnings(life)).includes(
          `${wording("describe-deallocate-pooled-client-of-role", "app")} `,
        );
      });
      await life.command("pooler", "set", "--role", APP.user, "--mode", "session");
      await untilWarned(life, wording("which-ends-such-failures"));
      holder.stdin.write("\n");
      await holder.stdin.end();
      expect(new TextDecoder().decode((await said.read()).value)).toBe("error");
      expect(await commit(life)).toBe("5 5");
      expect(await life.command("events")).toContain(
        wording("deallocate-of-has-failed", wording("pooled-role", "app")),
      );
    });

    part("the warning outlasts a switchover, until it is confirmed", async (life) => {
      await life.command("switchover", "--yes");
      await untilWarned(life, `${wording("describe-deallocate-pooled-client-of-role", "app")} `);
      await life.command("confirm", "lost-commits");
      await life.until("it has ended", async () => (await warnings(life)) === "");
    });

    part("Rails keeps its commit with its workaround", async (life) => {
      await life.command("pooler", "set", "--role", APP.user, "--mode", "default");
      await life.command("config", "set", "log_line_prefix=%m [%p] %q%u@%d ", "--yes");
      await through(life, m2(life), "CREATE TABLE orders (id bigserial PRIMARY KEY)");
      expect(await commitWithRails(life, "prepared_statements=false")).toBe("1");
    });

    part(
      "without it, the lost commit is found under Debian's log prefix, and session pooling keeps the next",
      async (life) => {
        const untilNamed = () =>
          life.until("the role is warned of", async () =>
            /DEALLOCATE a\d+ of .* app has failed/.test(await warnings(life)),
          );
        expect(await commitWithRails(life, "prepared_statements=true", untilNamed)).toBe("0");
        await life.command("pooler", "set", "--role", APP.user, "--mode", "session");
        expect(await commitWithRails(life, "prepared_statements=true")).toBe("1");
      },
    );

    part(
      "it is seen under other prefixes, in CSV and in JSON, and a log without errors is told of",
      async (life) => {
        await configure(life, "log_line_prefix", "%t %a [%p]: %q%u@%d");
        await failAs(life, "prefixed");
        await configure(life, "log_line_prefix", "%m [%p] %x %q%u@%d");
        await failAs(life, "numbered");
        await life.command("config", "set", "logging_collector=on", "--yes");
        await life.command("restart", "--pending-only", "--yes");
        for (const format of ["csvlog", "jsonlog"]) {
          await configure(life, "log_destination", format);
          await failAs(life, format);
        }
        await configure(life, "log_min_messages", "fatal");
        await life.until("it is said", async () =>
          JSON.stringify((await life.seenByAny())?.advice).includes("log_min_messages"),
        );
      },
    );
  },
  whyNoPgBouncer() ?? whyNoPhp() ?? whyNoApplications(),
);
