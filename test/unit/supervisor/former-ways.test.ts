/** What else starts the PostgreSQL of a data directory is found, however it is written. */
import { afterAll, describe, expect, test } from "bun:test";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import {
  type FormerStartMethods,
  hazardsNeedingAdministrator,
  remainingStartHazards,
} from "../../../src/cluster/adopt/former-starts.ts";
import { planFormerStarts } from "../../../src/cluster/adopt/plan-former-starts.ts";
import {
  formerConfigurationsOf,
  giveToDebian,
  removeStartGuards,
} from "../../../src/host/adopt/release-former.ts";
import { isGuarded } from "../../../src/postgres/adopt/start-guard.ts";
import { markDataDirectory } from "../../../src/postgres/data-directory.ts";
import { quoteSetting } from "../../../src/postgres/parameters/render-config.ts";
import {
  disableConfiguration,
  enableStartConf,
  findExternalConfigurations,
  textWithoutStartGuard,
} from "../../../src/supervisor/former-service/configurations.ts";
import {
  debianFilesFingerprint,
  debianPurgeRisks,
  protectFromDebianPurge,
} from "../../../src/supervisor/former-service/debian-purge.ts";
import {
  ensureFormerStartMethodsDisabled,
  recordFormerStartMethods,
} from "../../../src/supervisor/former-service/disable-start-methods.ts";
import { readSettings } from "../../../src/supervisor/former-service/foreign-files.ts";
import {
  managerCommandOf,
  mayManageDataDirectory,
} from "../../../src/supervisor/former-service/manager-command.ts";
import { formerUnitsIn, type UnitCriteria } from "../../../src/supervisor/former-service/units.ts";
import { findLockHolder } from "../../../src/supervisor/process/lock-holder.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { NO_FORMER_WAYS } from "../../support/adopt/host-facts.ts";
import { takeoverOf } from "../../support/adopt/takeover.ts";
import { MountNamespace } from "../../support/hosts/mount-namespace.ts";
import { realClock, stderrLog } from "../../support/postgres/postgres-clock.ts";
import { regex, verbatim, wording } from "../../support/wording/wording.ts";
import { stateOf } from "../api/fixture.ts";

const ROOT = mkdtempSync(join(tmpdir(), "guacamole-former-"));
afterAll(() => rmSync(ROOT, { recursive: true }));

function write(path: string, text: string | Uint8Array): string {
  const file = join(ROOT, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  return file;
}

const DATA = dirname(write("data/PG_VERSION", "15\n"));
const AS_ROOT = wording("as-root");
const OURS = write("patroni/ours.yml", `postgresql:\n  data_dir: ${DATA}/\n`);
const OTHER = write("other.yml", `postgresql:\n  data_dir: ${DATA}2\n`);

describe("a manager's process", () => {
  const manages = (line: string, environment: Readonly<Record<string, string>> | null = {}) => {
    const command = managerCommandOf(line.split(" "));
    const known = environment === null ? null : new Map(Object.entries(environment));
    const around = {
      environment: known,
      directory: known === null ? null : ROOT,
      root: "/",
      isRunning: true,
    };
    return command !== null && mayManageDataDirectory(command, around, DATA);
  };

  test.each([
    "patroni",
    "/usr/bin/python3 -s /usr/bin/patroni",
    "/opt/venv/bin/python3.12 -u -W ignore -X utf8 -Wdefault /opt/venv/bin/patroni",
    "python3 -m patroni",
    "python3 -Esmpatroni",
    "python -m patroni.__main__",
    "/usr/libexec/platform-python /src/patroni.py",
  ])("is found as '%s', by its configuration", (program) => {
    expect(manages(`${program} ${OURS}`)).toBe(true);
    expect(manages(`${program} ${OTHER}`)).toBe(false);
  });

  test("is not taken for a program that only names it", () => {
    for (const line of ["less patroni", "python3 /usr/bin/patronictl list", "python3 -m pip install patroni"])
      expect(manages(line)).toBe(false);
  });

  test("has its configuration in a directory, at a relative path, or in its environment", () => {
    write("relative.yml", "postgresql: {data_dir: data}\n");
    for (const path of ["patroni", "patroni/ours.yml", "relative.yml"])
      expect(manages(`patroni ${path}`)).toBe(true);
    expect(manages("patroni other.yml")).toBe(false);
    expect(manages("patroni other.yml", { PATRONI_POSTGRESQL_DATA_DIR: DATA })).toBe(true);
    expect(manages("patroni", { PATRONI_CONFIGURATION: readFileSync(OURS, "utf8") })).toBe(true);
    expect(manages("patroni", { PATRONI_CONFIGURATION: readFileSync(OTHER, "utf8") })).toBe(false);
  });

  test("counts where its data directory is not known", () => {
    expect(manages("patroni other.yml", null)).toBe(true);
    expect(manages("patroni /removed.yml")).toBe(true);
    expect(manages("repmgrd")).toBe(true);
  });

  test("is repmgrd or pg_autoctl", () => {
    write("repmgr.conf", `node_id=1\ndata_directory='${DATA}'\n`);
    write("repmgr2.conf", `data_directory='${DATA}2'\n`);
    expect(manages("/usr/bin/repmgrd --config-file=repmgr.conf")).toBe(true);
    expect(manages("/usr/bin/repmgrd -f repmgr2.conf")).toBe(false);
    expect(manages("pg_autoctl run", { PGDATA: DATA })).toBe(true);
    expect(manages(`pg_autoctl run --pgdata ${DATA}2`, { PGDATA: DATA })).toBe(false);
  });
});

describe("a unit of systemd", () => {
  /** What root is told to do, for a unit as `systemctl show` has it. */
  function remedies(
    start: string,
    more: Readonly<Record<string, string>> = {},
    signs: Partial<UnitCriteria> = {},
  ) {
    const properties = {
      ExecStart: `{ path=${start.split(" ")[0]} ; argv[]=${start} ; ignore_errors=no ; pid=0 }`,
      Id: "db.service",
      LoadState: "loaded",
      ActiveState: "active",
      UnitFileState: "enabled",
      WantedBy: "multi-user.target",
      FragmentPath: "/usr/lib/systemd/system/db.service",
      Restart: "no",
      MainPID: "7",
      ...more,
    };
    const shown = Object.entries(properties).map(([name, value]) => `${name}=${value}\n`);
    const configFiles = ["/etc/postgresql/15/main/postgresql.conf"];
    const all = { dataDirectory: DATA, configFiles, known: [], server: null, ...signs };
    const units = formerUnitsIn(`Id=cron.service\n\n${shown.join("")}`, all);
    return hazardsNeedingAdministrator({ ...NO_FORMER_WAYS, units }).map(({ remedy }) =>
      remedy.replace(regex`.*${AS_ROOT}`, ""),
    );
  }
  const DISABLE = ["systemctl disable db.service"];
  const MASK = ["systemctl mask db.service"];
  const DISABLED = { UnitFileState: "disabled", WantedBy: "" };
  const SERVER = `/usr/pgsql-17/bin/postgres -D ${DATA}`;

  test("is in the way while it is enabled, and starts this directory", () => {
    const redHat = "/usr/bin/postmaster -D $" + "{PGDATA}";
    expect(remedies(redHat, { Environment: `PG_OOM_ADJUST_VALUE=0 PGDATA=${DATA}` })).toEqual(DISABLE);
    expect(remedies(redHat, { Environment: `PGDATA=${DATA}2` })).toEqual([]);
    const file = write("sysconfig", `PGDATA="${DATA}"\n`);
    expect(remedies("/bin/pg_ctl start", { EnvironmentFiles: `${file} (ignore_errors=yes)` })).toEqual(
      DISABLE,
    );
    expect(remedies(`/bin/su postgres -c pg_ctl -D ${DATA} start`)).toEqual(DISABLE);
    expect(remedies("/usr/bin/pg_ctlcluster 15 main start")).toEqual(DISABLE);
    const script = write("start.sh", `#!/bin/sh\nDATA=${DATA}\nsu - postgres -c "pg_ctl start -D '$DATA'"\n`);
    expect(remedies(script)).toEqual(DISABLE);
    expect(remedies(SERVER, DISABLED)).toEqual([]);
    expect(remedies(SERVER, { LoadState: "masked" })).toEqual([]);
  });

  test("is not, if it only works with the directory", () => {
    for (const start of [`/bin/pg_ctl reload -D ${DATA}`, `/bin/sudo -u postgres pg_basebackup -D ${DATA}`])
      expect(remedies(start)).toEqual([]);
    expect(remedies("/usr/bin/vip-manager --manager-type patroni")).toEqual([]);
  });

  test("is known by its server, unless somebody started that by hand from it", () => {
    expect(remedies("/opt/start", {}, { server: { unit: "db.service", pids: [7, 1] } })).toEqual(DISABLE);
    expect(remedies("/usr/sbin/sshd", {}, { server: { unit: "db.service", pids: [8, 1] } })).toEqual([]);
  });

  test("is masked if disabling it is not enough", () => {
    expect(remedies(SERVER, { ...DISABLED, Restart: "on-failure" })).toEqual(MASK);
    expect(
      remedies(SERVER, { ...DISABLED, RemainAfterExit: "yes", ExecStop: "{ path=/bin/pg_ctl }" }),
    ).toEqual(MASK);
    expect(remedies(SERVER, { RequiredBy: "shop.service" })).toEqual(MASK);
    expect(remedies(SERVER, { ...DISABLED, ActiveState: "inactive", Restart: "always" })).toEqual([]);
  });

  test("of Debian's obeys start.conf, and is never masked", () => {
    const start = "/usr/bin/pg_ctlcluster --skip-systemctl-redirect 15-main start";
    const debians = { Id: "postgresql@15-main.service", WantedBy: "postgresql.service" };
    expect(remedies(start, debians)).toEqual([]);
    expect(remedies(start, { ...debians, Restart: "on-failure" }).join()).toContain("Restart=no");
  });

  test("of a stopped Patroni counts while it is enabled and has a configuration", () => {
    const stopped = { ActiveState: "inactive" };
    expect(remedies(`/usr/bin/patroni ${OURS}`, stopped)).toEqual(DISABLE);
    expect(remedies(`/usr/bin/patroni ${OURS}`, DISABLED)).toEqual([
      verbatim("systemctl disable db.service && systemctl stop db.service"),
    ]);
    expect(remedies(`/usr/bin/patroni ${OTHER}`, stopped)).toEqual([]);
    expect(remedies(`/usr/bin/patroni ${ROOT}/missing.yml`, stopped)).toEqual([]);
  });
});

describe("a former configuration", () => {
  /** A host of its own, with Debian's cluster 15/main. */
  function debianHost(name: string, start: string | null = "# How it starts.\nauto\n") {
    const paths = statePaths(join(ROOT, name, "main"));
    mkdirSync(paths.stateDirectory, { recursive: true });
    const text = Buffer.from(`# caf\xe9\ninclude 'postgresql.base.conf'\n`, "latin1");
    const file = write(`${name}/etc/15/main/postgresql.conf`, text);
    write(
      `${name}/etc/15/main/postgresql.base.conf`,
      `data_directory = ${quoteSetting(paths.dataDirectory)} # here\n`,
    );
    write(`${name}/etc/15/other/postgresql.conf`, `data_directory = '${paths.dataDirectory}2'\n`);
    if (start !== null) write(`${name}/etc/15/main/start.conf`, start);
    const find = () => findExternalConfigurations(paths, [], join(ROOT, name, "etc"));
    const ways = (): FormerStartMethods => ({ ...NO_FORMER_WAYS, configurations: find() });
    return { paths, file, text, find, ways };
  }

  test.each([
    ["auto", "# How it starts.\nauto\n"],
    ["auto", null],
    ["manual", "manual # Patroni starts it\n"],
  ] as const)("of Debian's is found without data, closed, and opened as %s again", (mode, start) => {
    const { paths, file, text, find, ways } = debianHost(`closed-${start?.length}`, start);
    expect(find()).toMatchObject([{ file, isGuarded: false, start: { mode } }]);
    const { mode: before } = statSync(file);
    expect(remainingStartHazards(ways(), true)).toHaveLength(2);
    for (const _ of [1, 2]) for (const found of find()) disableConfiguration(paths, found);
    expect(find()).toMatchObject([{ isGuarded: true, start: { mode: "disabled" } }]);
    expect(remainingStartHazards(ways(), true)).toEqual([]);
    expect(statSync(file).mode).toBe(before);
    expect(textWithoutStartGuard(paths, file)).toBe(text.toString("latin1"));
    for (const found of find()) if (found.start !== null) enableStartConf(found.start);
    expect(find()).toMatchObject([{ start: { mode } }]);
  });

  test("that was disabled does not start at boot after a release", () => {
    const { paths, find } = debianHost("disabled", "disabled\n");
    for (const found of find()) disableConfiguration(paths, found);
    expect(find().map(({ start }) => start && enableStartConf(start))).toEqual(["manual"]);
  });

  test("is given back with its secrets in postgresql.auto.conf, and no path from a copy to the original", () => {
    const { paths, file, find } = debianHost("released");
    const auto = write("released/main/postgresql.auto.conf", "restore_command = 'by hand'\n");
    const text =
      "port = '1'\narchive_command = 'secret'\nrestore_command = 'overruled'\nprimary_conninfo = ''\n";
    for (const _ of [1, 2])
      for (const { start, ...found } of find())
        if (start !== null) giveToDebian(paths, { ...found, start }, text);
    expect(readFileSync(auto, "utf8")).toBe("restore_command = 'by hand'\narchive_command = 'secret'\n");
    const namesIn = (each: string) => [...(readSettings(each)?.settings.keys() ?? [])];
    expect(namesIn(file)).toEqual(["port", "primary_conninfo", "data_directory"]);
    expect(namesIn(join(paths.dataDirectory, "postgresql.conf"))).toEqual(["port", "primary_conninfo"]);
  });

  test("is found by the PGDATA of a server that runs", async () => {
    const { paths, file } = debianHost("by-environment");
    const program = join(ROOT, "by-environment/postgres");
    copyFileSync("/bin/cat", program);
    mkdirSync(paths.dataDirectory);
    const env = { PGDATA: dirname(file) };
    await using server = Bun.spawn([program], { cwd: paths.dataDirectory, env, stdin: "pipe" });
    // The kernel shows the name and the environment of a process only a moment after its start.
    await server.stdin.write("running\n");
    await server.stdout.getReader().read();
    write("by-environment/main/postmaster.pid", `${server.pid}\n`);
    expect(findExternalConfigurations(paths, [])).toMatchObject([{ file }]);
  });

  test("gets no guard where guacamole's server reads it, too", () => {
    const { paths, file, text, find } = debianHost("linked");
    write("linked/main/postgresql.conf", `include = '${file}'\n`);
    // As after a release: the next takeover replaces that file.
    expect(find()).toMatchObject([{ isGuarded: false }]);
    markDataDirectory(paths.dataDirectory, stateOf().clusterId);
    for (const found of find()) disableConfiguration(paths, found);
    expect(readFileSync(file)).toEqual(text);
    expect(find()).toMatchObject([{ start: { mode: "disabled" } }]);
  });

  test("is closed at the next start, if the takeover was interrupted after it marked the data", async () => {
    const { paths, file, text } = debianHost("interrupted");
    const options = write("interrupted/main/postmaster.opts", `postgres "-c" "config_file=${file}"\n`);
    await recordFormerStartMethods(paths);
    expect(readFileSync(file)).toEqual(text);
    markDataDirectory(paths.dataDirectory, stateOf().clusterId);
    rmSync(options);
    const start = () => ensureFormerStartMethodsDisabled({ paths, clock: realClock, log: stderrLog });
    await start();
    expect(findExternalConfigurations(paths, [file])).toMatchObject([
      { isGuarded: true, start: { mode: "disabled" } },
    ]);
    // What its owner opens later stays open, and is a warning.
    write("interrupted/etc/15/main/start.conf", "auto\n");
    await start();
    expect(findExternalConfigurations(paths, [file])).toMatchObject([{ start: { mode: "auto" } }]);
  });

  test("that guacamole may not write is an obstacle, whose commands close it", () => {
    const { ways } = debianHost("it's read-only");
    const readOnly = (): FormerStartMethods => ({
      ...ways(),
      guardLine: `include_if_exists = '${ROOT}/it''s read-only/main.guacamole/guard-former.conf'`,
      configurations: ways().configurations.map((each) => ({
        ...each,
        isWritable: false,
        start: each.start === null ? null : { ...each.start, isWritable: false },
      })),
    });
    const plan = () => planFormerStarts(takeoverOf({}, [null, null], [{}, {}, { former: readOnly() }]));
    const { obstacles = [], changes = [] } = plan();
    expect(changes.filter(({ member }) => member !== null)).toEqual([]);
    expect(obstacles).toHaveLength(2);
    for (const obstacle of obstacles)
      expect(
        Bun.spawnSync([
          "sh",
          "-c",
          obstacle.replace(regex`^${wording("former-ways-on", "m3")}.*${AS_ROOT}`, ""),
        ]).exitCode,
      ).toBe(0);
    expect(plan().obstacles).toEqual([]);
    expect(ways().configurations.map(({ start }) => start && enableStartConf(start))).toEqual(["auto"]);
  });
});

describe("Debian's packaging", () => {
  /** The cluster's data is in the usual place of Debian's cluster 15/main. @param configure gives that cluster's file its text. */
  function host(name: string, configure = (data: string) => `data_directory = ${quoteSetting(data)}\n`) {
    const debian = { configurations: join(ROOT, name, "etc"), data: join(ROOT, name, "lib") };
    const paths = statePaths(dirname(write(`${name}/lib/15/main/PG_VERSION`, "15\n")));
    mkdirSync(paths.stateDirectory);
    markDataDirectory(paths.dataDirectory, stateOf().clusterId);
    const file = write(`${name}/etc/15/main/postgresql.conf`, configure(paths.dataDirectory));
    const [reach, keep] = [
      () => debianPurgeRisks(paths, debian),
      () => protectFromDebianPurge(paths, debian),
    ];
    const mend = () =>
      Bun.spawnSync(["sh", "-c", reach()[0]?.remedy.replace(AS_ROOT, "") ?? "false"]).exitCode;
    return { debian, paths, file, pgdata: join(dirname(file), "pgdata"), reach, keep, mend };
  }

  test.each([
    ["by its setting", undefined, false],
    ["by a link", () => "port = 5433\n", true],
  ] as const)(
    "loses data that it knows %s, and has it back after a release",
    async (name, configure, isLinked) => {
      const { debian, paths, file, pgdata, reach, keep } = host(name, configure);
      if (isLinked) symlinkSync(paths.dataDirectory, pgdata);
      expect(reach()).toHaveLength(1);
      keep();
      expect(reach()).toEqual([]);
      // Nothing was taken over, so no clone waits for former services.
      expect(isGuarded(paths)).toBe(false);
      const stamp = await debianFilesFingerprint(paths, debian);
      keep();
      expect(await debianFilesFingerprint(paths, debian)).toBe(stamp);
      const former = formerConfigurationsOf(paths, debian.configurations).debian;
      if (former !== null) giveToDebian(paths, former, "");
      expect(readSettings(file)?.settings.get("data_directory")).toBe(paths.dataDirectory);
      expect(existsSync(pgdata)).toBe(false);
    },
  );

  test("loses data that a line behind the guard names, by itself or by the warning's command", () => {
    for (const how of ["keep", "mend"] as const) {
      const { paths, file, pgdata, reach, ...ways } = host(`overruled by ${how}`);
      ways.keep();
      writeFileSync(file, `data_directory = ${quoteSetting(paths.dataDirectory)}\n`, { flag: "a" });
      rmSync(pgdata);
      expect(reach()).toHaveLength(1);
      ways[how]();
      expect(reach()).toEqual([]);
    }
  });

  test("keeps a cluster with other data, whose purge would go by its name", () => {
    const { file, reach, keep } = host("moved", () => "data_directory = '/elsewhere'\n");
    expect(reach()).toHaveLength(1);
    keep();
    expect(reach()).toEqual([]);
    expect(readFileSync(file, "utf8")).toBe("data_directory = '/elsewhere'\n");
    expect(existsSync(join(dirname(file), "start.conf"))).toBe(false);
  });

  test("loses a directory that only has the data inside it", () => {
    const { debian, paths, file, reach, keep } = host(
      "around",
      (data) => `data_directory = ${quoteSetting(dirname(data))}\n`,
    );
    keep();
    expect(reach()).toEqual([]);
    expect(readSettings(file)?.settings.get("data_directory")).toStartWith(paths.stateDirectory);
    expect(formerConfigurationsOf(paths, debian.configurations).debian).toBeNull();
  });

  test.each([
    ["pg_wal", "15", 1],
    ["pg_tblspc/1", "15", 1],
    ["pg_tblspc/1", "14", 0],
  ])(
    "keeps a cluster with other data and the same %s, of PostgreSQL %s: %d warnings",
    (link, major, count) => {
      const name = `shares ${link} ${major}`;
      const other = dirname(write(`${name}/other/PG_VERSION`, `${major}\n`));
      const text = `data_directory = ${quoteSetting(other)}\n`;
      const { paths, file, reach, keep } = host(name, () => text);
      for (const version of ["14", "15"]) write(`${name}/disk/PG_${version}_1/1`, "");
      for (const directory of [other, paths.dataDirectory]) {
        mkdirSync(join(directory, "pg_tblspc"));
        symlinkSync(join(ROOT, name, "disk"), join(directory, link));
      }
      keep();
      expect(reach()).toHaveLength(count);
      expect(readFileSync(file, "utf8")).toBe(text);
    },
  );

  test("is a warning where it cannot read the guard, or the server reads its file", () => {
    const odd = host("it's odd");
    odd.keep();
    expect([odd.mend(), odd.reach()]).toEqual([0, []]);
    const { file, keep, reach } = host("included");
    write("included/lib/15/main/postgresql.conf", `include = '${file}'\n`);
    keep();
    expect(reach()).toMatchObject([
      { remedy: expect.stringContaining(wording("this-server-uses-too-remove")) },
    ]);
  });

  test("does not get data of a newer major back", () => {
    const { debian, paths, file, keep } = host("upgraded");
    keep();
    write("upgraded/lib/15/main/PG_VERSION", "18\n");
    const former = formerConfigurationsOf(paths, debian.configurations);
    expect(former.debian).toBeNull();
    removeStartGuards(paths, former);
    expect(existsSync(file)).toBe(false);
  });
});

test.skipIf(MountNamespace.refusal() !== null)(
  "a supervisor in another container, with the same path, is not taken for this one's (needs mount namespaces)",
  async () => {
    const lockFile = write("locked/supervisor.lock", "");
    await MountNamespace.with(async (namespace) => {
      const hold = async (enter: readonly string[]) => {
        const script = 'exec 9>>"$0"; flock 9; echo ready; exec cat';
        const holder = Bun.spawn([...enter, "sh", "-c", script, lockFile], { stdin: "pipe", stdout: "pipe" });
        await holder.stdout.getReader().read();
        return holder;
      };
      const found = () => findLockHolder({ lockFile, supervisorLogFile: join(ROOT, "none") })?.pid ?? null;
      namespace.run(["mount", "-t", "tmpfs", "other", dirname(lockFile)]);
      await using _other = await hold(namespace.enter);
      expect(found()).toBeNull();
      await using own = await hold([]);
      expect(found()).toBe(own.pid);
    });
  },
);
