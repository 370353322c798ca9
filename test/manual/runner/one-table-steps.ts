/** "Restore one table or database" in docs/guide/backups.md, for either backup tool. */
import { expect } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { page } from "./backup-steps.ts";
import { ExampleTable, makeM1Primary } from "./example-data.ts";
import type { describeManual, ManualHosts } from "./manual-hosts.ts";
import { succeed } from "./page.ts";

const ROWS = 5_000;
const TABLES = ["customers", "items", "invoices"];
/** The command in the page's second step. */
const EXAMPLE = "guacamole restore open --to-lsn 0/05046E10 --database orders";

const write = async (story: ManualHosts, text: string) =>
  story.sql(await story.primary(), `SET ROLE app; ${text}`, "orders");

/** @returns the commands that open a copy, the oldest first. */
async function find(
  host: DebianHost,
): Promise<{ readonly output: string; readonly commands: readonly string[] }> {
  const output = await page.run("find", host);
  return { output, commands: output.match(/guacamole restore open --to-lsn .*/g) ?? [] };
}

/** @returns the host of the copy, and the line that brings the data back. */
async function open(story: ManualHosts, host: DebianHost, command: string | undefined) {
  const output = await page.run("open", host, {
    fill: { [EXAMPLE]: defined(command, "the mistake was found") },
  });
  const [, member = ""] = /guacamole restore close (\w+)/.exec(output) ?? [];
  return { home: story.host(member), pipe: defined(/^ {2}(.* \| .*)$/m.exec(output)?.[1], output) };
}

/** These hosts have no ssh, so its command and its input travel through the shared directory. */
async function load(home: DebianHost, primary: DebianHost, pipe: string): Promise<void> {
  const ssh = 'ssh() { printf %s "$2" >"/backup/$1.sh"; cat >/backup/input; }';
  await succeed(home, `(${ssh}; cd / && ${pipe})`);
  await succeed(primary, `cd / && sh /backup/${primary.address}.sh </backup/input`);
}

async function expectNoCopy(host: DebianHost): Promise<void> {
  expect(await host.succeed("ls", "/var/lib/postgresql")).not.toContain("guacamole-copy");
  expect(await host.succeed("ps", "-eo", "args")).not.toContain("guacamole-copy");
}

/** Declares the parts of the story. @param setUp turns archiving on, and takes a backup. */
export function tellOneTable(
  part: Parameters<Parameters<typeof describeManual>[2]>[0],
  setUp: (story: ManualHosts) => Promise<void>,
): void {
  part("under a load, three mistakes are made, with a failover in between", async (story) => {
    await story.startCluster();
    await new ExampleTable(story, "orders", "unused").create();
    await setUp(story);
    await makeM1Primary(story);
    await story.startLedger();
    for (const name of TABLES) {
      await write(story, `CREATE TABLE ${name} (id serial PRIMARY KEY, value int)`);
      await write(story, `INSERT INTO ${name} (value) SELECT generate_series(1, ${ROWS})`);
    }
    await write(story, "DELETE FROM customers");
    await story.untilWritesGoOn();
    await story.host("m1").cutPower();
    await story.seen(
      "another member takes writes",
      ({ isWritable, reign }) => isWritable && reign?.primary !== "m1",
    );
    await write(story, "TRUNCATE items");
    await story.untilWritesGoOn();
    await write(story, "DROP TABLE invoices");
    for (const name of ["customers", "items"]) await write(story, `INSERT INTO ${name} (value) VALUES (0)`);
    await story.host("m1").boot();
    await story.untilWhole();
    // The newest backup is too late for each of the targets.
    await story.host("m2").succeed("guacamole", "backup", "create");
  });

  part("each is found without its time, and undone in four commands, while writes go on", async (story) => {
    const [m2, before] = [story.host("m2"), await story.now()];
    const { output, commands } = await find(m2);
    page.compare("found", output.slice(output.indexOf("COMMITTED")), [/--to-lsn \S+/g]);
    expect(commands).toHaveLength(TABLES.length);
    for (const command of commands) {
      const { home, pipe } = await open(story, m2, command);
      expect(home.name).not.toBe(before.reign?.primary ?? "");
      await story.untilWritesGoOn();
      await load(home, await story.primary(), pipe);
      expect(await page.inline("guacamole restore status", m2)).toContain(pipe);
      await page.run("close", m2, { fill: { m3: home.name } });
      await expectNoCopy(home);
    }
    // The rows that came after the mistakes have stayed, and the sequences go on after them.
    for (const name of TABLES) await write(story, `INSERT INTO ${name} (value) VALUES (0)`);
    const counts = TABLES.map((name) => `(SELECT count(*) || ':' || sum(value) FROM ${name})`);
    const sum = (ROWS * (ROWS + 1)) / 2;
    expect(await story.sql(await story.primary(), `SELECT ${counts.join()}`, "orders")).toBe(
      `${ROWS + 2}:${sum}|${ROWS + 2}:${sum}|${ROWS + 1}:${sum}`,
    );
    await story.untilWritesGoOn();
    await story.expectNothingLost();
    expect((await story.now()).reign?.epoch).toBe(defined(before.reign, "reign").epoch);
    const audit = await m2.succeed("guacamole", "audit", "--output", "jsonl");
    for (const route of ["POST /v1/restore/searches", "POST /v1/restore/copies", "DELETE /v1/restore/copies"])
      expect(audit).toContain(route);
  });

  part("a dropped database comes back", async (story) => {
    const [m2, primary] = [story.host("m2"), await story.primary()];
    await story.sql(primary, "CREATE DATABASE shop");
    await story.sql(primary, "CREATE TABLE items AS SELECT generate_series(1, 100)", "shop");
    await story.sql(primary, "DROP DATABASE shop");
    const { home, pipe } = await open(story, m2, (await find(m2)).commands.at(-1));
    await load(home, primary, pipe);
    expect(await story.sql(primary, "SELECT count(*) FROM items", "shop")).toBe("100");
    await page.run("close", m2, { fill: { m3: home.name } });
  });

  part("a copy outlasts the promotion of its host, and a power cut leaves only its report", async (story) => {
    const { home } = await open(story, story.host("m2"), (await find(story.host("m2"))).commands[0]);
    const phases = async () => JSON.parse(await home.succeed("guacamole", "restore", "status", "-o", "json"));
    await home.succeed("guacamole", "switchover", home.name);
    expect(await phases()).toMatchObject([{ member: home.name, phase: "open", isTemporary: true }]);
    expect((await story.now()).runningOperations).toHaveLength(1);
    await home.cutPower();
    await home.boot();
    await story.untilWhole();
    await story.seen(
      "the copy's operation has ended",
      ({ runningOperations }) => runningOperations.length === 0,
    );
    expect(await phases()).toMatchObject([{ member: home.name, phase: "failed" }]);
    await expectNoCopy(home);
    await page.run("close", home, { fill: { m3: home.name } });
    expect(await phases()).toEqual([]);
    await story.expectNothingLost();
  });

  part("a member that is removed keeps no copy", async (story) => {
    const primary = await story.primary();
    const { home } = await open(story, primary, (await find(primary)).commands[0]);
    await primary.succeed("guacamole", "member", "remove", home.name, "--yes");
    await story.until(
      "the copy is gone",
      async () => !(await home.succeed("ls", "/var/lib/postgresql")).includes("guacamole-copy"),
    );
    await expectNoCopy(home);
  });
}
