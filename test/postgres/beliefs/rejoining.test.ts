/** How a primary stops, and what rewinds and clones contain. `roadmap/0002-failover.md` lists the beliefs by their numbers. */

import { expect } from "bun:test";
import { join } from "node:path";
import {
  lsnOf,
  type PlainServer,
  type PlainServers,
  testOnPlainServers,
} from "../../support/postgres/plain-servers.ts";
import { untilTrue } from "../../support/until.ts";

const STATE = "Database cluster state";
const CHECKPOINT = "Latest checkpoint location";

const rewind = (target: PlainServer, source: PlainServer): string =>
  target.run("pg_rewind", "--no-sync", "-D", target.directory, "--source-server", source.conninfo);

/** Returns a former primary that was rewound while its source had WAL that is not flushed, with the rows 3. */
async function rewoundToUnflushedWal(servers: PlainServers) {
  const rewound = await servers.primary();
  const source = await servers.standby("a", rewound);
  await source.promote();
  rewound.sql("INSERT INTO kept VALUES (1)");
  await rewound.stop("fast");
  source.sql("INSERT INTO kept VALUES (2)");
  source.sql("CHECKPOINT");
  await source.freeze("backend_type = 'walwriter'");
  source.sql("SET synchronous_commit = off; INSERT INTO kept VALUES (3)");
  rewind(rewound, source);
  return { rewound, source };
}

testOnPlainServers(
  "P3, P11: a rewound server admits no session or standby before it has its source's WAL",
  async (servers) => {
    const { rewound, source } = await rewoundToUnflushedWal(servers);
    expect(lsnOf(rewound.control("Minimum recovery ending location"))).toBeGreaterThan(source.walEnd());
    rewound.launch("standby");
    await rewound.untilLogged("waiting for WAL to become available");
    const refusal = "Consistent recovery state has not been yet reached";
    expect(() => rewound.rows()).toThrow(refusal);
    expect(() =>
      rewound.run("psql", "-Xc", "IDENTIFY_SYSTEM", `${rewound.conninfo} replication=true`),
    ).toThrow(refusal);

    rewound.configure({ primary_conninfo: source.conninfo });
    process.kill(rewound.postmasterPid, "SIGHUP");
    source.sql("INSERT INTO kept VALUES (4)");
    await rewound.untilLogged("database system is ready to accept");
    await rewound.untilReplayed(source.walEnd());
    expect(rewound.rows()).toEqual([2, 3, 4]);
  },
);

testOnPlainServers(
  "P11: a rewound server exits if the next timeline forks before its source's position",
  async (servers) => {
    const { rewound, source } = await rewoundToUnflushedWal(servers);
    await source.stop("immediate");
    await source.start("standby");
    await source.promote();
    expect(source.rows()).toEqual([2]);

    rewound.launch("standby", { primary_conninfo: source.conninfo });
    await rewound.exited();
    expect(rewound.log).toMatch(/PANIC: +unexpected timeline ID 3 .*before reaching minimum recovery point/);
  },
);

testOnPlainServers("P11: `pg_rewind` leaves other WAL under the same number as it is", async (servers) => {
  const [target, source] = [await servers.primary(), await servers.primary({}, "other")];
  target.sql("INSERT INTO kept VALUES (1)");
  source.sql("INSERT INTO kept VALUES (2)");
  await target.stop("fast");

  expect(rewind(target, source)).toContain("no rewind required");
  await target.start("standby");
  expect(target.rows()).toEqual([1]);
});

testOnPlainServers(
  "P11: `pg_rewind` misses WAL beyond the fork that the control file does not show",
  async (servers) => {
    const old = await servers.primary();
    const target = await servers.standby("a", old);
    const source = await servers.standby("b", old);
    await target.pauseReplay();
    await source.untilReplayed(old.walEnd());
    await source.promote();
    source.sql("CHECKPOINT");
    old.sql("INSERT INTO kept VALUES (1)");
    await target.untilReceived(old.walEnd());
    await target.stop("fast");

    expect(rewind(target, source)).toContain("no rewind required");
    await target.start("standby");
    await target.untilLogged("waiting for WAL to become available");
    expect(target.rows()).toEqual([1]);
  },
);

testOnPlainServers(
  "P11: on 15, `pg_rewind` sees a new timeline only after its first checkpoint",
  async (servers) => {
    const target = await servers.primary();
    const source = await servers.standby("a", target);
    await source.promoteWithoutCheckpointer();
    target.sql("INSERT INTO kept VALUES (1)");
    await target.stop("fast");

    const verdict =
      servers.installation.major === 15 ? "no rewind required" : "rewinding from last common checkpoint";
    expect(rewind(target, source)).toContain(verdict);
  },
);

testOnPlainServers(
  "P11: a clone of a primary has every commit from before its checkpoint, without streaming",
  async (servers) => {
    const primary = await servers.primary();
    const thaw = await primary.freeze("backend_type = 'checkpointer'");
    const clone = servers.add("a");
    const copying = clone.spawn(
      "pg_basebackup",
      "--no-sync",
      "-cfast",
      "-d",
      primary.conninfo,
      "-D",
      clone.directory,
    );
    await primary.untilProcess("wait_event = 'CheckpointStart'");
    primary.sql("INSERT INTO kept VALUES (1)");
    thaw();
    expect(await copying.exited).toBe(0);

    await clone.start("standby");
    expect(clone.rows()).toEqual([1]);
  },
);

testOnPlainServers(
  "P12: a clean stop ends the WAL with a checkpoint, and waits until its standbys have it",
  async (servers) => {
    const primary = await servers.primary({ synchronous_standby_names: "ANY 1 (a)" });
    const standby = await servers.standby("a", primary);
    const thaw = await standby.freeze("backend_type = 'walreceiver'");
    const commit = await primary.commit(1);

    const stopping = primary.stop("fast");
    expect(await commit.output).toStartWith(
      "WARNING:  canceling the wait for synchronous replication and terminating",
    );
    await untilTrue("the control file says so", () => primary.control(STATE) === "shut down");
    const checkpoint = primary.control(CHECKPOINT);
    expect(standby.lsn("pg_last_wal_receive_lsn()")).toBeLessThan(lsnOf(checkpoint));
    expect(primary.isRunning).toBe(true);

    thaw();
    await stopping;
    expect(standby.lsn("pg_last_wal_receive_lsn()")).toBeGreaterThan(lsnOf(checkpoint));
    const dump = primary.spawn("pg_waldump", "-p", join(primary.directory, "pg_wal"), "-s", checkpoint);
    expect((await dump.stdout.text()).trim().split("\n")).toEqual([
      expect.stringContaining("CHECKPOINT_SHUTDOWN"),
    ]);
  },
);

testOnPlainServers(
  "P12: a standby's clean stop writes no WAL, and a primary goes on after its own",
  async (servers) => {
    const primary = await servers.primary();
    const standby = await servers.standby("a", primary);
    await primary.stop("fast");
    const end = standby.lsn("pg_last_wal_receive_lsn()");
    await standby.stop("fast");
    expect(standby.control(STATE)).toBe("shut down in recovery");

    await standby.start("standby", { primary_conninfo: primary.conninfo });
    await standby.untilLogged("waiting for WAL to become available");
    expect(standby.walEnd()).toBe(end);
    await primary.start("primary");
    primary.sql("INSERT INTO kept VALUES (1)");
    await standby.untilReplayed(primary.walEnd());
    expect(standby.sql("SELECT received_tli FROM pg_stat_wal_receiver")).toBe("1");
  },
);
