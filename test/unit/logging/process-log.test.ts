import { expect, test } from "bun:test";
import { mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { jsonLogLineToText } from "../../../src/logging/text-line.ts";
import { OutputPipe } from "../../support/monitoring/output-pipe.ts";
import { untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

test("a log that cannot be written stops nothing", async () => {
  const log = resolve(import.meta.dir, "../../../src/logging/process-log.ts");
  const script = `
    const { processLog } = await import(${JSON.stringify(log)});
    const log = processLog("info", "json", {});
    for (let line = 0; line < 3; line += 1) log.info("line", { line });
    await Bun.sleep(10);
    console.error("went on");
  `;
  const child = Bun.spawn([process.execPath, "-e", script], {
    stdout: openSync("/dev/full", "w"),
    stderr: "pipe",
  });
  expect(await new Response(child.stderr).text()).toBe("went on\n");
  expect(await child.exited).toBe(0);
});

test("a pipe that nobody reads stops nothing, and its reader hears later how many lines were dropped, and the last ones", async () => {
  const log = resolve(import.meta.dir, "../../../src/logging/process-log.ts");
  const script = `
    const { processLog } = await import(${JSON.stringify(log)});
    const log = processLog("info", "json", {});
    for (let line = 0; line < 1000; line += 1) log.info("line", { line, a: "é".repeat(3000), b: "x".repeat(3000) });
    console.error("went on");
    await Bun.stdin.text();
  `;
  const directory = mkdtempSync(join(tmpdir(), "output-"));
  const output = new OutputPipe(join(directory, "pipe"));
  rmSync(directory, { recursive: true });
  const child = Bun.spawn([process.execPath, "-e", script], {
    stdin: "pipe",
    stdout: output.writer,
    stderr: "pipe",
  });
  expect(Buffer.from((await child.stderr.getReader().read()).value ?? []).toString()).toBe("went on\n");
  await untilTrue("the last line", () => output.read().at(-1)?.["line"] === 999);
  await child.stdin.end();
  const kept = output.lines.length - 21;
  const all = [...Array(1000).keys()];
  expect(output.lines.map(({ line, lines }) => line ?? lines)).toEqual([
    ...all.slice(0, kept),
    980 - kept,
    ...all.slice(980),
  ]);
  expect(kept).toBeLessThan(200);
  expect(await child.exited).toBe(0);
});

test("the journal is told the level of each line, and nobody else", async () => {
  const log = resolve(import.meta.dir, "../../../src/logging/process-log.ts");
  const script = `
    const { fstatSync } = await import("node:fs");
    const { dev, ino } = fstatSync(1);
    const { processLog } = await import(${JSON.stringify(log)});
    for (const stream of [dev + ":" + ino, "1:2"]) {
      process.env.JOURNAL_STREAM = stream;
      const log = processLog("info", "json", {});
      log.info("a");
      log.warn("b");
      log.error("c");
    }
  `;
  const child = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe" });
  const lines = (await new Response(child.stdout).text()).trim().split("\n");
  expect(lines.map((line) => line.slice(0, line.indexOf("{")))).toEqual(["<6>", "<4>", "<3>", "", "", ""]);
});

test("a line does not repeat a whole value", async () => {
  const log = resolve(import.meta.dir, "../../../src/logging/process-log.ts");
  const script = `
    const { processLog } = await import(${JSON.stringify(log)});
    processLog("info", "json", {}).warn("refused", { why: "x".repeat(100_000), left: 3 });
  `;
  const child = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe" });
  expect(await new Response(child.stdout).json()).toMatchObject({
    why: wording("shortened-more-characters", "x".repeat(500), "99000", "x".repeat(500)),
    left: 3,
  });
});

test("people get a line without punctuation, and nothing in it controls their terminal", () => {
  const record = { level: "warn", time: "2027-01-31T14:03:00.000Z", member: "m1", path: "/a b", left: 3 };
  const line = jsonLogLineToText(JSON.stringify({ ...record, name: "\u001b[2J", event: "disk.full" }));
  expect(line).toBe(
    '2027-01-31T14:03:00.000Z WARN  disk.full member=m1 path="/a b" left=3 name="\\u001b[2J"\n',
  );
});
