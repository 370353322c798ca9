/** A server whose messages are translated, or go to the logging collector, is understood like any other. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Upstream } from "../../src/cluster/managed-settings.ts";
import type { Parameters } from "../../src/cluster/parameters/parameters.ts";
import { withProbeResult } from "../../src/cluster/site/source-probe-history.ts";
import { showsDamage } from "../../src/cluster/status/start-failure.ts";
import { findWorkerError } from "../../src/decision/replication/subscription-progress.ts";
import { openSession } from "../../src/postgres/local-session.ts";
import { Catalog } from "../../src/postgres/roles/catalog.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { GERMAN, JAPANESE, makeLocales, RUSSIAN, TRANSLATED } from "../support/postgres/languages.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { epoch, PostgresFarm, type TestServer } from "../support/postgres/postgres-farm.ts";
import { lsn, timeline } from "../support/situation.ts";
import { until, untilTrue } from "../support/until.ts";

const collecting = (format: string) => ({
  logging_collector: "on",
  log_destination: format,
  log_filename: "all.log",
});
const FORMATS = ["stderr", "csvlog", "jsonlog"];

/** One story: each test goes on where the one before it ended. */
describe.skipIf(TRANSLATED === undefined)(
  "a PostgreSQL with translations, as Debian's (needs a PostgreSQL with translations)",
  () => {
    let locales: string;
    let farm: PostgresFarm;
    let server: TestServer;
    const access = { revision: 1, identMaps: [], hba: ["host replication guest all scram-sha-256"] };

    const configure = async (parameters: Parameters, more: readonly string[] = []) => {
      const settings = server.settings({ parameters, access: { ...access, hba: [...access.hba, ...more] } });
      const { postmaster } = await server.ask({
        kind: "configure",
        epoch: epoch(1),
        timelines: [],
        settings,
      });
      if (postmaster !== null) await server.ask({ kind: "reload" });
    };
    const stop = () => server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
    const start = () => server.ask({ kind: "start", epoch: epoch(1) });
    const session = (user: string) =>
      openSession(
        { socketDirectory: server.socketDirectory, port: server.port, user, database: "postgres" },
        { idleTimeout: 0 },
      );
    const source = (password = "pass"): Upstream => ({
      ...server.upstream,
      outside: { name: "guest", user: "guest", password, tls: "disable" },
    });
    const look = async (password?: string) =>
      (await server.answer({ kind: "look-at-source", hosts: [source(password)] })).sourceLook;
    const isSeenRunning = async (password?: string) => {
      const { hosts } = await look(password);
      expect(hosts).toMatchObject([{ state: "failed" }]);
      return withProbeResult({}, hosts, { timeline: timeline(2), lsn: lsn(1) }).ranAfter !== undefined;
    };

    beforeAll(async () => {
      if (TRANSLATED === undefined) return;
      locales = makeLocales();
      process.env["LOCPATH"] = locales;
      farm = await PostgresFarm.create(TRANSLATED);
      server = await farm.addPrimary("m1", {
        parameters: { ...collecting("stderr"), lc_messages: RUSSIAN },
        access,
      });
      server.sql("CREATE ROLE guest LOGIN REPLICATION PASSWORD 'pass'");
    });

    afterAll(async () => {
      await farm.remove();
      delete process.env["LOCPATH"];
      rmSync(locales, { recursive: true });
    });

    test("a source that refuses the login runs", async () => {
      expect((await look("wrong")).hosts[0]?.problem).toContain("пользователь");
      expect(await isSeenRunning("wrong")).toBe(true);
    });

    test("a source that keeps the login out of its databases is told from one that has no connection for it", async () => {
      const compare = () =>
        server.respond({
          kind: "compare-with-source",
          source: source(),
          timeline: timeline(2),
          ancestors: [],
          lsn: lsn(1),
        });
      expect((await look()).primary?.hidesWal).toBe(true);
      expect(await compare()).toMatchObject({ ok: true, likeness: "unknown" });

      await configure({ ...collecting("stderr"), lc_messages: RUSSIAN }, [
        "host all guest all scram-sha-256",
      ]);
      server.sql("ALTER ROLE guest CONNECTION LIMIT 0");
      await untilTrue("the comparison is put off", async () => !(await compare()).ok);
      expect((await look()).primary).not.toHaveProperty("hidesWal");
    });

    test.each(FORMATS)("the error of a subscription is found in %s", async (format) => {
      await configure({ ...collecting(format), lc_messages: RUSSIAN });
      await untilTrue("the collector has only that file", async () => {
        const files = server.sql("SELECT pg_read_file('current_logfiles')").trim();
        return files.startsWith(format) && !files.includes("\n");
      });
      const name = `of_${format}`;
      server.sql(
        `CREATE SUBSCRIPTION ${name} CONNECTION 'host=/nowhere/${name}' PUBLICATION none WITH (connect = false)`,
      );
      server.sql(`ALTER SUBSCRIPTION ${name} ENABLE`);
      const home = () => ({ database: "postgres", major: farm.installation.major });
      const catalog = new Catalog({
        socketDirectory: server.socketDirectory,
        port: server.port,
        clock: realClock,
        home,
      });
      const error = await until("it has an error", async () =>
        findWorkerError(await catalog.logTail(), { id: 0, name }),
      );
      expect(error).toMatch(new RegExp(`^не удалось .*/nowhere/${name}`));
      server.sql(`ALTER SUBSCRIPTION ${name} DISABLE`);
      await catalog.close();
    });

    test("a source that shuts down does not count as running", async () => {
      const held = session("postgres");
      await held`BEGIN`;
      process.kill(await server.postmasterPid(), "SIGTERM");
      await untilTrue("it refuses sessions", async () => (await look()).primary === null);
      expect(await isSeenRunning()).toBe(false);
      await held.end();
      await stop();
    });

    test("a refused configuration is explained in English", async () => {
      const parameters = { lc_messages: JAPANESE, wal_level: "minimal" };
      await expect(server.ask({ kind: "try-parameters", parameters })).rejects.toThrow("requires wal_level");
      await expect(
        server.ask({ kind: "try-parameters", parameters: { lc_messages: "none" } }),
      ).rejects.toThrow('"lc_messages": "none"');
    });

    test.each([
      [GERMAN, "Unix-Socket »"],
      [JAPANESE, "Unixソケット"],
    ])("the log in %s has all its letters", async (language, words) => {
      await configure({ lc_messages: language });
      await start();
      await server.probed("standby");
      await stop();
      expect(readFileSync(join(server.paths.stateDirectory, "postgresql.log"), "utf8")).toContain(words);
    });

    test.each(FORMATS)("a port in use is the reason in %s, and nothing of an earlier run", async (format) => {
      await configure({ ...collecting(format), lc_messages: RUSSIAN });
      await start();
      await server.probed("standby");
      await stop();
      using _other = Bun.listen({
        hostname: "127.0.0.1",
        port: server.port,
        socket: { data: (socket) => void socket.end() },
      });
      await expect(start()).rejects.toThrow("TCP/IP");
      const { startProblem } = await server.look();
      expect(startProblem).toMatch(/: не удалось привязаться .* TCP\/IP/);
    });

    /** Why a start fails while this file is cut short. */
    async function fatalWith(parameters: Parameters): Promise<string> {
      const file = join(server.paths.dataDirectory, "pg_logical", "replorigin_checkpoint");
      await configure(parameters);
      renameSync(file, `${file}.sound`);
      writeFileSync(file, "ab");
      // The start may be answered before or after the server has ended.
      await server.respond({ kind: "start", epoch: epoch(1) });
      await untilTrue("it has ended", async () => (await server.look()).postmaster === null);
      renameSync(`${file}.sound`, file);
      return (await server.look()).lastExit?.fatal ?? "";
    }

    test.each(FORMATS)("a failed recovery has its reason in %s, and shows damage", async (format) => {
      expect(await fatalWith({ ...collecting(format), lc_messages: RUSSIAN })).toMatch(
        /^PANIC: не удалось .*replorigin_checkpoint/,
      );
      expect(showsDamage(await fatalWith(collecting(format)))).toBe(true);
    });
  },
);
