import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { mostSimilarName } from "../../../src/base/nearest.ts";
import { readClusters } from "../../../src/config/clusters-file.ts";
import { type MemberConfig, parseMemberConfig, readDataDir } from "../../../src/config/config.ts";
import { findKeyLine } from "../../../src/config/config-diagnostics.ts";
import { dataDirIn, loadMemberConfig, socketPathIn } from "../../../src/config/config-file.ts";
import { parseHostPort } from "../../../src/config/host-port.ts";
import { keysWithPathsInPgdata } from "../../../src/config/paths-in-data.ts";
import { recorded } from "../../support/wording/outputs.ts";
import { wording } from "../../support/wording/wording.ts";

const FACTS = { hostName: "m7.example.org", firstAddress: "10.0.0.7" };

function accept(
  text: string,
  env: Record<string, string> = {},
  facts: typeof FACTS | { hostName: string; firstAddress: null } = FACTS,
): MemberConfig {
  const config = parseMemberConfig(text, env, facts);
  if (!config.ok) throw new Error(config.error.join("\n"));
  return config.value;
}

function refuse(
  text: string,
  env: Record<string, string> = {},
  facts: typeof FACTS | { hostName: string; firstAddress: null } = FACTS,
): readonly string[] {
  const config = parseMemberConfig(text, env, facts);
  return config.ok ? [] : config.error;
}

const SECRET = "0123456789abcdef0123";
const MINIMAL = '[postgres]\ndata-dir = "/data"\n';

const automatic = (more: string) => `init = "auto"\n${MINIMAL}[cluster]\nsecret = "${SECRET}"\n${more}\n`;

const FULL = `name = "m1"
data-dir = "/var/lib/guacamole/"
init = "manual"

[api]
listen = "0.0.0.0:8008"
advertise = "10.0.0.1:8008"
certificate-file = "/etc/ssl/db.crt"
key-file = "/etc/ssl/db.key"
certificate-listen = "0.0.0.0:8010"
health-listen = "0.0.0.0:8007"
[peer]
listen = "10.0.0.1:8009"

[postgres]
bin-dir = "/usr/lib/postgresql/15/bin"
data-dir = "/var/lib/postgresql/15/main"
listen = "[::]:5432"
advertise = "m1.example:5432"
socket-dir = "/tmp"
certificate-names = ["orders-db.example", "10.0.0.100"]
user = "pg"

[supervisor]
socket = "/run/guacamole/supervisor.sock"

[tags]
failover-priority = 5
no-failover = true
no-sync = true
clone-source = true
zone = "rack-1"
no-load-balance = true
custom = "dc=ams, disk=ssd"

[watchdog]
mode = "required"
device = "/dev/watchdog0"

[hooks]
on-role-change = "/usr/local/bin/move-address"
after-failover = "/usr/local/bin/tell"
timeout-seconds = 5

[audit]
syslog = "tls://log.example"
syslog-facility = "local4"
syslog-ca-file = "/etc/ssl/log-ca.pem"
`;

describe("a valid configuration", () => {
  test("can say how members find each other", () => {
    const text = `init = "auto"\n[api]\nlisten = "0.0.0.0:9008"\n${MINIMAL}[cluster]\nmembers = ["db1", "::1", "db3:1"]\n`;
    const env = { GUACAMOLE_CLUSTER_SECRET: SECRET };
    const founding = {
      clusterName: "main",
      members: [
        { host: "db1", port: 9008 },
        { host: "::1", port: 9008 },
        { host: "db3", port: 1 },
      ],
      size: 3,
      secret: SECRET,
      backup: null,
    };
    expect(accept(text, env).founding).toEqual(founding);
    const named = accept(text, {
      ...env,
      GUACAMOLE_CLUSTER_MEMBERS: "orders-members",
      GUACAMOLE_CLUSTER_SIZE: "5",
    });
    expect(named.founding).toMatchObject({ members: [{ host: "orders-members", port: 9008 }], size: 5 });
    expect(accept(text.replace("auto", "manual")).founding).toBeNull();
  });

  test("can have every key", () => {
    expect(accept(FULL)).toEqual({
      name: "m1",
      dataDir: "/var/lib/guacamole",
      founding: null,
      api: { listen: { host: "0.0.0.0", port: 8008 }, advertise: "10.0.0.1:8008" },
      certificateListen: { host: "0.0.0.0", port: 8010 },
      healthListen: { host: "0.0.0.0", port: 8007 },
      apiCertificate: { certificateFile: "/etc/ssl/db.crt", keyFile: "/etc/ssl/db.key" },
      peer: { listen: { host: "10.0.0.1", port: 8009 }, advertise: "10.0.0.1:8009" },
      postgres: {
        binDir: "/usr/lib/postgresql/15/bin",
        dataDir: "/var/lib/postgresql/15/main",
        listen: { host: "::", port: 5432 },
        advertise: "m1.example:5432",
        backupTool: null,
        restoreTestDir: null,
        socketDir: "/tmp",
        isListenChosen: true,
        certificateNames: ["orders-db.example", "10.0.0.100"],
        user: "pg",
      },
      kubernetes: null,
      supervisorSocket: "/run/guacamole/supervisor.sock",
      watchdog: { mode: "required", device: "/dev/watchdog0" },
      notify: null,
      pooler: null,
      syslog: {
        target: { kind: "tls", host: "log.example", port: 6514 },
        facility: 20,
        caFile: "/etc/ssl/log-ca.pem",
      },
      hooks: {
        onRoleChange: "/usr/local/bin/move-address",
        beforeSwitchover: null,
        afterSwitchover: null,
        afterFailover: "/usr/local/bin/tell",
        timeoutMs: 5_000,
        attempts: 3,
      },
      tags: {
        failoverPriority: 5,
        isNoFailover: true,
        isNoSync: true,
        isCloneSource: true,
        zone: "rack-1",
      },
      siteRoute: "environment",
      balancing: { isExcluded: true, tags: { dc: "ams", disk: "ssd" } },
      warnings: [],
    });
  });

  test("needs hardly any key", () => {
    expect(accept(MINIMAL)).toMatchObject({
      name: "m7",
      dataDir: "/var/lib/guacamole",
      api: { advertise: "10.0.0.7:8008" },
      peer: { advertise: "10.0.0.7:8009" },
      postgres: { binDir: null, advertise: "10.0.0.7:5432", socketDir: "/run/postgresql", user: "postgres" },
      supervisorSocket: "/data.guacamole/supervisor.sock",
      watchdog: { mode: "off", device: "/dev/watchdog" },
      hooks: null,
      tags: { failoverPriority: 0, isNoFailover: false },
    });
  });

  test("of a witness has no PostgreSQL", () => {
    expect(accept("[tags]\nwitness = true\n").postgres).toBeNull();
  });

  test("is overridden by the environment, and needs no file", () => {
    const env = {
      GUACAMOLE_NAME: "m2",
      GUACAMOLE_POSTGRES_DATA_DIR: "/pg",
      GUACAMOLE_API_LISTEN: "127.0.0.1:9000",
      GUACAMOLE_TAGS_NO_FAILOVER: "true",
      GUACAMOLE_TAGS_FAILOVER_PRIORITY: "-3",
    };
    expect(accept(FULL, env)).toMatchObject({
      name: "m2",
      api: { listen: { host: "127.0.0.1", port: 9000 } },
      postgres: { dataDir: "/pg" },
      tags: { failoverPriority: -3, isNoFailover: true },
    });
    expect(accept("", env).api.advertise).toBe("127.0.0.1:9000");
  });

  test("with a misspelled variable causes a warning; variables of other programs do not", () => {
    const env = {
      GUACAMOLE_POSTGRES_DATADIR: "/pg",
      GUACAMOLE_TOKEN: "t",
      GUACAMOLE_SERVICE_HOST: "10.1.1.1",
      GUACAMOLE_PORT: "tcp://1",
    };
    expect(accept(MINIMAL, env).warnings).toEqual([
      recorded("unknown-environment-variable-guacamole-postgres"),
    ]);
  });
});

describe("an invalid configuration", () => {
  const cases: readonly [string, string, string][] = [
    [
      "an unknown key",
      `nmae = "m1"\n${MINIMAL}`,
      wording("main-there-is-no-key", "line 1: ", "nmae", wording("did-you-mean", "name")),
    ],
    [
      "an unknown key of a section",
      `${MINIMAL}datadir = "/x"`,
      wording(
        "main-there-is-no-key",
        "line 3: ",
        "postgres.datadir",
        wording("did-you-mean", "postgres.data-dir"),
      ),
    ],
    [
      "a key in the wrong section",
      `${MINIMAL}advertize = "x:1"`,
      wording(
        "main-there-is-no-key",
        "line 3: ",
        "postgres.advertize",
        wording("did-you-mean", "postgres.advertise"),
      ),
    ],
    ["an unknown section", `${MINIMAL}[timing]\nheartbeat = 3`, wording("no-such-key-with-guess", "timing")],
    [
      "a wrong type",
      `name = 5\n${MINIMAL}`,
      wording(
        "config-must-be-but-is",
        "line 1: ",
        "name",
        wording("type-string"),
        wording("config-whole-number"),
      ),
    ],
    [
      "an unknown mode",
      `${MINIMAL}[watchdog]\nmode = "on"`,
      wording("config-must-be-one-of", "off, automatic, required"),
    ],
    [
      "a fraction",
      `${MINIMAL}[tags]\nfailover-priority = 1.5`,
      wording(
        "config-must-be-but-is",
        "line 4: ",
        "tags.failover-priority",
        wording("config-whole-number"),
        wording("number-with-fraction"),
      ),
    ],
    [
      "a hook without a place",
      `${MINIMAL}[hooks]\nbefore-switchover = "check.sh"`,
      `'hooks.before-switchover' (GUACAMOLE_HOOKS_BEFORE_SWITCHOVER) ${wording("must-be-absolute-path")}`,
    ],
    [
      "a hook that is tried for ever",
      `${MINIMAL}[hooks]\nattempts = 0`,
      `'hooks.attempts' (GUACAMOLE_HOOKS_ATTEMPTS) ${wording("hook-attempts-range", "10")}`,
    ],
    [
      "a hook that may take for ever",
      `${MINIMAL}[hooks]\ntimeout-seconds = 3600`,
      `'hooks.timeout-seconds' (GUACAMOLE_HOOKS_TIMEOUT_SECONDS) ${wording("config-must-be-to", "20")}`,
    ],
    [
      "a zone with a space",
      `${MINIMAL}[tags]\nzone = "rack 1"`,
      `'tags.zone' (GUACAMOLE_TAGS_ZONE) ${wording("must-be-to-letters-digits")}`,
    ],
    [
      "a word for a flag",
      `${MINIMAL}[tags]\nno-failover = "yes"`,
      wording("config-must-be-but-is", "line 4: ", "tags.no-failover", wording("true-or-false"), "a string"),
    ],
    ["a value for a section", `api = 5\n${MINIMAL}`, wording("is-section-write", "line 1: ", "api")],
    ["a key twice", `name = "m1"\nname = "m2"\n`, "line 2"],
    ["no TOML", "name = m1\n", "line 1, column 8"],
    [
      "a bad name",
      `name = "M 1"\n${MINIMAL}`,
      `'name' (GUACAMOLE_NAME) ${wording("is-invalid", wording("is-not-member-name", "M 1"))}`,
    ],
    ["init = auto without hosts", automatic(""), wording("hosts-of-cluster-this-one")],
    ["a short secret", automatic('members = ["db1", "db2"]').replace(SECRET, "x"), "openssl rand"],
    ["one name for how many", automatic('members = ["db"]'), wording("how-many-members")],
    ["hosts that are none", automatic('members = ["a b", "c d"]'), wording("with-or-without-port")],
    ["hosts that are no list", `[cluster]\nmembers = "db1"\n${MINIMAL}`, wording("list-of-strings")],
    ["another init", `init = "later"\n${MINIMAL}`, wording("must-be-manual-or-auto")],
    [
      "no data directory",
      "",
      `'postgres.data-dir' (GUACAMOLE_POSTGRES_DATA_DIR) ${wording("is-required-postgresqls-data-directory")}`,
    ],
    [
      "a relative path",
      `data-dir = "data"\n${MINIMAL}`,
      `'data-dir' (GUACAMOLE_DATA_DIR) ${wording("must-be-absolute-path")}`,
    ],
    [
      "PostgreSQL's directory around ours",
      'data-dir = "/data/g"\n[postgres]\ndata-dir = "/data"',
      wording("must-not-hold-member-own"),
    ],
    [
      "no port",
      `${MINIMAL}[api]\nlisten = "0.0.0.0"`,
      `'api.listen' (GUACAMOLE_API_LISTEN) ${wording("must-be-host-port")}`,
    ],
    ["a port that is none", `${MINIMAL}[api]\nlisten = "0.0.0.0:70000"`, wording("must-be-host-port")],
    [
      "an advertised wildcard",
      `${MINIMAL}[api]\nadvertise = "0.0.0.0:8008"`,
      wording("must-be-address-that-others"),
    ],
    [
      "one port twice",
      `${MINIMAL}[api]\nlisten = "127.0.0.1:8009"`,
      `'peer.listen' (GUACAMOLE_PEER_LISTEN) ${wording("uses-port-which-has-already", "8009", "api.listen")}`,
    ],
    ["root", `${MINIMAL}user = "root"`, wording("cannot-be-root")],
    [
      "a syslog daemon that is nowhere",
      `${MINIMAL}[audit]\nsyslog = "/dev/log"`,
      `'audit.syslog' (GUACAMOLE_AUDIT_SYSLOG) ${wording("must-say-where-daemon-listens", "unix:/dev/log")}`,
    ],
    [
      "a facility of others",
      `${MINIMAL}[audit]\nsyslog = "unix:/dev/log"\nsyslog-facility = "kern"`,
      `'audit.syslog-facility' (GUACAMOLE_AUDIT_SYSLOG_FACILITY) ${wording("main-must-be-one-of", "user, daemon")}`,
    ],
    [
      "an authority where nothing is encrypted",
      `${MINIMAL}[audit]\nsyslog = "udp://10.0.0.9"\nsyslog-ca-file = "/ca.pem"`,
      wording("is-for-audit-syslog-over"),
    ],
  ];
  test.each(cases)("with %s is refused with the reason", (_name, text, sentence) => {
    const problems = refuse(text);
    expect(problems.join("\n")).toContain(sentence);
    expect(problems).toHaveLength(1);
  });

  test("is refused with all its errors at once", () => {
    expect(refuse('nmae = "m1"\ninit = "later"\n[tags]\nwitness = 1\n')).toHaveLength(4);
  });

  test("with a variable of the wrong type is refused by its name", () => {
    expect(refuse(MINIMAL, { GUACAMOLE_TAGS_WITNESS: "maybe" })).toEqual([
      recorded("environment-variable-guacamole-tags-witness"),
    ]);
  });

  test("on a host with only a loopback address needs 'advertise', and on one without a valid name 'name'", () => {
    const problems = refuse(MINIMAL, {}, { hostName: "7up", firstAddress: null });
    expect(problems.map((each) => each.split(" ")[0])).toEqual([
      "'api.advertise'",
      "'peer.advertise'",
      "'postgres.advertise'",
      "'name'",
    ]);
  });
});

describe("values with typing errors", () => {
  test("can have blanks and line ends around a word, and a dot after a full host name", () => {
    const text = `name = "m1 "\n${MINIMAL}[api]\nlisten = "0.0.0.0:8008 "\nadvertise = "db1.example.com.:8008"`;
    const config = parseMemberConfig(text, { GUACAMOLE_PEER_LISTEN: "127.0.0.1:9\r" }, FACTS);
    expect(
      config.ok && [config.value.name, config.value.api.advertise, config.value.peer.listen.port],
    ).toEqual(["m1", "db1.example.com:8008", 9]);
  });

  test("are refused if blanks around a path could mean another directory", () => {
    const around = wording("starts-or-ends-with-blank");
    expect(refuse(`data-dir = "/data "\n${MINIMAL}`)[0]).toContain(
      `line 1: 'data-dir' (GUACAMOLE_DATA_DIR) ${around}`,
    );
    expect(refuse(MINIMAL, { GUACAMOLE_POSTGRES_DATA_DIR: "/pg\r" })[0]).toContain(around);
    expect(readDataDir("", { GUACAMOLE_DATA_DIR: "/y\r" }).ok).toBe(false);
  });

  test("are refused if letters were lost in another encoding", () => {
    expect(refuse(MINIMAL, { GUACAMOLE_POSTGRES_DATA_DIR: "/K\ufffdln" })).toEqual([
      recorded("environment-variable-guacamole-postgres-data"),
    ]);
  });

  test.each([
    ["no-sync = True", wording("true-or-false-in-lower-case")],
    ["name = Trueman", wording("text-stands-in-double-quotes")],
    ["name = m1", wording("text-stands-in-double-quotes")],
    ['name\u00a0= "m1"', wording("is-in-that-line-type", `${wording("no-break-space")} (U+00A0)`)],
    [
      `${'name = "m1"'}\n[api]\nlisten = "8008"`,
      `line 3: 'api.listen' (GUACAMOLE_API_LISTEN) ${wording("must-be-host-port-for-instance", "0.0.0.0:8008 or [::]:8008", "8008")}`,
    ],
  ])("like %j are refused with the cause", (text, reason) => {
    expect(refuse(text).join("\n")).toContain(reason);
  });
});

describe("the configuration file", () => {
  test.each([
    ["that is not there", null, wording("cli-cannot-be-read")],
    ["that is a folder", undefined, wording("cli-cannot-be-read")],
    ["in Latin-1", Buffer.from('data-dir = "/Köln"', "latin1"), wording("is-not-utf-in-line-save", "1")],
    [
      "with a mistake",
      Buffer.from("data-dir = 5"),
      `: ${wording("main-must-be-but-is", "line 1: ", "data-dir", wording("type-string"))}`,
    ],
  ])("%s is refused by its name", (_name, contents, reason) => {
    const directory = mkdtempSync(join(tmpdir(), "config-"));
    try {
      const file = contents === undefined ? directory : join(directory, "guacamole.toml");
      if (contents) writeFileSync(file, contents);
      const loaded = loadMemberConfig(file, {});
      expect(loaded.ok ? "" : loaded.error[0]).toContain(
        `${file}${reason.startsWith(":") ? "" : " "}${reason}`,
      );
      expect(socketPathIn(file, {})).toMatchObject({ ok: false });
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

test.each([
  ["a byte-order mark", (text: string) => `\ufeff${text}`],
  ["UTF-16, as PowerShell writes it", (text: string) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ["the line ends of Windows", (text: string) => text.replaceAll("\n", "\r\n")],
])("files with %s are read like the clean ones", (_name, write) => {
  const directory = mkdtempSync(join(tmpdir(), "config-"));
  try {
    const read = (name: string, contents: string | Uint8Array) => {
      const file = join(directory, name);
      writeFileSync(file, contents, { mode: 0o600 });
      const clusters = readClusters({ GUACAMOLE_CLUSTERS: file });
      return [loadMemberConfig(file, {}), clusters.ok ? clusters.value.clusters : clusters.error];
    };
    const [api, peer, postgres] = [8008, 8009, 5432].map((port) => `advertise = "10.0.0.1:${port}"`);
    const text = `data-dir = "/srv/Köln"\n[api]\n${api}\n[peer]\n${peer}\n[postgres]\n${postgres}\ndata-dir = "/srv/Köln/15"\n`;
    const clean = read("clean", text);
    expect(clean).toMatchObject([{ ok: true, value: { dataDir: "/srv/Köln" } }, { "data-dir": "/srv/Köln" }]);
    expect(read("saved", write(text))).toEqual(clean);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("the data directory can be read although the rest is invalid", () => {
  expect(readDataDir('data-dir = "/x"\ninit = "auto"', {})).toEqual({ ok: true, value: "/x" });
  expect(readDataDir("", { GUACAMOLE_DATA_DIR: "/y" })).toEqual({ ok: true, value: "/y" });
  expect(dataDirIn(null, { GUACAMOLE_DATA_DIR: "/y" })).toEqual({ ok: true, value: "/y" });
  expect(readDataDir("data-dir = 5", {}).ok).toBe(false);
});

test("a host and its port are read", () => {
  expect(parseHostPort("[::1]:8008")).toEqual({ host: "::1", port: 8008 });
  for (const bad of ["", ":8008", "host", "host:", "host:0", "host:65536", "a b:1", "-x:1", "http://x:1"]) {
    expect(parseHostPort(bad)).toBeNull();
  }
});

test("the line of a key is found", () => {
  expect(findKeyLine(FULL, "postgres.user")).toBe(22);
  expect(findKeyLine(FULL, "tags.no-failover")).toBe(29);
  expect(findKeyLine(FULL, "nothing")).toBeNull();
});

test("the nearest valid word is suggested, if it is near", () => {
  expect(mostSimilarName("adress", ["address", "name"])).toBe("address");
  expect(mostSimilarName("colour", ["address", "name"])).toBeNull();
});

test("the API's own certificate needs both files, and they must exist", () => {
  expect(accept(MINIMAL).apiCertificate).toBeNull();
  const env = { GUACAMOLE_API_CERTIFICATE_FILE: "/c", GUACAMOLE_API_KEY_FILE: "/k" };
  expect(accept(MINIMAL, env).apiCertificate).toEqual({ certificateFile: "/c", keyFile: "/k" });
  expect(refuse(`[api]\ncertificate-file = "/c"\n${MINIMAL}`).join()).toContain("'api.key-file'");
  expect(refuse(`[api]\nkey-file = "/k"\n${MINIMAL}`).join()).toContain("'api.certificate-file'");
  expect(refuse(MINIMAL, { ...env, GUACAMOLE_API_KEY_FILE: "k" }).join()).toContain(wording("absolute-path"));
});

test("paths inside PostgreSQL's data directory are found, and those beside it are not", () => {
  const keys = (more: string) => keysWithPathsInPgdata(accept(`${MINIMAL}${more}`));
  expect(keys('backup-dir = "/database"')).toEqual([]);
  expect(keys('backup-dir = "/data/"\n[backup]\nwal-dir = "/data/wal"')).toEqual([
    "postgres.backup-dir",
    "backup.wal-dir",
  ]);
});

test.each([
  ["[fd00::1]", "10.0.0.7", true],
  ["db.example", "fd00::1", true],
  [null, "fd00::1", true],
  ["127.0.0.1", "fd00::1", false],
  ["db.example", "10.0.0.7", false],
])("with advertise %p on a host at %p, the default of listen takes IPv6: %p", (host, firstAddress, isSo) => {
  const names = ["API", "PEER", "POSTGRES"].map((section) => `GUACAMOLE_${section}_ADVERTISE`);
  const env = host === null ? {} : Object.fromEntries(names.map((name) => [name, `${host}:1234`]));
  const { api, peer, postgres, pooler } = accept(`${MINIMAL}[pooler]\n`, env, { ...FACTS, firstAddress });
  expect([api, peer, postgres, pooler].map((each) => each?.listen.host)).toEqual(
    isSo ? ["::", "::", "*", "*"] : Array(4).fill("0.0.0.0"),
  );
});

test("the WAL disk is an absolute path outside the data directory", () => {
  expect(accept(`${MINIMAL}wal-disk = "/database/"`).postgres?.walDisk).toBe("/database");
  for (const path of ["wal", "", "/data", "/data/wal", "/mnt/../data/wal"])
    expect(() => accept(`${MINIMAL}wal-disk = "${path}"`)).toThrow("postgres.wal-disk");
});
