/** `doctor` has a real PostgreSQL load the module that holds cancel requests, on a host that has no data yet. */
import { expect, test } from "bun:test";
import { chmodSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CANCEL_RISK } from "../../../src/api/failover/cancel-hold-texts.ts";
import { loadMemberConfig } from "../../../src/config/config-file.ts";
import { examineCancelHold } from "../../../src/doctor/cancel-hold.ts";
import { newestPostgres } from "../../support/cluster-life.ts";
import { mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";

test.skipIf(mountRefusal() !== null)("doctor finds noexec and a full disk, and leaves no file", async () => {
  const root = mkdtempSync(join(tmpdir(), "guacamole-doctor-"));
  chmodSync(root, 0o755);
  const disk = TinyDisk.mount(join(root, "disk"), 64);
  try {
    chmodSync(disk.directory, 0o755);
    const config = loadMemberConfig(null, {
      GUACAMOLE_NAME: "m1",
      GUACAMOLE_API_LISTEN: "127.0.0.1:1",
      GUACAMOLE_PEER_LISTEN: "127.0.0.1:2",
      GUACAMOLE_POSTGRES_LISTEN: "127.0.0.1:3",
      GUACAMOLE_DATA_DIR: join(root, "member"),
      GUACAMOLE_POSTGRES_DATA_DIR: join(disk.directory, "pg/data"),
    });
    const postgres = (config.ok && config.value.postgres) || expect.unreachable(JSON.stringify(config));
    const examine = () => examineCancelHold(postgres, newestPostgres());
    expect(await examine()).toMatchObject({ state: "good" });
    disk.fill();
    expect(await examine()).toMatchObject({ state: "doubtful", hint: null });
    disk.free();
    disk.refuseCode();
    expect(await examine()).toMatchObject({
      state: "doubtful",
      detail: expect.stringContaining(`${disk.directory}/pg/data.guacamole/hold-cancel.so`),
      hint: expect.stringContaining(CANCEL_RISK),
    });
    expect(readdirSync(disk.directory)).toEqual([]);
  } finally {
    disk.unmount();
    rmSync(root, { recursive: true, force: true });
  }
});
