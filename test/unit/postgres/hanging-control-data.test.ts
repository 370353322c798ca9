import { expect, jest, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readControlData } from "../../../src/postgres/control-data.ts";
import { SHORT_PROGRAM_MS_MAX } from "../../../src/system/program.ts";
import { wording } from "../../support/wording/wording.ts";

test("a pg_controldata that hangs gives no verdict on the data, as one that fails does", async () => {
  const directory = mkdtempSync(join(tmpdir(), "guacamole-control-"));
  const install = (script: string) =>
    writeFileSync(join(directory, "pg_controldata"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  try {
    install("exit 1");
    expect((await readControlData(directory, directory)).ok).toBe(false);
    install("exec sleep 1000");
    jest.useFakeTimers();
    const read = readControlData(directory, directory);
    jest.advanceTimersByTime(SHORT_PROGRAM_MS_MAX);
    jest.useRealTimers();
    await expect(read).rejects.toThrow(wording("took-longer-than", "60"));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
});
