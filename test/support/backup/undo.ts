/** Makes mistakes on a server, and runs the lines that `restore open` prints for them. */
import { beforeAll, expect } from "bun:test";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { until } from "../until.ts";
import type { RehearsedServer } from "./rehearsed-server.ts";

/** @param setUp the statements that run before the tests of the caller's `describe`. */
export function undoOn(m1: RehearsedServer, installation: Installation, setUp: string) {
  let base: Awaited<ReturnType<RehearsedServer["request"]>>;

  beforeAll(async () => {
    m1.sql(setUp);
    base = await m1.request();
  });

  const untilDone = () =>
    until("the search or the copy is ready", async () => {
      const answer = await m1.server.respond({ kind: "describe-look-back" });
      const report = answer.ok && "report" in answer ? answer.report : null;
      return report !== null && ["open", "succeeded", "failed"].includes(report.phase) ? report : null;
    });

  function shell(line: string) {
    const script = `sudo() { shift 2; "$@"; }; { ${line}; } 2>&1; echo "exit $?"`;
    return `${Bun.spawnSync(["bash", "-c", script]).stdout}`.trim();
  }

  /** Runs the mistake and the later statements, and opens a copy from just before the mistake. */
  async function openAfter(...statements: readonly string[]) {
    const sinceMs = Math.ceil(Number(m1.sql("SELECT extract(epoch FROM clock_timestamp()) * 1000")));
    m1.sql(...statements);
    const { source, restoreCommand, backup } = base;
    const shared = { restoreCommand, history: defined(base.history, "the request has a history") };
    const search = { ...shared, oldestWal: backup.startWal, sinceMs, untilMs: 2 ** 50, minRows: 1 };
    await m1.server.ask({ kind: "begin-look-back", operationId: crypto.randomUUID(), search });
    const { toLsn, database } = defined((await untilDone()).found?.changes[0], "the mistake was found");
    const copy = {
      ...{ ...shared, source, database, table: null, addresses: [], bytes: backup.bytes, forMs: WAIT_MS_MAX },
      target: { kind: "lsn", value: toLsn } as const,
    };
    await m1.server.ask({ kind: "begin-look-back", operationId: crypto.randomUUID(), copy });
    const { instructions, message } = await untilDone();
    const text = defined(instructions, message).join("\n");
    return {
      text,
      run(script = "load.sh", argument = "") {
        const line = defined(
          instructions?.find((each) => each.includes(`/${script} | `)),
          text,
        );
        return shell(line.replace(`/${script} `, `/${script} ${argument} `));
      },
      async [Symbol.asyncDispose]() {
        await m1.server.respond({ kind: "close-look-back" });
      },
    };
  }

  const client = (program: string) =>
    `${join(installation.binDirectory, program)} -h ${m1.server.socketDirectory} -p ${m1.server.port} -U postgres`;
  const dump = () => shell(`${client("pg_dump")} postgres`).replace(/^\\\w.*$/gm, "");

  /** Expects that each mistake is undone, so that a dump is the same as before. */
  async function expectUndone(...mistakes: readonly string[]): Promise<string> {
    const [before, texts] = [dump(), [] as string[]];
    for (const mistake of mistakes) {
      await using copy = await openAfter(mistake);
      expect(copy.run()).toEndWith("exit 0");
      expect(dump()).toBe(before);
      texts.push(copy.text);
    }
    return texts.join("\n");
  }

  return { shell, client, dump, openAfter, expectUndone };
}
