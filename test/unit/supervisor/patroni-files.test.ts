/** Patroni's files are found while it runs and afterwards, and their passwords stay where they are. */
import { afterEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HEALTH_CHECKS } from "../../../src/cluster/status/health.ts";
import { readPatroni, withPatroniFacts } from "../../../src/supervisor/adopt/patroni-files.ts";
import { wording } from "../../support/wording/wording.ts";
import { M1, stateOf, statusOf } from "../api/fixture.ts";

const roots: string[] = [];
afterEach(() => {
  for (const root of roots.splice(0)) rmSync(root, { recursive: true });
});

function makeHost() {
  const root = mkdtempSync(join(tmpdir(), "guacamole-patroni-"));
  roots.push(root);
  for (const name of ["data", "state", "units", "etc"]) mkdirSync(join(root, name));
  const paths = { dataDirectory: join(root, "data"), stateDirectory: join(root, "state") };
  const write = (name: string, text: string) => writeFileSync(join(root, name), text);
  write("data/patroni.dynamic.json", '{"slots": {"barman": null}}');
  const file = (dc: string, data = paths.dataDirectory) =>
    `name: pg-1\npostgresql:\n  data_dir: ${data}\n  authentication:\n    superuser: {password: secret}\ntags:\n  dc: ${dc}\n`;
  const read = () =>
    readPatroni(paths, { unitDirectories: [join(root, "units")], configLocations: [join(root, "etc")] });
  const said = () => {
    const local = read()?.local;
    return local?.ok === true ? local.value.tags.custom["dc"] : local?.error;
  };
  return { root, write, file, read, said };
}

test("a file counts only if it names the data directory, and that of the unit comes first", () => {
  const { root, write, file, read, said } = makeHost();
  write("etc/other.yml", file("other", root));
  expect(said()).toContain(wording("names-this-data-directory"));
  write("etc/config.yml", file("usual"));
  expect(read()).toMatchObject({ name: "pg-1", memberSlot: "pg_1", slots: [{ name: "barman" }] });
  write("etc/old.yml", file("old"));
  expect(said()).toContain(wording("name-this-data-directory"));
  write("own.yml", file("unit"));
  write("units/patroni.service", `[Service]\nExecStart=/opt/patroni/bin/patroni ${root}/own.yml\n`);
  expect(said()).toBe("unit");
  write("state/patroni.yml", "");
  expect(read()?.local).toMatchObject({ ok: true, value: { tags: { custom: {} } } });
});

test("what a running Patroni named is read again after it has ended, or remembered", async () => {
  const { root, write, file, read, said } = makeHost();
  write("any.conf", file("first"));
  write("patroni", "echo started; read line");
  const patroni = Bun.spawn(["/bin/sh", "patroni", "any.conf"], { cwd: root, stdin: "pipe" });
  await patroni.stdout.getReader().read();
  expect(said()).toBe("first");
  patroni.kill();
  await patroni.exited;
  write("any.conf", file("second"));
  expect(said()).toBe("second");
  expect(JSON.stringify(read()) + readFileSync(join(root, "state/patroni.json"))).not.toContain("secret");
  rmSync(join(root, "any.conf"));
  expect(said()).toBe("first");
});

test("a damaged file is named, and not quoted", () => {
  const { write, read, said } = makeHost();
  write("etc/config.yml", "password: [secret");
  write("data/patroni.dynamic.json", '{"password": secret');
  expect(said()).toContain("config.yml");
  write("etc/deep.yml", `tags: ${"[".repeat(400_000)}`);
  expect(said()).toContain("deep.yml");
  expect(read()?.dynamic.ok).toBe(false);
  expect(JSON.stringify(read())).not.toContain("secret");
});

test("a primary whose Patroni has ended without a pause answers no load balancer", () => {
  const { root, write } = makeHost();
  const paths = { dataDirectory: join(root, "data"), stateDirectory: join(root, "state") };
  const answers = (path: string, serves: "primary" | "standby", manager: string | null) => {
    const existing = withPatroniFacts({ systemIdentifier: "1", serves, manager }, paths);
    const view = {
      selfId: M1,
      self: statusOf(M1, { kind: "foreign", detail: "", existing }),
      state: stateOf({ reign: null }),
      primaryLsn: null,
      isPrimarySeen: false,
      diskMs: 0,
      hostMs: 0,
      balancing: { isExcluded: false, tags: {} },
    };
    return HEALTH_CHECKS[path]?.(view, new URLSearchParams(), null).isOk;
  };
  expect(answers("/primary", "primary", "patroni (process 7)")).toBe(true);
  expect(answers("/primary", "primary", null)).toBe(false);
  write("data/patroni.dynamic.json", '{"pause": true}');
  expect(answers("/primary", "primary", null)).toBe(true);
  expect(answers("/readiness", "standby", null)).toBe(true);
});
