/** One host's postgresql.conf is edited by hand, and that host becomes primary later. */
import { expect } from "bun:test";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ParametersDocument } from "../../../src/api/parameters/parameter-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

const STATE = "SELECT current_setting('max_connections') || ' ' || pg_is_wal_replay_paused()";

function edit(member: LocalMember, ...lines: readonly string[]): void {
  appendFileSync(join(member.dataDirectory, "postgresql.conf"), `${lines.join("\n")}\n`);
}

async function roles(life: ClusterLife): Promise<readonly [LocalMember, LocalMember, LocalMember]> {
  await life.untilWhole();
  const [one, other] = await life.standbys();
  return [await life.primary(), one ?? expect.unreachable(), other ?? expect.unreachable()];
}

function untilState(life: ClusterLife, member: LocalMember, state: string) {
  return life.until(`${member.name} has '${state}'`, async () => (await life.sql(member, STATE)) === state);
}

function untilWaiting(life: ClusterLife, member: LocalMember, why: string) {
  return life.seen(`${member.name} waits: ${why}`, ({ members }) =>
    members.some(
      ({ name, reason, detail }) => name === member.name && reason === "limit-too-low" && detail === why,
    ),
  );
}

async function said(life: ClusterLife, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await life.ask(await life.primary(), ...args);
  return stdout + stderr;
}

describeLife(
  "hand edits",
  () => makeCluster(3),
  (part) => {
    part("the access files in each data directory say that they are not read", async (life) => {
      await life.bringUp("edits");
      await life.startWritingSlowly();
      for (const member of await roles(life))
        for (const name of ["pg_hba.conf", "pg_ident.conf"])
          expect(readFileSync(join(member.dataDirectory, name), "utf8")).toMatch(/^# While guacamole runs/);
    });

    part("config diff shows what differs by accident, and nothing else", async (life) => {
      const [primary, edited] = await roles(life);
      await life.command("config", "set", "random_page_cost=2", "--role", "standby");
      await life.command("config", "set", "seq_page_cost=2", "--member", edited.name);
      const differing = async (command: string) => {
        const { stdout } = await life.ask(primary, "config", command, "--output", "json");
        const { parameters } = JSON.parse(stdout) as ParametersDocument;
        return parameters.filter((each) => each.differsBetweenMembers).map(({ name }) => name);
      };
      expect(await said(life, "config", "diff")).toBe("All parameters are active as configured.\n");
      edit(edited, "max_connections = 300", "geqo_effort = 7", "statement_timeout = '1h'");
      await life.command("member", "restart", edited.name);
      expect(await differing("diff")).toEqual(["geqo_effort", "max_connections", "statement_timeout"]);
      expect(await differing("show")).toContain("geqo_effort");
      expect(await said(life, "config", "diff")).toMatch(
        new RegExp(`geqo_effort +${edited.name} .* 7 .*differs`),
      );
    });

    part("a switchover names the limit, and each standby is restarted once", async (life) => {
      const standbys = await life.standbys();
      const limits = await Promise.all(standbys.map((member) => life.sql(member, "SHOW max_connections")));
      const edited = standbys[limits.indexOf("300")] ?? expect.unreachable();
      expect(await said(life, "switchover", edited.name, "--yes")).toContain(
        "max_connections = 300, which pauses",
      );
      for (const standby of await life.standbys()) await untilState(life, standby, "300 false");
      const [, one, other] = await roles(life);
      const starts = () =>
        Promise.all([one, other].map((each) => life.sql(each, "SELECT pg_postmaster_start_time()")));
      const before = await starts();
      expect([one, other].map((each) => life.countEvents(each, "supervisor.limits.raised"))).toEqual([1, 1]);
      expect(await said(life, "status")).toContain("guacamole config set");
      await life.command("config", "set", "max_connections=300", "--restart");
      await life.untilWritesGoOn();
      expect(await starts()).toEqual(before);
      await life.command("config", "reset", "max_connections");
      await life.expectNothingLost();
    });

    part("a restart of an edited primary is refused with advice that works", async (life) => {
      const [primary] = await roles(life);
      edit(primary, "max_connections = 310");
      await life.sql(primary, "SELECT pg_reload_conf()");
      await life.seen("a restart is pending", ({ members }) =>
        members.some(({ name, pendingRestart }) => name === primary.name && pendingRestart.length > 0),
      );
      expect(await said(life, "member", "restart", primary.name, "--yes")).toContain(
        "'guacamole config set max_connections=310 --restart'",
      );
      await life.command("config", "set", "max_connections=310", "--restart");
      for (const standby of await life.standbys()) await untilState(life, standby, "310 false");
    });

    part("after a failover, a standby is restarted once commits no longer need it", async (life) => {
      const [primary, edited, low] = await roles(life);
      edit(edited, "max_locks_per_transaction = 100");
      await life.command("member", "restart", edited.name);
      await life.command("member", "set", low.name, "--failover", "no");
      await life.cluster.killEverything(primary);
      await life.seen(
        "it has failed over",
        ({ reign, isWritable }) => reign?.primary === edited.name && isWritable,
      );
      await life.untilWritesGoOn();
      const locks = "SELECT current_setting('max_locks_per_transaction') || ' ' || pg_is_wal_replay_paused()";
      await untilWaiting(life, low, "commits would wait during its restart");
      await life.until("status shows the replay lag", async () =>
        (await life.ask(edited, "status")).stdout.includes("; replay lag "),
      );
      await life.cluster.start(primary);
      await life.until("it replays", async () => (await life.sql(low, locks)) === "100 false");
      await life.untilWhole();
      // Its own file still has the lower value, which is no failure of a restart.
      await life.command("member", "restart", low.name);
      await life.expectNothingLost();
    });
  },
);
