/** guacamole's files in a data directory: who may read them, and that the guard comes back. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { PostgresConfig } from "../../../src/config/config.ts";
import { examineFormerStartMethods } from "../../../src/doctor/former-service.ts";
import {
  installStagedConfigFiles,
  renderAdoptedConfigFiles,
  replaceKeepingOriginal,
  stageAdoptedConfigFiles,
} from "../../../src/postgres/adopt/base-file.ts";
import { guardPointerFileOf, isDataGuarded, writeGuard } from "../../../src/postgres/adopt/start-guard.ts";
import { ensureStandbySignal, markDataDirectory } from "../../../src/postgres/data-directory.ts";
import { createDataDirectory, touchDataFile } from "../../../src/postgres/data-files.ts";
import { StartGuardManager } from "../../../src/supervisor/former-service/start-guard-manager.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { stderrLog } from "../../support/postgres/postgres-clock.ts";
import { stateOf } from "../api/fixture.ts";

const ROOT = mkdtempSync(join(tmpdir(), "guacamole-data-files-"));
let umask = 0;
// As in the supervisor.
beforeAll(() => {
  umask = process.umask(0o077);
});
afterAll(() => {
  process.umask(umask);
  rmSync(ROOT, { recursive: true });
});

const modeOf = (path: string) => statSync(path).mode & 0o777;

function takenOver(name: string, mode: number, fileMode = mode & 0o640) {
  const paths = statePaths(join(ROOT, name));
  const inside = (file: string) => join(paths.dataDirectory, file);
  for (const directory of [paths.dataDirectory, paths.stateDirectory]) mkdirSync(directory);
  chmodSync(paths.dataDirectory, mode);
  for (const file of ["postgresql.conf", "postgresql.auto.conf"].map(inside)) {
    writeFileSync(file, "primary_conninfo = 'password=secret'\n");
    chmodSync(file, fileMode);
  }
  const baseFile = () => readFileSync(join(paths.dataDirectory, "postgresql.conf"), "utf8");
  const former = baseFile();
  stageAdoptedConfigFiles(
    paths,
    renderAdoptedConfigFiles([{ name: "password_encryption", value: "md5", source: "file" }], []),
  );
  expect(baseFile()).toBe(former);
  installStagedConfigFiles(paths);
  expect(baseFile()).toContain("md5");
  markDataDirectory(paths.dataDirectory, stateOf().clusterId);
  writeGuard(paths);
  return { paths, inside };
}

test.each([
  [0o700, 0o600],
  [0o750, 0o640],
])("files follow the mode of the directory (%d)", (mode, fileMode) => {
  const { paths, inside } = takenOver(`mode-${mode}`, mode);
  ensureStandbySignal(paths.dataDirectory);
  touchDataFile(inside("promote"));
  const names = readdirSync(paths.dataDirectory);
  expect(names.filter((name) => modeOf(inside(name)) !== fileMode)).toEqual([]);
  createDataDirectory(inside("pg_wal"), paths.dataDirectory);
  expect(modeOf(inside("pg_wal"))).toBe(mode);
});

test("a secret is not opened to the group", () => {
  const closed = takenOver("closed", 0o750, 0o600);
  expect(modeOf(closed.inside("postgresql.auto.conf.before-guacamole"))).toBe(0o600);
  const file = takenOver("from-elsewhere", 0o750).inside("postgresql.conf");
  replaceKeepingOriginal(file, "archive_command = 'send --password secret'\n");
  expect(modeOf(file)).toBe(0o600);
});

test("a guard that was taken away is a warning, until it is written again into the file at rest", async () => {
  const { paths, inside } = takenOver("replaced", 0o700);
  const warnings = () => examineFormerStartMethods({ dataDir: paths.dataDirectory } as PostgresConfig);
  const keeper = new StartGuardManager(paths, stderrLog);
  keeper.ensure();
  const template = Buffer.from("# caf\xe9\nport = 1\n", "latin1");
  const file = inside("postgresql.conf");
  for (const takeAway of [
    () => rmSync(guardPointerFileOf(paths.dataDirectory)),
    () => writeFileSync(file, readFileSync(file, "utf8").replace("include_if", "#include_if")),
    () => writeFileSync(file, template),
  ]) {
    takeAway();
    await keeper.check(() => true);
    expect(await warnings()).toMatchObject([{ state: "doubtful" }]);
    await keeper.check(() => true);
    expect(await isDataGuarded(paths)).toBe(true);
    expect(await warnings()).toEqual([]);
  }
  expect(readFileSync(file).subarray(0, template.length)).toEqual(template);
});

test("only guacamole's own, complete options are cut off postmaster.opts, and the file is neither made nor removed", async () => {
  const { paths, inside } = takenOver("options", 0o700);
  const keeper = new StartGuardManager(paths, stderrLog);
  keeper.ensure();
  const file = inside("postmaster.opts");
  await keeper.cleanPostmasterOpts();
  expect(readdirSync(paths.dataDirectory)).not.toContain("postmaster.opts");
  const program = "/opt/caf\u00e9 15/postgres";
  const own = `${program} "-c" "config_file=${paths.configFile}" "-c" "port=5432"`;
  const others = `${program} "-c" "config_file=/etc/postgresql/15/main/postgresql.conf"\n`;
  for (const [before, after] of [
    [own, own],
    [others, others],
    [`${own}\n`, `${program}\n`],
  ] as const) {
    writeFileSync(file, before);
    await keeper.check(() => true);
    expect(readFileSync(file, "utf8")).toBe(after);
  }
});
