/** A typo in somebody's configuration file holds up no reload and no start. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

/** One story: each test goes on where the one before it ended. */
describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d",
  (_major, installation) => {
    let farm: PostgresFarm;
    let server: TestServer;
    const inData = (name: string) => join(server.paths.dataDirectory, name);
    const looksUntil = (what: string, isSo: (problem: string | undefined) => boolean) =>
      until(what, async () => (isSo((await server.look()).configProblem) ? true : null));
    const shows = (name: string, value: string) =>
      looksUntil(`${name} is ${value}`, () => server.sql(`SHOW ${name}`) === value);

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      server = await farm.addPrimary("m1");
      mkdirSync(inData("conf.d"));
      writeFileSync(inData("conf.d/own.conf"), "temp_buffers = 9MB\n");
      appendFileSync(inData("postgresql.conf"), "include_dir 'conf.d'  # ours\n");
      const copy = server.paths.acceptedBaseFile;
      await looksUntil(
        "it is accepted",
        () => existsSync(copy) && readFileSync(copy, "utf8").includes("= 9MB"),
      );
    });

    afterAll(() => farm.remove());

    test("a reload takes effect despite a syntax error in an included file, whose former values stay", async () => {
      writeFileSync(inData("conf.d/own.conf"), "temp_buffers = 10 MB\n");
      const settings = server.settings({ parameters: { work_mem: "6MB" } });
      await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
      await server.ask({ kind: "reload" });
      await shows("work_mem", "6MB");
      expect(server.sql("SHOW temp_buffers")).toBe("9MB");
      expect((await server.look()).configProblem).toContain('own.conf" line 1');
    });

    test("the corrected file counts by itself", async () => {
      writeFileSync(inData("conf.d/own.conf"), "temp_buffers = 10MB\n");
      await shows("temp_buffers", "10MB");
      expect((await server.look()).configProblem).toBeUndefined();
    });

    test("an unknown name is told without a reload, and PostgreSQL starts, with the file as it is", async () => {
      appendFileSync(inData("postgresql.conf"), "log_diconnections = off\n");
      await looksUntil("it is told", (problem) => problem?.includes("log_diconnections") === true);
      await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
      expect((await server.ask({ kind: "start", epoch: epoch(1) })).startProblem).toBeUndefined();
      await server.probed("standby");
      expect(server.sql("SHOW temp_buffers")).toBe("10MB");
      expect(readFileSync(inData("postgresql.conf"), "utf8")).toContain("\nlog_diconnections = off\n");
    });
  },
);
