/** What else on a host wants a member's ports or directories: Debian's clusters, and other clusters of guacamole. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseMemberConfig } from "../../../src/config/config.ts";
import { instanceOf } from "../../../src/config/config-file.ts";
import { sharedBy } from "../../../src/config/neighbours.ts";
import { examineDebianClusters } from "../../../src/doctor/debian-clusters.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-neighbours-"));
afterAll(() => rmSync(directory, { recursive: true }));

test.each([
  ["another cluster on the default port", "auto", "", "", "other", 1],
  ["one that is started by hand", "manual", "", "", "other", 0],
  ["one on another port", "auto", "port = 5433", "", "other", 0],
  ["one that ALTER SYSTEM has moved to the port", "auto", "port = 5433", "port = '5432'", "other", 1],
  ["the one that is to be adopted", "auto", "", "", "own", 0],
])("Debian's clusters: %s", (_, mode, setting, altered, data, count) => {
  const root = mkdtempSync(join(directory, "root-"));
  for (const each of ["etc/17/main", "own", "other"]) mkdirSync(join(root, each), { recursive: true });
  writeFileSync(join(root, "etc/17/main/start.conf"), `# auto: at boot\n${mode}\n`);
  writeFileSync(
    join(root, "etc/17/main/postgresql.conf"),
    `data_directory = '${root}/${data}'\n${setting}\n`,
  );
  writeFileSync(join(root, data, "postgresql.auto.conf"), altered);
  const postgres = { dataDir: join(root, "own"), listen: { host: "0.0.0.0", port: 5432 } };
  expect(examineDebianClusters(postgres, join(root, "etc"))).toHaveLength(count);
});

function configOf(instance: string | null, address: string, postgres: string) {
  const text = `[api]\nlisten = "${address}:8008"\n[peer]\nlisten = "${address}:8009"\n[postgres]\n${postgres}`;
  const config = parseMemberConfig(text, {}, { hostName: "m1", firstAddress: "10.0.0.1", instance });
  if (!config.ok) throw new Error(config.error.join());
  return config.value;
}

test.each([
  ['listen = "10.0.0.2:5433"\ndata-dir = "/pg/a2"', []],
  ['listen = "10.0.0.2:5433"\ndata-dir = "/pg/a/b"', ["postgres.data-dir", "supervisor.socket"]],
  ['listen = "10.0.0.2:5432"\ndata-dir = "/pg/b"', ["postgres.socket-dir"]],
  ['listen = "*:5432"\ndata-dir = "/pg/b"\nsocket-dir = "/run/b"', ["postgres.listen"]],
  ['listen = "10.0.0.2:5433"\ndata-dir = "/pg/b"\nbackup-dir = "/backup"', ["postgres.backup-dir"]],
])("what a second cluster shares with the first: %j", (postgres, keys) => {
  const first = configOf(
    null,
    "10.0.0.1",
    'listen = "10.0.0.1:5432"\ndata-dir = "/pg/a"\nbackup-dir = "/backup"',
  );
  const shared = sharedBy(configOf("b", "10.0.0.2", postgres), first);
  expect(shared.map((each) => /\((.*)\)/.exec(each)?.[1])).toEqual(keys);
});

test("only a file of the template unit has another default data-dir", () => {
  const files = ["clusters/b.toml", "clusters/b.toml~", "clusters/.b.toml", "b.toml"];
  expect(files.map((file) => instanceOf(`/etc/guacamole/${file}`))).toEqual(["b", null, null, null]);
});
