import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  checkAgainstServers,
  checkNames,
  delayedEffectNoticesOf,
  isInEffect,
  namesOnlyLibrariesCanCheck,
} from "../../../../src/cluster/parameters/check-parameters.ts";
import { isAdminOnly, whyManagedByGuacamole } from "../../../../src/cluster/parameters/parameter-rules.ts";
import { normalizeValue } from "../../../../src/cluster/parameters/parameter-value.ts";
import {
  changedLayers,
  desiredParameters,
  type ParameterLayers,
  type ParameterLayersChange,
  parametersOf,
  parseParameterName,
} from "../../../../src/cluster/parameters/parameters.ts";
import type { ServerSetting } from "../../../../src/cluster/parameters/server-settings.ts";
import { id } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

function setting(name: string, over: Partial<ServerSetting> = {}): ServerSetting {
  return {
    name,
    setting: "0",
    unit: null,
    type: "integer",
    context: "user",
    min: "0",
    max: "2147483647",
    choices: null,
    source: "default",
    sourceFile: null,
    pendingRestart: false,
    inUse: null,
    description: "",
    ...over,
  };
}

const WORK_MEM = setting("work_mem", { setting: "4096", unit: "kB", min: "64" });
const BUFFERS = setting("shared_buffers", {
  unit: "8kB",
  context: "postmaster",
  min: "16",
  max: "1073741823",
});
const CONNECTIONS = setting("max_connections", {
  setting: "100",
  context: "postmaster",
  min: "1",
  max: "262143",
});
const SENDERS = setting("max_wal_senders", { setting: "10", context: "postmaster", min: "0", max: "262143" });
const TIMEOUT = setting("statement_timeout", { unit: "ms" });
const COST = setting("random_page_cost", { type: "real", setting: "4", max: "1.79769e+308" });
const JIT = setting("jit", { type: "bool", setting: "on", min: null, max: null });
const WAL_LEVEL = setting("wal_level", {
  type: "enum",
  setting: "replica",
  context: "postmaster",
  min: null,
  max: null,
  choices: ["minimal", "replica", "logical"],
});
const STYLE = setting("DateStyle", { type: "string", setting: "ISO, MDY", min: null, max: null });
const PRELOAD = setting("shared_preload_libraries", {
  type: "string",
  setting: "",
  context: "postmaster",
  min: null,
  max: null,
});
const VERSION = setting("server_version_num", { context: "internal" });

const MESSAGES = setting("client_min_messages", {
  type: "enum",
  setting: "notice",
  min: null,
  max: null,
  choices: ["debug2", "debug1", "log", "notice", "warning", "error"],
});

const value = (text: string, of: ServerSetting) => {
  const normalized = normalizeValue(text, of);
  return normalized.ok ? normalized.value : `! ${normalized.error}`;
};

describe("a parameter's value", () => {
  test.each([
    ["64MB", WORK_MEM, "65536"],
    [" 64 MB ", WORK_MEM, "65536"],
    ["65536", WORK_MEM, "65536"],
    ["0.5GB", WORK_MEM, "524288"],
    ["0x1000", WORK_MEM, "4096"],
    ["128MB", BUFFERS, "16384"],
    ["16", BUFFERS, "16"],
    ["1min", TIMEOUT, "60000"],
    ["1.5h", TIMEOUT, "5400000"],
    ["2d", TIMEOUT, "172800000"],
    ["500us", TIMEOUT, "0"],
    ["1.1", COST, "1.1"],
    ["1e1", COST, "10"],
    ["010", COST, "10"],
    ["010", TIMEOUT, "8"],
    ["tr", JIT, "on"],
    ["OFF", JIT, "off"],
    ["0", JIT, "off"],
    ["Logical", WAL_LEVEL, "logical"],
    ["archive", WAL_LEVEL, "replica"],
    ["Hot_Standby", WAL_LEVEL, "replica"],
    ["debug", MESSAGES, "debug2"],
    ["info", MESSAGES, "info"],
    ["german, dmy", STYLE, "german, dmy"],
  ] as const)("%s is read as PostgreSQL reads it", (text, of, expected) => {
    expect(value(text, of)).toBe(expected);
  });

  test.each([
    ["63kB", WORK_MEM, wording("value-range", "64", `2147483647${wording("value-unit", "kB")}`)],
    ["3TB", WORK_MEM, wording("value-range", "64", `2147483647${wording("value-unit", "kB")}`)],
    ["64mb", WORK_MEM, wording("must-have-one-of-units", "B, kB, MB, GB, TB")],
    ["1s", WORK_MEM, wording("must-have-one-of-units", "B, kB, MB, GB, TB")],
    ["lots", WORK_MEM, wording("must-be-number", wording("in-or-with-one", "kB"))],
    ["1 kB", CONNECTIONS, wording("without-unit")],
    ["-1", TIMEOUT, wording("cluster-from-to", "0")],
    ["1GB", TIMEOUT, wording("must-have-one-of-units", "us, ms, s, min, h, d")],
    ["o", JIT, wording("must-be-on-or-off")],
    ["", JIT, wording("must-be-on-or-off")],
    ["on", WAL_LEVEL, wording("parameter-value-must-be-one-of", "minimal, replica, logical")],
    ["a\nport = 1", STYLE, wording("one-line")],
    ["x".repeat(4_001), STYLE, wording("must-have-at-most-characters", "4000")],
  ] as const)(
    "%s is refused with the allowed values, and the message does not repeat it",
    (text, of, words) => {
      const said = value(text, of);
      expect(said).toStartWith("! ");
      expect(said).toContain(words);
    },
  );

  test("is equal in every unit in which it can be written", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 2047 }), (count) => {
        expect(value(`${count}GB`, WORK_MEM)).toBe(value(`${count * 1024}MB`, WORK_MEM));
        expect(value(`${count}MB`, WORK_MEM)).toBe(value(`${count * 1024}`, WORK_MEM));
        expect(value(`${count}min`, TIMEOUT)).toBe(value(`${count * 60}s`, TIMEOUT));
      }),
    );
  });

  test("is read from the server's output unchanged", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 64, max: 2_147_483_647 }), (count) => {
        expect(value(String(count), WORK_MEM)).toBe(String(count));
      }),
    );
  });

  test("of any kind is read or refused, and never becomes something else", async () => {
    const kinds = [WORK_MEM, TIMEOUT, COST, JIT, WAL_LEVEL, STYLE];
    await fc.assert(
      fc.property(fc.string(), fc.constantFrom(...kinds), (text, of) => {
        const normalized = normalizeValue(text, of);
        if (normalized.ok) expect(normalizeValue(normalized.value, of)).toEqual(normalized);
      }),
    );
  });
});

const M1 = id("m1");
const M2 = id("m2");
const LAYERS: ParameterLayers = {
  cluster: { work_mem: "1MB", jit: "off", statement_timeout: "1s" },
  primary: { work_mem: "2MB" },
  standby: { statement_timeout: "2s" },
  members: { [M2]: { work_mem: "3MB" } },
};

describe("the layers of parameters", () => {
  test("a member's value wins over its role's, and that over the cluster's", () => {
    expect(parametersOf(LAYERS, M1, "primary")).toEqual({
      jit: "off",
      statement_timeout: "1s",
      work_mem: "2MB",
    });
    expect(parametersOf(LAYERS, M1, "standby")).toEqual({
      jit: "off",
      statement_timeout: "2s",
      work_mem: "1MB",
    });
    expect(parametersOf(LAYERS, M2, "primary")).toEqual({
      jit: "off",
      statement_timeout: "1s",
      work_mem: "3MB",
    });
    expect(desiredParameters(LAYERS, M2, "standby").get("statement_timeout")).toEqual({
      value: "2s",
      from: "role",
    });
    expect(parametersOf(undefined, M1, "primary")).toBeNull();
    expect(parametersOf({}, M1, "primary")).toBeNull();
  });

  test("a change affects only what it names, and a removed value leaves nothing behind", () => {
    const change: ParameterLayersChange = {
      cluster: { jit: null, log_min_messages: "error" },
      primary: { work_mem: null },
      members: { [M1]: { work_mem: "9MB" }, [M2]: { work_mem: null } },
    };
    expect(changedLayers(LAYERS, change, [M1, M2])).toEqual({
      cluster: { log_min_messages: "error", statement_timeout: "1s", work_mem: "1MB" },
      standby: { statement_timeout: "2s" },
      members: { [M1]: { work_mem: "9MB" } },
    });
    const { members: _, ...others } = LAYERS;
    expect(changedLayers(LAYERS, {}, [M1])).toEqual(others);
  });

  test("repeating a change has no effect", async () => {
    const name = fc.constantFrom("work_mem", "jit", "a.b");
    const changes = fc.dictionary(name, fc.option(fc.constantFrom("1", "2")), { noNullPrototype: true });
    await fc.assert(
      fc.property(changes, changes, changes, (cluster, standby, own) => {
        const change = { cluster, standby, members: { [M1]: own } };
        const once = changedLayers(LAYERS, change, [M1, M2]);
        expect(changedLayers(once, change, [M1, M2])).toEqual(once);
      }),
    );
  });

  test("names have one form, and anything else is refused", () => {
    expect(parseParameterName("DateStyle")).toBe("datestyle");
    expect(parseParameterName("pg_stat_statements.max")).toBe("pg_stat_statements.max");
    for (const text of ["", "a b", "a=b", "1a", "a.", ".a", "a\nb", "include'x'", "a".repeat(64)])
      expect(parseParameterName(text)).toBeNull();
  });
});

describe("a change of parameters", () => {
  const settings = [
    WORK_MEM,
    BUFFERS,
    CONNECTIONS,
    SENDERS,
    TIMEOUT,
    JIT,
    WAL_LEVEL,
    STYLE,
    PRELOAD,
    VERSION,
  ];
  const server = (over = {}, more: readonly ServerSetting[] = []) => ({
    memberId: M1,
    memberName: "m1",
    isPrimary: true,
    answer: {
      settings: [...settings, ...more],
      prefixes: more.map(({ name }) => name.split(".")[0] ?? ""),
      fileErrors: [],
      takenOut: [],
      overrides: {},
      altered: [],
      rewritten: [],
    },
    ...over,
  });
  const issues = (change: ParameterLayersChange, servers = [server()]) =>
    [...checkNames(change), ...checkAgainstServers(change, changedLayers({}, change, [M1, M2]), servers)].map(
      ({ code, message }) => `${code}: ${message}`,
    );

  test("with valid values is accepted, and so is every removal", () => {
    expect(
      issues({ cluster: { work_mem: "64MB", datestyle: "german", port: null, nonsense: null } }),
    ).toEqual([]);
  });

  test.each([
    [{ cluster: { synchronous_standby_names: "*" } }, "parameter-owned", "guacamole topology set"],
    [{ cluster: { primary_slot_name: "a" } }, "parameter-owned", wording("is-guacamole")],
    [{ standby: { restore_command: "cp" } }, "parameter-invalid", wording("set-it-for-cluster")],
    [{ standby: { recovery_target_lsn: "0/1" } }, "parameter-owned", wording("always-replay-all-wal")],
    [{ cluster: { work_memory: "1MB" } }, "parameter-unknown", wording("not-parameter-of-this-postgresql")],
    [{ cluster: { "pg_cron.host": "x" } }, "parameter-unknown", "shared_preload_libraries"],
    [{ cluster: { server_version_num: "1" } }, "parameter-invalid", wording("cannot-be-set")],
    [{ primary: { shared_buffers: "1GB" } }, "parameter-invalid", wording("differ-by-role")],
    [{ members: { [M1]: { max_connections: "200" } } }, "parameter-invalid", wording("same-on-every-member")],
    [{ cluster: { wal_level: "minimal" } }, "parameter-invalid", wording("replica-or-logical")],
    [{ cluster: { max_wal_senders: "0" } }, "parameter-invalid", wording("must-be-or-more", "10")],
    [{ cluster: { work_mem: "1" } }, "parameter-invalid", wording("cluster-from-to", "64")],
  ] as const)("to %j is refused: %s", (change, code, words) => {
    const said = issues(change as ParameterLayersChange);
    expect(said[0]).toStartWith(code);
    expect(said[0]).toContain(words);
  });

  test("is checked against each server that it is for, and equal answers are reported once", () => {
    const second = server({ memberId: M2, memberName: "m2", isPrimary: false });
    expect(issues({ cluster: { work_mem: "1" } }, [server(), second])).toHaveLength(1);
    expect(issues({ members: { [M2]: { nope: "1" } } }, [server()])).toEqual([]);
    expect(issues({ members: { [M2]: { nope: "1" } } }, [second])).toHaveLength(1);
    // A standby that was started with more already does not hold the others to it.
    const raised = { ...CONNECTIONS, setting: "300" };
    const ahead = { ...second, answer: { ...second.answer, settings: [raised] } };
    expect(issues({ cluster: { max_connections: "200" } }, [server(), ahead])).toEqual([]);
  });

  test("can contain a custom setting if it is declared, but never with an extension's prefix", () => {
    const own = { cluster: { "app.tenant": "1" } };
    expect(issues(own)[0]).toContain("--declare");
    const check = (change: ParameterLayersChange, answer = server()) =>
      checkAgainstServers(change, changedLayers({}, change, []), [answer], () => true);
    expect(check(own)).toEqual([]);
    expect(check({ cluster: { work_memory: "1" } })).toHaveLength(1);
    const loaded = server();
    const answer = { ...loaded.answer, prefixes: ["app"] };
    expect(check(own, { ...loaded, answer })[0]?.message).toContain(
      wording("not-parameter-of-extension", "app"),
    );
  });

  test("that makes sessions read-only comes with a warning", () => {
    const said = (value: string) =>
      delayedEffectNoticesOf({ cluster: { default_transaction_read_only: value } }, [server()]);
    expect(said("on").join(" ")).toContain(wording("accepts-writes-only-from-sessions"));
    expect(said("off").join(" ")).not.toContain(wording("accepts-writes-only-from-sessions"));
  });

  test("that a release has accepted, and that is guacamole's now, passes with a notice", () => {
    const change = { cluster: { sync_replication_slots: "on", wal_sender_shutdown_timeout: "1s" } };
    expect(checkNames(change)).toEqual([]);
    expect(delayedEffectNoticesOf(change, [server()]).join(" ")).toContain(
      wording("has-no-effect-because-guacamole"),
    );
  });

  test("can contain an extension's parameter together with its library, also where the libraries were not asked", () => {
    const both = {
      cluster: { shared_preload_libraries: "pg_stat_statements", "pg_stat_statements.max": "500" },
    };
    expect(issues(both)).toEqual([]);
    expect(delayedEffectNoticesOf(both, [server()]).join(" ")).toContain(
      `pg_stat_statements.max: ${wording("could-not-be-checked")}`,
    );
    const max = setting("pg_stat_statements.max", { min: "100" });
    const loaded = server({}, [max, { ...PRELOAD, setting: "pg_stat_statements" }].reverse());
    const known = {
      ...loaded,
      answer: { ...loaded.answer, settings: [{ ...PRELOAD, setting: "pg_stat_statements" }, max] },
    };
    expect(issues({ cluster: { "pg_stat_statements.max": "5" } }, [known])[0]).toContain("from 100");
    expect(issues({ cluster: { "pg_stat_statements.maxx": "5" } }, [known])[0]).toContain(
      wording("is-not-parameter-of-extension"),
    );
  });

  test("waits for the libraries only where the running server cannot judge", () => {
    const running = server({}, [setting("audit.max"), setting("audit.log", { type: "string" })]);
    const asked = (cluster: Record<string, string>) =>
      namesOnlyLibrariesCanCheck({ cluster }, { cluster }, running, (name) => name === "app.tenant");
    const values = { work_mem: "1", "audit.max": "1", "audit.log": "x", "app.tenant": "a", "hnsw.ef": "1" };
    expect(asked(values)).toEqual(["audit.log", "hnsw.ef"]);
    expect(asked({ shared_preload_libraries: "app", "app.tenant": "a" })).toEqual(["app.tenant"]);
  });

  test("is checked by what the libraries say, whatever their names are", () => {
    const settings = [
      setting("cron.host", { type: "string", context: "postmaster" }),
      setting("hnsw.ef", { max: "9" }),
    ];
    const unloaded = { "hnsw.ef": "vector", "squeeze.role": "pg_squeeze" };
    const asked = (rejected: readonly string[] = []) => [
      server({ libraries: { settings, prefixes: ["cron"], rejected, unloaded } }),
    ];
    const said = (name: string, value = "x") =>
      issues({ cluster: { shared_preload_libraries: "pg_cron", [name]: value } }, asked()).join();
    expect(said("cron.host")).toBe("");
    expect(said("cron.hots")).toContain(wording("not-parameter-of-extension", "cron"));
    expect(said("pg_cron.host")).toContain(wording("is-defined-by-no-library"));
    expect(said("squeeze.role")).toContain(wording("needs-library", "pg_squeeze"));
    expect(said("hnsw.ef", "10")).toContain("to 9");
    expect(issues({ primary: { "cron.host": "x" } }, asked())[0]).toContain(wording("differ-by-role"));
    expect(issues({ cluster: { "cron.host": "x" } }, asked(["cron.host"]))[0]).toContain(
      wording("its-library-rejects"),
    );
    expect(delayedEffectNoticesOf({ cluster: { "hnsw.ef": "5" } }, asked()).join()).toContain(
      wording("takes-effect-in-sessions", "vector"),
    );
  });

  test("names what does not take effect at once", () => {
    const said = delayedEffectNoticesOf({ cluster: { max_connections: "200", work_mem: "1MB" } }, [server()]);
    expect(said).toHaveLength(2);
    expect(said.join(" ")).toContain(wording("standby-value-must"));
    expect(delayedEffectNoticesOf({ cluster: { work_mem: "1MB" } }, [server()])).toEqual([]);
  });

  test("a value is recognised as in effect whatever its unit", () => {
    expect(isInEffect({ value: "4MB", from: "cluster" }, WORK_MEM)).toBe(true);
    expect(isInEffect({ value: "8MB", from: "cluster" }, WORK_MEM)).toBe(false);
    expect(isInEffect({ value: "8MB", from: "cluster" }, { ...WORK_MEM, source: "user" })).toBeNull();
    // What PostgreSQL shows while archive_mode is off.
    const archiving = setting("archive_command", { type: "string", setting: "(disabled)" });
    expect(isInEffect({ value: "/bin/true", from: "cluster" }, archiving)).toBeNull();
    const computed = setting("wal_buffers", { setting: "512", source: "override" });
    expect(isInEffect({ value: "-1", from: "cluster" }, computed)).toBe(true);
  });

  test.each([
    ["wal_compression", "enum", "on", "pglz", true],
    ["wal_compression", "enum", "lz4", "pglz", false],
    // Words that pg_settings does not list.
    ["wal_compression", "enum", "true", "pglz", true],
    ["constraint_exclusion", "enum", "yes", "on", true],
    ["huge_pages", "enum", "0", "off", true],
    ["huge_pages", "enum", "tru", "on", null],
    ["TimeZone", "string", "utc", "UTC", true],
    ["log_timezone", "string", "europe/berlin", "Europe/Berlin", true],
    ["TimeZone", "string", "UTC", "Europe/Berlin", false],
    ["DateStyle", "string", "iso, mdy", "ISO, MDY", true],
    ["DateStyle", "string", "european", "ISO, DMY", true],
    ["DateStyle", "string", "sql", "ISO, MDY", false],
    ["log_min_messages", "string", "backend:fatal,warning", "warning, backend:fatal", true],
    ["log_min_messages", "string", "warning,backend:fatal", "fatal, backend:warning", false],
    ["client_encoding", "string", "utf-8", "UTF8", true],
    ["log_file_mode", "integer", "0640", "0640", true],
    ["log_file_mode", "integer", "0600", "0640", false],
    ["application_name", "string", "A", "a", false],
  ] as const)("%s (%s) of %j, shown as %j: %p", (name, type, value, shown, isSame) => {
    const choices = type === "enum" ? ["pglz", "lz4", "on", "off"] : null;
    const known = setting(name, { type, setting: shown, unit: null, min: "0", max: "511", choices });
    expect(isInEffect({ value, from: "cluster" }, known)).toBe(isSame);
  });
});

test("parameters that run programs or load code need admin, also those of extensions", () => {
  for (const name of [
    "archive_command",
    "shared_preload_libraries",
    "basebackup_to_shell.command",
    "plperl.on_init",
    "extension_destdir",
    "session_replication_role",
    "pgsodium.getkey_script",
    "ssl_dh_params_file",
    "pgaudit.log_directory",
    "basic_archive.archive_directory",
  ])
    expect(isAdminOnly(name)).toBe(true);
  for (const name of ["work_mem", "pg_stat_statements.max", "checkpoint_timeout", "log_min_messages"])
    expect(isAdminOnly(name)).toBe(false);
  expect(whyManagedByGuacamole("work_mem")).toBeNull();
});

test("every list of libraries needs admin, and so does what changes how SQL is read", () => {
  const libraries = ["output_plugin_libraries", "oauth_validator_libraries", "archive_library"];
  const reading = ["standard_conforming_strings", "backslash_quote", "array_nulls", "transform_null_equals"];
  expect([...libraries, ...reading].filter((name) => !isAdminOnly(name))).toEqual([]);
  const encodings = ["UTF8", "latin1", "WIN1252", "Shift_JIS", "GBK", "windows-950"];
  expect(encodings.filter((each) => isAdminOnly("client_encoding", each))).toEqual(encodings.slice(3));
});

test("only an admin lets other functions take the place of PostgreSQL's own", () => {
  for (const path of ["evil, pg_catalog", '"$user","pg_catalog"'])
    expect(isAdminOnly("search_path", path)).toBe(true);
  for (const path of ["", '"$user", public', "pg_catalog, public"])
    expect(isAdminOnly("search_path", path)).toBe(false);
});
