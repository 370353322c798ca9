import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { HOLD_CANCEL_FILE } from "../../../src/postgres/failover/hold-cancel.ts";
import type { SupervisorComponents } from "../../../src/supervisor/components.ts";
import { CancelHold } from "../../../src/supervisor/failover/cancel-hold.ts";
import { inDirectory } from "../store/sample.ts";

test("a server that seems to listen before it has loaded its libraries is looked at again", () =>
  inDirectory((directory) => {
    const postmaster = { running: { pid: process.pid }, place: {} };
    const hold = new CancelHold({ postmaster } as unknown as SupervisorComponents);
    expect(hold.status).toEqual({ isLoaded: false });
    writeFileSync(join(directory, HOLD_CANCEL_FILE), "x");
    const mapped = Bun.mmap(join(directory, HOLD_CANCEL_FILE));
    expect(hold.status).toEqual({ isLoaded: true });
    expect(mapped).toHaveLength(1);
  }));
