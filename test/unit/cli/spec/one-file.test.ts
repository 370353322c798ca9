/** One file for every site: blocks, references to files, values as templates write them, and the line of each refusal. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SPEC_FILE_VALIDATOR } from "../../../../src/api/spec/spec-form.ts";
import { ok } from "../../../../src/base/result.ts";
import { saltOf, scramVerifier } from "../../../../src/base/scram.ts";
import { parseSpecFile } from "../../../../src/cli/spec/read-spec.ts";
import { specOfSite } from "../../../../src/cli/spec/spec-of-site.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { applyCommands, CONNECTIONS, M1, NO_FINDINGS, statusOf, WORK_MEM } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
let directory: string;
beforeEach(async () => {
  member = await startFakeMember();
  directory = mkdtempSync(join(tmpdir(), "one-file-"));
  applyCommands(member.fake);
  member.fake.hosts["read-settings"] = () => ok({ ...NO_FINDINGS, settings: [WORK_MEM, CONNECTIONS] });
});
afterEach(async () => {
  await member.close();
  rmSync(directory, { recursive: true, force: true });
});

const write = (name: string, text: string) => writeFileSync(join(directory, name), text);
const spec = () => member.fake.state?.spec;
const siteOf = (text: string, cluster: string) =>
  specOfSite(parseSpecFile(text, "spec.yaml", directory), SPEC_FILE_VALIDATOR, cluster);

async function apply(text: string, ...more: readonly string[]): Promise<string> {
  write("spec.yaml", text.replaceAll("HERE", member.fake.state?.name ?? ""));
  const { code, out, err } = await member.guacamole(["apply", "-f", join(directory, "spec.yaml"), ...more]);
  return `${code} ${out}${err}`.replaceAll(`${directory}/`, "");
}

const TWO_SITES = `
initialize: {locale: en_US.UTF-8, walSegmentMb: "16"}
postgres: {parameters: {cluster: {work_mem: 8MB, log_file_mode: 0600}}}
replication: {slots: [a, b]}
sites:
  east:
    backups: {archive: {stanza: east}}
  west:
    postgres: {parameters: {cluster: {log_file_mode: 0640}}}
    replication: {slots: [c]}
    backups: {archive: {stanza: west}}
    follow: {site: east, hosts: [10.0.0.1, "db2:9000", "[::1]"], secret: {file: link}}
`;

describe("a site's block", () => {
  test("is laid over the rest field by field, and a list replaces", () => {
    const { sections, initialize } = siteOf(TWO_SITES, "west");
    expect(initialize).toEqual({ locale: "en_US.UTF-8", walSegmentMb: 16 });
    expect(sections).toEqual({
      postgres: { parameters: { cluster: { work_mem: "8MB", log_file_mode: "0640" } } },
      replication: { slots: ["c"] },
      backups: { archive: { stanza: "west" } },
    });
  });

  test("gives both ends of the link the secret, which is read only when it is needed", () => {
    const [east, west] = [siteOf(TWO_SITES, "east"), siteOf(TWO_SITES, "west")];
    expect([east.follow, west.followers]).toEqual([null, []]);
    expect(west.follow).toMatchObject({ site: "east", hosts: ["10.0.0.1:8008", "db2:9000", "[::1]:8008"] });
    const read = () => east.followers.map((each) => [each.site, each.readSecret()]);
    expect(read).toThrow(regex`line 12: .*${wording("read-text-cannot-be-read", "link")}`);
    write("link", "short\n");
    expect(read).toThrow(wording("fewer-than-characters", "20"));
    write("link", `${"s".repeat(20)}\r\n`);
    expect(read()).toEqual([["west", "s".repeat(20)]]);
  });

  test("may follow a plain server", async () => {
    write("source", "pw\n");
    const { follow } = siteOf("follow: {source: host=a, password: {file: source}, slot: s}", "any");
    expect(follow?.kind === "server" && (await follow.readSource())).toEqual({
      hosts: ["a:5432"],
      password: "pw",
      slot: "s",
    });
  });

  test.each([
    ["stanza: west", "stanza: east", `line 11: ${wording("and-would-share-archive", "east", "west")}`],
    ["site: east", "site: est", `line 12: ${wording("file-has-no-site", "est")}`],
    ["site: east", "site: west", `line 12: ${wording("follows-so-it-cannot", "west")}`],
    ["slots: [c]", "slot: [c]", `line 10: replication.slot: ${wording("there-is-no-such-field")}`],
    [
      "{file: link}",
      "in-the-open-for-all-to-read",
      `line 12: follow.secret: ${wording("must-be-of-type")}object ({file: PATH})`,
    ],
    [
      '"16"',
      "17",
      `line 2: initialize.walSegmentMb: ${wording("invalid-request-must-be-one-of", "1, 2, 4")}`,
    ],
    ["  east:", "  north:", `line 5: ${wording("this-cluster-is-called-and-file", "east", "north, west")}`],
  ])("with '%s' as '%s' is refused on the other site, too", (right, wrong, refusal) => {
    expect(() => siteOf(TWO_SITES.replace(right, wrong), "east")).toThrow(refusal);
  });

  test("cannot inherit the archive that the other site has", () => {
    const text =
      "backups: {archive: {directory: /wal}}\nsites:\n  a:\n  b: {backups: {archive: {directory: /wal/}}}";
    expect(() => siteOf(text, "a")).toThrow(`line 4: ${wording("and-would-share-archive", "a", "b")}`);
  });

  test("is chosen by the cluster's name", async () => {
    const text = "sites:\n  other: {consensus: {votersMax: 7}}\n  HERE: {consensus: {votersMax: 3}}";
    expect(await apply(text)).toStartWith("0 ");
    expect(spec()?.consensus).toEqual({ votersMax: 3 });
  });
});

describe("a secret in a file of its own", () => {
  const ROLE = "declared:\n  roles:\n    app: {login: true, password: {file: app}}\n";
  const verifier = () => spec()?.declared?.roles?.["app"]?.password ?? "";

  test("becomes a verifier, is never shown, and changes nothing the second time", async () => {
    write("app", " two words \n");
    const said = await apply(ROLE);
    expect(said).toStartWith("0 ");
    expect(said).not.toMatch(/two words|SCRAM/);
    const { salt = new Uint8Array() } = saltOf(verifier()) ?? {};
    expect(verifier()).toBe(await scramVerifier(" two words ", salt));
    expect(await apply(ROLE, "--dry-run")).toStartWith(`0 ${wording("nothing-to-change")}`);
    write("app", "another");
    expect(await apply(ROLE, "--dry-run")).toStartWith("7 ");
  });

  test("is removed only by null, which the list of changes tells from a password that is left out", async () => {
    write("app", "secret");
    await apply(ROLE);
    const before = verifier();
    expect(await apply(ROLE.replace("{file: app}", ""))).toMatch(/^3 .*line 3: /);
    expect(verifier()).toBe(before);
    const [removed, left] = [ROLE.replace("{file: app}", "null"), ROLE.replace(/, password.*\}/, "}")];
    expect(await apply(removed, "--dry-run")).toContain("app.password: *** -> removed\n");
    expect(await apply(left, "--dry-run")).toContain(
      `app.password: *** -> ${wording("no-longer-declared")}\n`,
    );
  });

  test("must exist, must not be empty, and lets no password into the spec", async () => {
    expect(await apply(ROLE)).toMatch(regex`^2 .*line 3: ${wording("read-text-cannot-be-read", "app")}`);
    write("app", "\n");
    expect(await apply(ROLE)).toMatch(regex`^2 .*line 3: ${wording("spec-of-site-is-empty", "app")}`);
    write("app", "secret");
    expect(await apply(`${ROLE}    open: {password: hunter2}`)).toMatch(
      regex`^3 .*line 4: ${wording("spec-cannot-contain")}`,
    );
    expect(await apply("declared:\n  roles:\n    open: {password: hunter2}")).toMatch(
      /^3 .*line 3: .*\{file: PATH\}/,
    );
    expect(spec()?.declared).toBeUndefined();
  });

  test("is not needed by the other site", () => {
    expect(siteOf("sites:\n  a:\n  b: {backups: {publicKeys: [{file: none}]}}", "a").sections).toEqual({});
  });

  test("is not taken for a role that is called 'file'", () => {
    const sections = { declared: { roles: { app: { memberOf: { file: "member" } } } } };
    expect(siteOf(JSON.stringify(sections), "a").sections).toEqual(sections);
  });
});

describe("values as templates write them", () => {
  test("are taken for what they mean, and names keep their spelling", async () => {
    const said = await apply(`
durability: {mode: Quorum, synchronousStandbys: "2", onQuorumLoss: DEGRADE, acrossZones: "False"}
consensus: {votersMax: "3"}
declared:
  roles:
    "0815": {login: "True", connectionLimit: '-1', createdb: no}
    App: {memberOf: {"0815": MEMBER}}
  databases:
    orders: {owner: App, privileges: {App: [CONNECT]}}
`);
    expect(said).toStartWith("0 ");
    expect(spec()).toMatchObject({
      durability: { mode: "quorum", synchronousStandbys: 2, onQuorumLoss: "degrade" },
      consensus: { votersMax: 3 },
      declared: {
        roles: { "0815": { login: true, connectionLimit: -1, createdb: false } },
        databases: { orders: { owner: "App", privileges: { App: ["connect"] } } },
      },
    });
  });

  test("hold for rules, too", async () => {
    const rule =
      "{type: HOSTSSL, databases: [All], users: [App], address: 10.0.0.0/8, method: SCRAM-SHA-256}";
    expect(await apply(`access: {rules: [${rule}]}`)).toStartWith("0 ");
    expect(spec()?.access?.hba).toMatchObject([
      { type: "hostssl", databases: ["All"], method: "scram-sha-256" },
    ]);
  });
});

test.each([
  [
    "consensus:\n  votersMax: 4",
    `line 3: consensus.votersMax: ${wording("invalid-request-must-be-one-of", "1, 3, 5, 7")}`,
  ],
  ["failover: null\npostgres:\n  parameters:\n    cluster:\n      work_mem: 1kB", "line 6: "],
  ["postgres:\n  parameters:\n    cluster:\n      work_mem: 8MB\n      wrok_mem: 1", "line 6: "],
  ["declared:\n  roles:\n    app: {}\n    pg_own: {}", "line 5: "],
  ["declared:\n  roles:\n    app:\n      login: maybe\n    b:\n      lgoin: true", /line 5: .*line 7: /s],
  ["backups:\n  retention: {window: 14d}\n  schedule:\n    full: 0 25 * * *", "line 5: "],
  ["backups:\n  schedule: {full: every 6h}\n  retention:\n    window: 3M", "line 5: "],
  [
    "maintenance:\n  schedule: 0 3 * * sun\n  duration: 2h\n  timeZone: Europe/Bonn\n  restartPending: true",
    "line 5: ",
  ],
  ["placement:\n  preferredZone: nowhere", "line 3: "],
  ["pooler:\n  poolSize: 30\n  pauseTimeout: 15", "line 4: "],
  [
    "timing:\n  heartbeatMs: 100\n  electionMsMin: 1000\n  electionMsMax: 900\n  suspectMs: 2000",
    /line [2-5]\b/,
  ],
  [
    "access:\n  rules:\n    - {type: local, databases: [all], users: [all], method: peer}\n    - {type: host, databases: [all], users: [all], address: 10.0.0.0/99, method: md5}",
    "line 5: ",
  ],
  ["sites:\n  HERE:\n    postgres:\n      parameters: {cluster: {work_mem: 1kB}}", "line 5: "],
])("a refusal has the line, in a dry run as in the real one: %j", async (text, line) => {
  const before = member.fake.state?.generation;
  const said = await apply(`# first line\n${text}\n`);
  expect(said).toStartWith("3 guacamole: spec.yaml: line");
  expect(said).toMatch(line);
  expect(await apply(`# first line\n${text}\n`, "--dry-run")).toBe(said);
  expect(member.fake.state?.generation).toBe(before);
});

describe("init --file", () => {
  const init = (text: string, ...more: readonly string[]) => {
    write("spec.yaml", text);
    return member.guacamole(["init", "--file", join(directory, "spec.yaml"), ...more]);
  };
  const kinds = () => member.fake.commands.map(({ change }) => change.kind);

  test("sends the spec first, and takes the options that are not given from the file", async () => {
    const { state } = member.fake;
    member.fake.state = state && { ...state, initialization: null, reign: null, systemIdentifier: null };
    member.fake.local = statusOf(M1, { kind: "absent" });
    expect((await init("consensus: {votersMax: 4}")).code).toBe(3);
    expect(kinds()).toEqual([]);
    member.onSleep = () => {
      const { state: now } = member.fake;
      const operations = now?.operations.map((each) => ({ ...each, status: "succeeded" as const })) ?? [];
      member.fake.state = now && { ...now, operations };
    };
    const text = "initialize: {locale: de_DE.UTF-8, encoding: LATIN1}\nconsensus: {votersMax: 3}";
    expect(await init(text, "--encoding", "UTF8")).toMatchObject({ code: 0 });
    expect(kinds()).toEqual(["change-spec", "initialize"]);
    expect(member.fake.state?.initialization).toMatchObject({
      options: { locale: "de_DE.UTF-8", encoding: "UTF8", walSegmentMb: 4 },
    });
  });

  test("changes nothing in a cluster that has data", async () => {
    expect((await init("consensus: {votersMax: 3}")).code).toBe(3);
    expect(spec()?.consensus).toBeUndefined();
  });
});
