/** What PostgreSQL answers to the probe with packets of full size, in each state that a primary without its member can have. */
import { expect } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { INTERNAL_RULES } from "../../../src/cluster/hba/hba-own.ts";
import { renderRule } from "../../../src/cluster/hba/hba-text.ts";
import { pingPostgres, pingPostgresAtFullSize } from "../../../src/peer/ping-postgres.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { type PlainServers, testOnPlainServers } from "../../support/postgres/plain-servers.ts";
import { untilTrue } from "../../support/until.ts";

/** A probe that gets no reply to its login takes all of its time. */
const NO_REPLY_MS = 5_000;

/** A stopped server, and the settings with which it listens on TCP. */
async function serverWithPort(servers: PlainServers, networkRules: readonly string[]) {
  const server = await servers.copy("primary");
  rmSync(join(server.directory, "pg_hba.conf"));
  server.append(
    "pg_hba.conf",
    ["local all all trust", "local replication all trust", ...networkRules, ""].join("\n"),
  );
  server.port = freePort();
  const address = `127.0.0.1:${server.port}`;
  const settings = { listen_addresses: "127.0.0.1", port: String(server.port) };
  return { server, address, settings, ping: (ms = WAIT_MS_MAX) => pingPostgresAtFullSize(address, ms) };
}

const OWN_RULES = INTERNAL_RULES.filter(({ type }) => type === "host").flatMap((rule) => renderRule(rule));

testOnPlainServers(
  "a refused login, a locked catalog and a full server are signs of life",
  async (servers) => {
    const { server, settings, ping } = await serverWithPort(servers, OWN_RULES);
    await server.start("primary", { ...settings, max_connections: "4", max_wal_senders: "0" });
    expect(await ping()).toBe(true);
    await server.untilLogged("pg_hba.conf rejects connection");
    expect(server.log).not.toContain("xxx");

    const locker = await server.session("locker");
    await locker.ask("BEGIN; LOCK pg_authid");
    expect(await ping(NO_REPLY_MS)).toBe(true);
    expect(await locker.ask("SELECT count(*) FROM pg_locks WHERE NOT granted")).toBe("1");
    await locker.ask("COMMIT");
    await untilTrue("the waiting login has ended", () => server.log.split("rejects connection").length === 3);

    for (const name of ["b", "c", "d"]) await server.session(name);
    expect(await ping()).toBe(true);
    await server.untilLogged("too many clients already");
  },
);

testOnPlainServers("a request for a password is a sign of life", async (servers) => {
  const { server, settings, ping } = await serverWithPort(servers, ["host all all all scram-sha-256"]);
  await server.start("primary", settings);
  expect(await ping()).toBe(true);
});

testOnPlainServers(
  "a server that is frozen, stopping, stopped or starting gives no sign of life",
  async (servers) => {
    const { server, address, settings, ping } = await serverWithPort(servers, OWN_RULES);
    await server.start("primary", settings);
    const thaw = await server.freezePostmaster();
    expect(await ping(NO_REPLY_MS)).toBe(false);
    thaw();

    // A smart shutdown lasts as long as this session.
    await server.session("stays");
    process.kill(server.postmasterPid, "SIGTERM");
    await server.untilLogged("received smart shutdown request");
    expect([await pingPostgres(address, WAIT_MS_MAX), await ping()]).toEqual([true, false]);
    await server.stop("fast");
    expect(await ping()).toBe(false);

    server.launch("standby", { ...settings, hot_standby: "off" });
    await server.untilLogged("entering standby mode");
    expect([await pingPostgres(address, WAIT_MS_MAX), await ping()]).toEqual([true, false]);
  },
);
