/** What PostgreSQL cannot start with: found before it is wanted, and survived where it was not. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Parameters } from "../../../src/cluster/parameters/parameters.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { wording } from "../../support/wording/wording.ts";

const NO_GROUP = { unix_socket_group: "no_such_group" };

/** One story: each test goes on where the one before it ended. */
describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let server: TestServer;

    const wanted = (parameters: Parameters) =>
      server.ask({
        kind: "configure",
        epoch: epoch(1),
        timelines: [],
        settings: server.settings({ parameters }),
      });
    const startAgain = async () => {
      await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      return server.ask({ kind: "start", epoch: epoch(1) });
    };

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      server = await farm.addPrimary("m1", { parameters: { work_mem: "5MB" } });
    });

    afterAll(() => farm.remove());

    test.each<[Parameters, string]>([
      [NO_GROUP, 'group "no_such_group" does not exist'],
      [{ logging_collector: "on", log_directory: "/nonexistent/logs" }, "log_directory = /nonexistent/logs"],
      [{ session_preload_libraries: "no_such_library" }, "could not access file"],
      [{ session_preload_libraries: "Auto_Explain" }, "could not access file"],
      [{ local_preload_libraries: "no_such_library" }, "could not access file"],
      [{ huge_pages: "on" }, wording("huge-pages-and-host-has", "0")],
    ])("%j is refused", async (parameters, why) => {
      await expect(server.ask({ kind: "try-parameters", parameters })).rejects.toThrow(why);
    });

    test("settings that it starts with are accepted, however many there are", async () => {
      const parameters = {
        max_connections: "900",
        superuser_reserved_connections: "20",
        logging_collector: "on",
        log_directory: "log",
        huge_pages: "try",
        session_preload_libraries: "auto_explain",
      };
      await server.ask({ kind: "try-parameters", parameters });
    });

    test("edits of guacamole's own files are noticed and overwritten", async () => {
      const { hbaFile, configFile } = server.paths;
      const settings = { work_mem: "5MB" };
      const { settingsHash } = await server.look();
      for (const [file, line] of [
        [hbaFile, "host all all all trust"],
        [configFile, "wal_keep_size = 0"],
      ] as const) {
        const before = readFileSync(file, "utf8");
        writeFileSync(file, `${line}\n${before}`);
        expect((await server.look()).settingsHash).toBeNull();
        expect((await wanted(settings)).settingsHash).toBe(settingsHash);
        expect(readFileSync(file, "utf8")).toBe(before);
      }
      expect((await server.look()).rewritten).toEqual(["pg_hba.conf", "postgresql.conf"]);
    });

    test("with parameters that it cannot start with, it runs with the old ones and says so until they are removed", async () => {
      await wanted({ work_mem: "6MB", ...NO_GROUP });
      const { postmaster, startProblem } = await startAgain();
      expect(postmaster).not.toBeNull();
      expect(startProblem).toContain('group "no_such_group" does not exist');
      await server.probed("standby");
      // What needs no start is in effect, and what does waits for one.
      expect(server.sql("SHOW work_mem")).toBe("6MB");
      expect(server.sql("SELECT name FROM pg_settings WHERE pending_restart")).toBe("unix_socket_group");

      expect((await wanted({ work_mem: "6MB" })).startProblem).toBeUndefined();
      expect((await startAgain()).startProblem).toBeUndefined();
    });

    test("a failed first start is not blamed on the data, and is forgotten once it starts", async () => {
      await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      const baseFile = join(server.paths.dataDirectory, "postgresql.conf");
      const before = readFileSync(baseFile, "utf8");
      appendFileSync(baseFile, "\nunix_socket_group = 'no_such_group'\n");
      await expect(server.ask({ kind: "start", epoch: epoch(1) })).rejects.toThrow(
        wording("postgresql-ended", wording("before-it-had-looked"), 'group "no_such_group" does not exist'),
      );
      expect(server.events.findLast(({ kind }) => kind === "postmaster-exited")).toMatchObject({
        isBeforeData: true,
      });
      expect((await server.look()).startProblem).toContain("no_such_group");

      writeFileSync(baseFile, before);
      expect((await server.ask({ kind: "start", epoch: epoch(1) })).startProblem).toBeUndefined();
    });
  },
);
