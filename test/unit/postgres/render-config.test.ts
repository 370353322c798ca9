import { describe, expect, test } from "bun:test";
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import {
  FIXED_PARAMETERS,
  isAdminOnly,
  isFixedValue,
  whyManagedByGuacamole,
} from "../../../src/cluster/parameters/parameter-rules.ts";
import { parametersOf } from "../../../src/cluster/parameters/parameters.ts";
import { renderHba, renderIdent } from "../../../src/postgres/hba/render-hba.ts";
import {
  type ConfigPaths,
  forbiddenInAutoConf,
  hashSettings,
  managedParameterValues,
  renderCommandLine,
  renderPostgresqlConf,
} from "../../../src/postgres/parameters/render-config.ts";
import { wording } from "../../support/wording/wording.ts";

const SETTINGS: ManagedSettings = {
  memberName: "m1",
  clusterId: "11111111-2222-4333-8444-555555555555" as ClusterId,
  listenAddresses: "127.0.0.1",
  port: 5432,
  socketDirectory: "/run/postgresql",
  upstream: { host: "10.0.0.2", port: 5433 },
  synchronousStandbyNames: { k: 1, names: ["m3", "m2"] },
};

const PLACES: ConfigPaths = {
  dataDirectory: "/data/it's here",
  configFile: "/state/postgresql.conf",
  hbaFile: "/state/pg_hba.conf",
  identFile: "/state/pg_ident.conf",
  caFile: "/state/ca.crt",
  certificateFile: "/state/server.crt",
  keyFile: "/state/server.key",
  revocationsFile: null,
  upstreamFiles: {
    caFile: "/state/ca.crt",
    certificateFile: "/state/server.crt",
    keyFile: "/state/upstream-7.key",
    passwordFile: "/state/member.pgpass",
  },
  major: 17,
  superuserSystemUsers: ["root", "postgres", "root"],
};

const conf = (changes: Partial<ManagedSettings> = {}, places = PLACES): string =>
  renderPostgresqlConf({ ...SETTINGS, ...changes }, places);

test("in FIPS mode, PostgreSQL 18 gets a default without X25519, which the base file can override", () => {
  expect(conf({}, { ...PLACES, major: 18, isFipsMode: true })).toMatch(
    /^ssl_groups = 'prime256v1'$.*^include_if_exists/ms,
  );
  expect(conf({}, { ...PLACES, major: 17, isFipsMode: true })).not.toContain("ssl_groups");
  expect(conf({}, { ...PLACES, major: 18 })).not.toContain("ssl_groups");
});

describe("the parameters of the spec", () => {
  const wanted = { ...SETTINGS, parameters: { work_mem: "64MB", "app.motto": "it's\\me", fsync: "off" } };

  test("come after the base file and before guacamole's own, in alphabetical order", () => {
    const lines = renderPostgresqlConf(wanted, PLACES).split("\n");
    const at = (text: string) => lines.findIndex((line) => line.startsWith(text));
    expect(at("app.motto = 'it''s\\\\me'")).toBeGreaterThan(at("include_if_exists"));
    expect(at("work_mem = '64MB'")).toBe(at("app.motto") + 2);
    expect(lines.lastIndexOf("fsync = 'on'")).toBeGreaterThan(at("fsync = 'off'"));
    expect(conf()).not.toContain(wording("configured-for-cluster-role"));
  });

  test("are part of the hash, which is unchanged if there are none", () => {
    expect(hashSettings(wanted)).not.toBe(hashSettings(SETTINGS));
    const { parameters } = wanted;
    const turned = Object.fromEntries(Object.entries(parameters).reverse());
    expect(hashSettings({ ...SETTINGS, parameters: turned })).toBe(hashSettings(wanted));
    // As every release makes it: a supervisor that stayed says the same.
    expect(hashSettings(SETTINGS)).toBe("cb8e37e288b17a77");
  });

  test("are accepted as set anyway only with the value that every server gets, in every role and mode", () => {
    for (const upstream of [null, { host: "10.0.0.2", port: 5432 }])
      for (const synchronousStandbyNames of [null, { k: 1, names: ["m2"] }]) {
        const owned = managedParameterValues({ ...SETTINGS, upstream, synchronousStandbyNames }, PLACES);
        expect(
          FIXED_PARAMETERS.flatMap(({ names }) => names).filter(
            (name) => !isFixedValue(name, owned.get(name) ?? ""),
          ),
        ).toEqual([]);
      }
  });

  test("never include guacamole's own: the list of refused parameters is the list of written ones", () => {
    const owned = [...managedParameterValues(SETTINGS, { ...PLACES, major: 15 }).keys()];
    // Operators set it for guacamole, which gives PostgreSQL none.
    expect(owned.filter((name) => whyManagedByGuacamole(name) === null)).toEqual(["restore_command"]);
    expect(isAdminOnly("restore_command")).toBe(true);
    expect(forbiddenInAutoConf(wanted, PLACES).has("work_mem")).toBe(true);
  });
});

describe("postgresql.conf", () => {
  test("has guacamole's parameters after the base file, and defaults before it", () => {
    const lines = conf().split("\n");
    const include = lines.indexOf("include_if_exists = '/data/it''s here/postgresql.conf'");
    expect(include).toBeGreaterThan(lines.indexOf("wal_level = 'replica'"));
    expect(include).toBeLessThan(lines.indexOf("synchronous_commit = 'on'"));
  });

  test("connects to the primary by certificate, with the key of its epoch, and without a password", () => {
    const line = conf()
      .split("\n")
      .find((text) => text.startsWith("primary_conninfo"));
    expect(line).toContain("host=''10.0.0.2'' port=''5433'' user=''guacamole_replicator''");
    expect(line).toContain("application_name=''m1'' sslmode=''verify-ca''");
    expect(line).toContain("sslkey=''/state/upstream-7.key''");
    expect(line).not.toContain("pass");
  });

  test("has no connection without a primary", () => {
    expect(conf({ upstream: null })).toContain("primary_conninfo = ''\n");
  });

  test("has the cohort's rule, quoted and sorted; no rule means asynchronous", () => {
    expect(conf()).toContain(`synchronous_standby_names = 'ANY 1 ("m2","m3")'`);
    expect(conf({ synchronousStandbyNames: null })).toContain("synchronous_standby_names = ''");
  });

  test("sets promote_trigger_file for PostgreSQL 15, so that nobody else can promote it", () => {
    expect(conf({}, { ...PLACES, major: 15 })).toContain("promote_trigger_file = ''");
    expect(conf({}, { ...PLACES, major: 16 })).not.toContain("promote_trigger_file");
  });
});

test("parameters that ALTER SYSTEM must not override are on the command line, and cannot be set", () => {
  const options = renderCommandLine(SETTINGS, PLACES);
  expect(options).toContain("config_file=/state/postgresql.conf");
  expect(options).toContain("port=5432");
  expect(options).toContain("ssl=on");
  const owned = managedParameterValues(SETTINGS, PLACES);
  for (const name of [
    "port",
    "primary_conninfo",
    "restore_command",
    "synchronous_commit",
    "data_directory",
  ]) {
    expect(owned.has(name)).toBe(true);
  }
  expect(owned.has("work_mem")).toBe(false);
});

test("ALTER SYSTEM may override the spec only if the policy allows it, and never guacamole's own parameters", () => {
  const wanted: ManagedSettings = { ...SETTINGS, parameters: { work_mem: "8MB" } };
  const tolerant: ManagedSettings = { ...wanted, toleratesAlterSystem: true };
  expect(forbiddenInAutoConf(wanted, PLACES).has("work_mem")).toBe(true);
  expect(forbiddenInAutoConf(tolerant, PLACES).has("work_mem")).toBe(false);
  expect(forbiddenInAutoConf(tolerant, PLACES).has("primary_conninfo")).toBe(true);
  expect(hashSettings(tolerant)).not.toBe(hashSettings(wanted));
});

test("pg_hba.conf accepts members by certificate only, before any rule for applications", () => {
  const rules = renderHba(null)
    .split("\n")
    .map((line) => line.split(/\s+/).join(" "));
  const cert = rules.indexOf("hostssl replication guacamole_replicator all cert map=guacamole_members");
  const reject = rules.indexOf("host all guacamole_replicator,guacamole_link all reject");
  const applications = rules.indexOf("host all all all scram-sha-256");
  expect(cert).toBeGreaterThan(0);
  expect(reject).toBeGreaterThan(cert);
  expect(applications).toBeGreaterThan(reject);
});

test("the spec's rules replace the default ones for applications, and come after guacamole's own", () => {
  const rules = renderHba({ hba: ["# theirs", "host all all all reject"] }).split("\n");
  expect(rules.indexOf("host all all all reject")).toBe(rules.indexOf("# theirs") + 1);
  expect(rules.findIndex((line) => /cert +map=guacamole_members/.test(line))).toBeGreaterThan(0);
  expect(rules.indexOf("# theirs")).toBeGreaterThan(
    rules.findLastIndex((line) => line.includes("guacamole_")),
  );
  expect(rules.some((line) => line.includes("scram-sha-256"))).toBe(false);
});

test("pg_ident.conf has each system user once for each role, and members by their certificates", () => {
  const ident = renderIdent(PLACES.superuserSystemUsers, undefined, null);
  expect(ident.match(/"root" {2}postgres\n/g)).toHaveLength(1);
  expect(ident.match(/"root" {2}guacamole_replicator\n/g)).toHaveLength(1);
  expect(ident).toContain("/^guacamole-member-[0-9a-f-]+$  guacamole_replicator");
  expect(renderIdent([], [], { identMaps: ["krb a b"] })).toContain("\nkrb a b\n");
  const id = "00000000-0000-4000-8000-000000000001" as MemberId;
  const known = renderIdent([], [id], null);
  expect(known).toContain(`\nguacamole_members  guacamole-member-${id}  guacamole_replicator\n`);
  expect(known).not.toContain("/^");
});

test("equal settings have equal hashes in any order of keys, and every change gives another hash", () => {
  const { port, ...rest } = SETTINGS;
  expect(hashSettings({ ...rest, port })).toBe(hashSettings(SETTINGS));
  expect(hashSettings({ ...SETTINGS, upstream: null })).not.toBe(hashSettings(SETTINGS));
  expect(hashSettings({ ...SETTINGS, synchronousStandbyNames: null })).not.toBe(hashSettings(SETTINGS));
  const access = { revision: 3, hba: ["local all all peer"], identMaps: [] };
  expect(hashSettings({ ...SETTINGS, access })).not.toBe(hashSettings(SETTINGS));
  expect(hashSettings({ ...SETTINGS, access: { ...access, hba: [] } })).not.toBe(
    hashSettings({ ...SETTINGS, access }),
  );
});

test("a delayed standby reads the archive, and ends at a moment only if it starts for it", () => {
  const late = { ms: 3_600_000, restoreCommand: "cp /wal/%f %p", untilMs: Date.UTC(2027, 0, 31, 14, 3) };
  const settings = { ...SETTINGS, upstream: null, late };
  const file = renderPostgresqlConf(settings, PLACES);
  expect(file).toContain("restore_command = 'cp /wal/%f %p'");
  expect(file).toContain("recovery_min_apply_delay = '3600000'");
  const line = renderCommandLine(settings, PLACES);
  expect(line).toContain("recovery_target_time=2027-01-31 14:03:00.000+00:00");
  expect(line).toContain("recovery_target_action=pause");
  expect(line).toContain("recovery_min_apply_delay=0");
  expect(hashSettings(settings)).not.toBe(hashSettings({ ...SETTINGS, upstream: null }));
});

test("no base file and no spec of an earlier release has consumers wait for a slot", () => {
  const owned = managedParameterValues(SETTINGS, { ...PLACES, major: 17 });
  expect([owned.get("synchronized_standby_slots"), owned.get("sync_replication_slots")]).toEqual(["", "off"]);
  // PostgreSQL 16 does not start with a parameter that it does not know.
  expect(managedParameterValues(SETTINGS, { ...PLACES, major: 16 }).has("sync_replication_slots")).toBe(
    false,
  );
  const cluster = { synchronized_standby_slots: "standby2", work_mem: "7MB" };
  expect(parametersOf({ cluster }, "m1" as MemberId, "primary")).toEqual({ work_mem: "7MB" });
});

test("while workers are held, every other library is found where it was", () => {
  const pathOf = (changes: Partial<ManagedSettings>, baseLibraryPath: string | null) =>
    conf({ holdsWorkers: true, ...changes }, { ...PLACES, baseLibraryPath })
      .split("\n")
      .findLast((line) => line.startsWith("dynamic_library_path"));
  expect(pathOf({}, null)).toEndWith("their-pause:$libdir'");
  expect(pathOf({}, "/base:$libdir")).toEndWith("their-pause:/base:$libdir'");
  expect(pathOf({ parameters: { dynamic_library_path: "/set" } }, "/base")).toEndWith("their-pause:/set'");
});

test("a primary that stops waits for its standbys, on the majors that could be told not to", () => {
  const timeoutOn = (major: number) =>
    managedParameterValues(SETTINGS, { ...PLACES, major }).get("wal_sender_shutdown_timeout");
  expect([18, 19].map(timeoutOn)).toEqual([undefined, "-1"]);
  const cluster = { wal_sender_shutdown_timeout: "0", work_mem: "7MB" };
  expect(parametersOf({ cluster }, "m1" as MemberId, "primary")).toEqual({ work_mem: "7MB" });
});

test("a closed server rejects applications first, and gets only the configured rules for replication", () => {
  const hba = [
    "host all app all radius radiusservers=auth.example",
    "host replication barman all scram-sha-256",
  ];
  const rules = renderHba({ hba }, [], false, false, false, true).trimEnd().split("\n");
  expect(
    rules
      .filter((line) => /^\w/.test(line))
      .slice(-3)
      .map((line) => line.replace(/ +/g, " ")),
  ).toEqual(["local all all reject", "host all all all reject", "host replication barman all scram-sha-256"]);
});
