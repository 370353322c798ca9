import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UNCHOSEN_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { PoolerFiles } from "../../../src/supervisor/pooler/pooler-files.ts";

const SERVER = { member: "m1", host: "127.0.0.1", port: 5432 };
const settingsWith = (password: string) =>
  ({
    host: { listen: { host: "127.0.0.1", port: 6432 } },
    spec: UNCHOSEN_POOLER,
    primary: SERVER,
    standby: SERVER,
    access: {
      password,
      certificatePem: "",
      privateKeyPem: "",
      caPem: null,
      primaryRules: [],
      standbyRules: [],
    },
  }) as never;

test("each password of the pooler has a second of its own, by which PgBouncer notices it", async () => {
  const poolerDirectory = mkdtempSync(join(tmpdir(), "gcm-unit-"));
  try {
    const files = new PoolerFiles({ poolerDirectory, certificateFile: "", keyFile: "", caFile: "" });
    const users = join(poolerDirectory, "users.txt");
    const seconds: number[] = [];
    for (const password of ["one", "two", "six", "ten", "ten"]) {
      await files.write(settingsWith(password));
      expect(readFileSync(users, "utf8")).toContain(password);
      seconds.push(Math.floor(statSync(users).mtimeMs / 1_000));
    }
    expect(new Set(seconds).size).toBe(4);
  } finally {
    rmSync(poolerDirectory, { recursive: true });
  }
});
