import { expect, test } from "bun:test";
import type { ClusterId } from "../../../src/base/ids.ts";
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import { renderReleasedConf, usualConfigPaths } from "../../../src/postgres/adopt/released-config.ts";

const SETTINGS: ManagedSettings = {
  memberName: "m1",
  clusterId: "11111111-2222-4333-8444-555555555555" as ClusterId,
  listenAddresses: "127.0.0.1",
  port: 5433,
  socketDirectory: "/run/postgresql",
  upstream: { host: "10.0.0.2", port: 5433 },
  synchronousStandbyNames: { k: 1, names: ["m3", "m2"] },
  parameters: { work_mem: "64MB", restore_command: "cp /wal/%f %p" },
};

/** As PostgreSQL reads a file: the last line of a setting counts. */
function inForce(text: string): ReadonlyMap<string, string> {
  const lines = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  return new Map(lines.map((line) => [line.split(" = ")[0] ?? "", line.slice(line.indexOf(" = ") + 3)]));
}

test("a released server keeps what was in force, and waits for no standby", () => {
  const base =
    "data_directory = '/data'\nport = 1\nwork_mem = '1MB'\nwal_keep_size = '2GB'\nsynchronous_standby_names = '*'\n";
  const settings = inForce(renderReleasedConf(SETTINGS, base, usualConfigPaths("/data", 17, false)));
  expect(Object.fromEntries(settings)).toMatchObject({
    port: "'5433'",
    work_mem: "'64MB'",
    wal_keep_size: "'2GB'",
    synchronous_standby_names: "''",
    restore_command: "'cp /wal/%f %p'",
    ssl_crl_file: "''",
  });
  expect(settings.get("primary_conninfo")).toContain("sslkey=''/data/server.key''");
  expect(settings.has("restart_after_crash")).toBe(false);
  // A server on a copy would work in the original.
  for (const name of ["config_file", "data_directory", "hba_file", "ident_file"])
    expect(settings.has(name)).toBe(false);
});

test("a released standby looks its primary's name up, because nobody keeps the address up to date", () => {
  const upstream = { host: "db1.test", port: 5432, addresses: ["10.0.0.1"] };
  const settings = inForce(
    renderReleasedConf({ ...SETTINGS, upstream }, "", usualConfigPaths("/data", 17, false)),
  );
  expect(settings.get("primary_conninfo")).toContain("db1.test");
  expect(settings.get("primary_conninfo")).not.toContain("hostaddr");
});
