import { describe, expect, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { ParametersDocument } from "../../../../src/api/parameters/parameter-documents.ts";
import type { SpecAppliedDocument, SpecDocument } from "../../../../src/api/spec/spec-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { err, ok } from "../../../../src/base/result.ts";
import type { Parameters } from "../../../../src/cluster/parameters/parameters.ts";
import type {
  ParameterTestResult,
  ServerSetting,
  ServerSettings,
} from "../../../../src/cluster/parameters/server-settings.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import {
  ADMIN,
  applyCommands,
  CONNECTIONS,
  createFake,
  type Fake,
  M1,
  M2,
  M3,
  memberOf,
  NO_FINDINGS,
  OPERATOR,
  observed,
  read,
  request,
  STANDBY,
  STOPPED,
  stateOf,
  statusOf,
  VIEWER,
  WORK_MEM,
} from "../fixture.ts";

const ARCHIVE: ServerSetting = {
  ...WORK_MEM,
  name: "archive_command",
  type: "string",
  context: "sighup",
  setting: "",
};

interface World {
  readonly fake: Fake;
  readonly asked: (readonly string[] | null)[];
  readonly tried: Parameters[];
  settings: readonly ServerSetting[];
  overrides: NonNullable<ServerSettings["overrides"]>;
  silent: readonly MemberId[];
  trial: ParameterTestResult;
}

function world(over: Partial<ClusterState> = {}): World {
  const fake = createFake();
  fake.hosts["read-settings"] = (id, { names }) => {
    made.asked.push(names);
    if (made.silent.includes(id)) return err("it does not answer");
    const said = made.settings.filter(
      ({ name }) => names === null || names.includes(name) || name === "max_connections",
    );
    const takenOut = id === M2 ? ["work_mem"] : [];
    return ok({ ...NO_FINDINGS, settings: said, overrides: made.overrides, takenOut });
  };
  fake.hosts["try-parameters"] = (_id, { parameters }) => {
    made.tried.push(parameters);
    return ok(made.trial);
  };
  const made: World = {
    fake,
    asked: [],
    tried: [],
    settings: [WORK_MEM, CONNECTIONS, ARCHIVE],
    overrides: {},
    silent: [],
    trial: { kind: "fits" },
  };
  fake.state = stateOf(over);
  applyCommands(fake);
  return made;
}

const ask = (
  { fake }: World,
  method: string,
  path: string,
  body?: unknown,
  headers: Readonly<Record<string, string>> = {},
  token = ADMIN,
) => request(fake, method, path, body, headers, token);
const codeOf = async (response: Response) =>
  [response.status, (await read<ProblemDocument>(response)).code] as const;
const change = (of: World, body: unknown, token = ADMIN) =>
  ask(of, "PATCH", "/v1/parameters", body, {}, token);

describe("PATCH /v1/parameters", () => {
  test("sets values in layers, and removes them", async () => {
    const of = world();
    const body = {
      cluster: { Work_Mem: "64MB", max_connections: 200 },
      standby: { work_mem: "32MB" },
      members: { m2: { work_mem: "16MB" } },
    };
    const answer = await change(of, body);
    expect(answer.status).toBe(200);
    const after = await read<ParametersDocument>(answer);
    expect(answer.headers.get("etag")).toBe(`"${after.generation}"`);
    expect(after.desired).toEqual({
      cluster: { max_connections: "200", work_mem: "64MB" },
      primary: {},
      standby: { work_mem: "32MB" },
      members: { m2: { work_mem: "16MB" } },
    });
    const workMem = after.parameters.find(({ name }) => name === "work_mem");
    expect(
      workMem?.members.map(({ member, role, desired, desiredFrom }) => [member, role, desired, desiredFrom]),
    ).toEqual([
      ["m1", "primary", "64MB", "cluster"],
      ["m2", "standby", "16MB", "member"],
      ["m3", "standby", "32MB", "role"],
    ]);
    expect(workMem?.members[0]).toMatchObject({ effective: "4MB", source: "default", isDrifting: true });
    expect(after.notices.join(" ")).toContain(wording("standby-value-must"));

    const emptied = await change(of, { cluster: { work_mem: null }, standby: { work_mem: null } });
    expect((await read<ParametersDocument>(emptied)).desired).toMatchObject({
      cluster: { max_connections: "200" },
      standby: {},
      members: { m2: { work_mem: "16MB" } },
    });
    expect(await read<unknown>(await ask(of, "GET", "/v1/spec"))).toMatchObject({
      spec: { postgres: { parameters: { members: { m2: { work_mem: "16MB" } } } } },
    });
  });

  test("accepts the values that guacamole sets anyway, also in a spec, and stores none of them", async () => {
    const of = world();
    const same = {
      Hot_Standby: "ON",
      wal_log_hints: true,
      synchronous_commit: 1,
      wal_sender_timeout: "1min",
    };
    const alone = await read<ParametersDocument>(await change(of, { cluster: same }));
    expect(alone.notices).toEqual([expect.stringContaining("hot_standby")]);
    expect(of.fake.commands).toEqual([]);
    const parameters = { cluster: { ...same, work_mem: "1MB" }, standby: { fsync: "yes" } };
    expect((await change(of, parameters)).status).toBe(200);
    expect(of.fake.state?.spec.postgres?.parameters).toEqual({ cluster: { work_mem: "1MB" } });
    expect((await ask(of, "PUT", "/v1/spec", { postgres: { parameters } })).status).toBe(200);
    expect(of.fake.commands).toHaveLength(1);
  });

  test("has each server try its configuration in both roles", async () => {
    const of = world();
    await change(of, { cluster: { work_mem: "1MB" }, primary: { work_mem: "2MB" } });
    expect(of.tried.map(({ work_mem }) => work_mem).sort()).toEqual([
      "1MB",
      "1MB",
      "1MB",
      "2MB",
      "2MB",
      "2MB",
    ]);
  });

  test.each([
    [{}, 422, "invalid-request"],
    [{ everywhere: { work_mem: "1MB" } }, 422, "invalid-request"],
    [{ cluster: { "work mem": "1MB" } }, 422, "invalid-request"],
    [{ cluster: { work_mem: ["1MB"] } }, 422, "invalid-request"],
    [{ cluster: { work_mem: "1MB\nfsync = off" } }, 422, "parameter-invalid"],
    [{ cluster: { work_mem: "1kB" } }, 422, "parameter-invalid"],
    [{ cluster: { work_memory: "1MB" } }, 422, "parameter-unknown"],
    [{ cluster: { synchronous_standby_names: "*" } }, 422, "parameter-owned"],
    [{ cluster: { synchronous_commit: "local" } }, 422, "parameter-owned"],
    [{ cluster: { hot_standby: false } }, 422, "parameter-owned"],
    [{ cluster: { wal_sender_timeout: 60 } }, 422, "parameter-owned"],
    [{ cluster: { wal_receiver_timeout: "60s" } }, 422, "parameter-owned"],
    [{ primary: { max_connections: "200" } }, 422, "parameter-invalid"],
    [{ members: { m9: { work_mem: "1MB" } } }, 409, "member-unknown"],
  ])("refuses %j with %d %s, and changes nothing", async (body, status, code) => {
    const of = world();
    const answer = await change(of, body);
    const problem = await read<ProblemDocument>(answer);
    expect([answer.status, problem.code]).toEqual([status, code]);
    expect(of.fake.commands).toEqual([]);
    expect(of.tried).toEqual([]);
  });

  test("names the parameter that resembles an unknown one, and advises no command that would fail", async () => {
    const refuse = async (name: string) =>
      read<ProblemDocument>(await change(world(), { cluster: { [name]: "1MB" } }));
    const mistyped = await refuse("work_mme");
    expect(mistyped.hint).toContain("'work_mem'");
    expect(mistyped.hint).toContain("--all");
    expect(mistyped.hint).not.toContain("work_mme");
    expect((await refuse("some_library.work_mem")).hint).not.toContain("'work_mem'");
  });

  test("names the allowed values of each wrong one, and repeats none", async () => {
    const problem = await read<ProblemDocument>(
      await change(world(), { cluster: { work_mem: "1kB", max_connections: "77s" } }),
    );
    expect(problem.errors?.map(({ field }) => field)).toEqual(["work_mem", "max_connections"]);
    expect(problem.detail).toContain(
      wording("value-range", "64", `2147483647${wording("value-unit", "kB")}`),
    );
    expect(problem.detail).not.toContain("77");
  });

  test("refuses what PostgreSQL would not start with, in PostgreSQL's words", async () => {
    const of = world();
    of.trial = { kind: "refused", why: "could not access file" };
    const answer = await change(of, { cluster: { work_mem: "1MB" } });
    expect(answer.status).toBe(422);
    const problem = await read<ProblemDocument>(answer);
    expect(problem.code).toBe("parameter-refused");
    expect(problem.detail).toContain("could not access file");
    expect(of.fake.commands).toEqual([]);
  });

  test("needs an answer of the primary's host, or of the member's own; other silent ones are named", async () => {
    const of = world();
    of.silent = [M1];
    expect(await codeOf(await change(of, { cluster: { work_mem: "1MB" } }))).toEqual([
      503,
      "member-unreachable",
    ]);
    of.silent = [M2];
    expect(await codeOf(await change(of, { members: { m2: { work_mem: "1MB" } } }))).toEqual([
      503,
      "member-unreachable",
    ]);
    const answer = await change(of, { cluster: { work_mem: "1MB" } });
    expect((await read<ParametersDocument>(answer)).notices.join(" ")).toContain(
      wording("its-postgresql-has-not-checked", "m2"),
    );
    of.silent = [];
    of.trial = { kind: "unknown", why: "too old" };
    expect(await codeOf(await change(of, { cluster: { work_mem: "2MB" } }))).toEqual([
      503,
      "member-unreachable",
    ]);
    // What is taken out needs nobody's word.
    of.silent = [M1, M2, M3];
    expect((await change(of, { cluster: { work_mem: null } })).status).toBe(200);
  });

  test("warns of a key in a command of the archive, and sets it", async () => {
    const answer = await change(world(), {
      cluster: { archive_command: "AWS_SECRET_ACCESS_KEY=hush push %p" },
    });
    const { notices } = await read<ParametersDocument>(answer);
    expect(notices.join()).toContain(wording("seems-to-hold-key", "archive_command"));
    expect(notices.join()).not.toContain("hush");
  });

  test("needs admin to set or remove parameters that run programs or load code; for the others operator", async () => {
    const of = world();
    expect((await change(of, { cluster: { work_mem: "1MB" } }, OPERATOR)).status).toBe(200);
    expect(await codeOf(await change(of, { cluster: { work_mem: "2MB" } }, VIEWER))).toEqual([
      403,
      "scope-insufficient",
    ]);
    for (const value of ["cp %p /archive/%f", null])
      expect(await codeOf(await change(of, { cluster: { archive_command: value } }, OPERATOR))).toEqual([
        403,
        "scope-insufficient",
      ]);
    expect((await change(of, { cluster: { archive_command: "cp %p /archive/%f" } })).status).toBe(200);
  });

  test("is refused with an outdated version; the same key takes effect once; an empty change is refused", async () => {
    const of = world();
    const stale = await ask(
      of,
      "PATCH",
      "/v1/parameters",
      { cluster: { work_mem: "1MB" } },
      { "if-match": '"7"' },
    );
    expect(await codeOf(stale)).toEqual([412, "stale-generation"]);
    const key = { "idempotency-key": "once" };
    await ask(of, "PATCH", "/v1/parameters", { cluster: { work_mem: "1MB" } }, key);
    await change(of, { cluster: { work_mem: "2MB" } });
    const again = await ask(of, "PATCH", "/v1/parameters", { cluster: { work_mem: "1MB" } }, key);
    expect((await read<ParametersDocument>(again)).desired.cluster).toEqual({ work_mem: "2MB" });
    const before = of.fake.commands.length;
    expect((await change(of, { cluster: { work_mem: "2MB" } })).status).toBe(200);
    expect(of.fake.commands).toHaveLength(before);
  });

  test("is judged by the programs before initialization, and then nothing waits for a restart", async () => {
    const unborn = world({ reign: null, initialization: null, systemIdentifier: null });
    const codeFor = async (cluster: object) => codeOf(await change(unborn, { cluster }));
    unborn.trial = { kind: "unknown", why: "the disk is full" };
    expect(await codeFor({ work_mem: "1MB" })).toEqual([503, "member-unreachable"]);
    const libraries = { settings: [WORK_MEM, CONNECTIONS], prefixes: [], rejected: [], unloaded: {} };
    unborn.trial = { kind: "fits", libraries };
    expect(await codeFor({ wrok_mem: "1MB" })).toEqual([422, "parameter-unknown"]);
    expect(await codeFor({ work_mem: "much" })).toEqual([422, "parameter-invalid"]);
    const set = await read<ParametersDocument>(await change(unborn, { cluster: { max_connections: 200 } }));
    expect([set.desired.cluster, set.notices]).toEqual([{ max_connections: "200" }, []]);
  });

  test("is refused while PostgreSQL starts for the first time", async () => {
    expect(await codeOf(await change(world({ reign: null }), { cluster: { work_mem: "1MB" } }))).toEqual([
      409,
      "not-initialized",
    ]);
  });

  test("is refused for a witness", async () => {
    const of = world({
      members: [memberOf(M1, "m1"), memberOf(M2, "m2"), memberOf(M3, "m3", { kind: "witness" })],
    });
    expect(await codeOf(await change(of, { members: { m3: { work_mem: "1MB" } } }))).toEqual([
      409,
      "member-unsuitable",
    ]);
  });
});

describe("while PostgreSQL does not start", () => {
  const libraries = { settings: [WORK_MEM, CONNECTIONS], prefixes: [], rejected: [], unloaded: {} };

  /** The hosts `down` start only with `work_mem` of 1MB, which their `postgresql.conf` does not have. */
  function outage(down: readonly MemberId[], lost: readonly MemberId[] = []): World {
    const of = world();
    of.silent = [...down, ...lost];
    const failing = { startProblem: "no memory" };
    for (const id of down) of.fake.observations.set(id, observed(statusOf(id, STOPPED, failing)));
    if (down.includes(M1)) of.fake.local = statusOf(M1, STOPPED, failing);
    for (const id of lost) of.fake.observations.delete(id);
    of.fake.hosts["try-parameters"] = (id, { parameters }) => {
      if (lost.includes(id)) return err("it does not answer");
      const starts = !down.includes(id) || parameters["work_mem"] === "1MB";
      return ok(starts ? { kind: "fits", libraries } : { kind: "refused", why: "no memory" });
    };
    return of;
  }
  const noticesOf = async (response: Response) => (await read<ParametersDocument>(response)).notices;

  test("only a change with which it starts is accepted, and nothing waits for a restart", async () => {
    const of = outage([M1, M2, M3]);
    const refusalOf = async (cluster: object) => codeOf(await change(of, { cluster }));
    expect(await refusalOf({ work_mem: "2MB" })).toEqual([422, "parameter-refused"]);
    expect(await refusalOf({ work_mem: "1MB", wrok_mem: "1MB" })).toEqual([422, "parameter-unknown"]);
    expect(await refusalOf({ work_mem: "1MB", max_connections: "many" })).toEqual([422, "parameter-invalid"]);
    expect(of.fake.commands).toEqual([]);
    const [limitAdvice, ...notices] = await noticesOf(
      await change(of, { cluster: { work_mem: "1MB", max_connections: 50 } }),
    );
    expect(notices).toEqual(
      ["m1", "m2", "m3"].map((name) =>
        expect.stringMatching(new RegExp(`^${name}: .*allocates no shared memory`)),
      ),
    );
    expect(limitAdvice).toMatch(/frees no memory.*restart --pending-only/);
  });

  test("one broken host blocks neither the correction of another, nor a change for all", async () => {
    const of = outage([M2, M3]);
    expect((await change(of, { members: { m2: { work_mem: "1MB" } } })).status).toBe(200);
    expect(await noticesOf(await change(of, { cluster: { work_mem: "2MB" } }))).toEqual([
      expect.stringMatching(/^m2: .*binaries on its host accept/),
      expect.stringMatching(/^m3: .*would not start.*no memory.*--member m3/),
    ]);
  });

  test("a host that runs with its old parameters does not block the correction of another", async () => {
    const of = outage([M2, M3]);
    of.silent = [];
    expect((await change(of, { members: { m2: { work_mem: "1MB" } } })).status).toBe(200);
  });

  test("a standby checks in place of a lost primary, but only if it fails to start", async () => {
    const body = { cluster: { work_mem: "1MB" } };
    expect((await change(outage([M1, M3], [M2]), body)).status).toBe(200);
    const [failing, sound] = [outage([M1, M3], [M2]), outage([], [M2])];
    const reign = { ...defined(stateOf().reign, "a reign"), primaryId: M2 };
    for (const { fake } of [failing, sound]) fake.state = stateOf({ reign });
    expect((await change(failing, body)).status).toBe(200);
    expect(await codeOf(await change(sound, body))).toEqual([503, "member-unreachable"]);
  });

  test("a standby that fails to start checks in place of a primary without its data", async () => {
    const of = outage([M2, M3], [M1]);
    of.fake.local = statusOf(M1, { kind: "absent" });
    expect((await change(of, { cluster: { work_mem: "1MB" } })).status).toBe(200);
  });

  test("binaries do not answer for a server that guacamole keeps down, but for one that an operator stopped", async () => {
    const of = outage([M1]);
    const body = { cluster: { work_mem: "1MB" } };
    of.fake.local = statusOf(M1, STOPPED);
    expect(await codeOf(await change(of, body))).toEqual([503, "member-unreachable"]);
    const stopped = { by: "ann", atMs: 0 };
    const members = stateOf().members.map((each) => (each.id === M1 ? { ...each, stopped } : each));
    of.fake.state = stateOf({ members });
    expect((await change(of, body)).status).toBe(200);
  });

  test.each([
    ["stopping", 503],
    ["upgrading", 503],
    ["relinking", 503],
    ["ending", 503],
    ["undoing", 200],
    ["starting", 200],
  ] as const)("while an upgrade is %s, the correction of a failing start gets %d", async (phase, status) => {
    const of = outage([M1, M2, M3]);
    const { epoch } = defined(stateOf().reign, "a reign");
    const plan = { goal: "upgrade", from: 15, to: 18, primaryId: M1, standbyIds: [], keeps: null } as const;
    of.fake.state = stateOf({ upgrade: { ...plan, operationId: "op", epoch, phase } });
    expect((await change(of, { cluster: { work_mem: "1MB" } })).status).toBe(status);
  });

  test("the libraries judge an extension's value for a full server, also if the name is configured", async () => {
    const of = world();
    const name = "pgaudit.log";
    expect((await change(of, { cluster: { [name]: "ddl" }, declare: true })).status).toBe(200);
    of.silent = [M1];
    const body = { cluster: { [name]: "dll" } };
    expect(await codeOf(await change(of, body))).toEqual([503, "member-unreachable"]);
    of.trial = {
      kind: "fits",
      libraries: { ...libraries, settings: [{ ...ARCHIVE, name }], rejected: [name] },
    };
    expect(await codeOf(await change(of, body))).toEqual([422, "parameter-invalid"]);
  });

  test("max_prepared_transactions is not lowered while the primary cannot count its transactions", async () => {
    const of = world();
    const name = "max_prepared_transactions";
    of.settings = [{ ...CONNECTIONS, name, min: "0" }];
    of.trial = { kind: "fits", libraries: { ...libraries, settings: of.settings } };
    expect((await change(of, { cluster: { [name]: 5 } })).status).toBe(200);
    of.silent = [M1];
    expect(await codeOf(await change(of, { cluster: { [name]: 0 } }))).toEqual([503, "member-unreachable"]);
    expect((await change(of, { cluster: { [name]: 6 } })).status).toBe(200);
  });

  test("a change that no test start has checked is refused", async () => {
    const of = outage([M2]);
    of.fake.hosts["try-parameters"] = () => ok({ kind: "unknown", why: "the disk is full" });
    const body = { members: { m2: { "app.tenant": "1" } }, declare: true };
    expect(await codeOf(await change(of, body))).toEqual([503, "member-unreachable"]);
  });
});

describe("a new value of shared_preload_libraries", () => {
  const name = "shared_preload_libraries";
  const removals = async (of: World, value: string | null, query = "?dryRun=true") => {
    const answer = await ask(of, "PATCH", `/v1/parameters${query}`, { cluster: { [name]: value } });
    return (await read<ParametersDocument>(answer)).notices.filter((each) => each.includes("this removes"));
  };

  test("names a library that goes as its file is spelled", async () => {
    const of = world();
    of.settings = [{ ...ARCHIVE, name, context: "postmaster", setting: "/opt/Vendor/Audit" }];
    expect(await removals(of, "/opt/vendor/audit")).toEqual([
      expect.stringContaining("removes /opt/Vendor/Audit at"),
    ]);
  });

  test("names the libraries that go, whether the spec or postgresql.conf has listed them", async () => {
    const of = world();
    of.settings = [{ ...ARCHIVE, name, context: "postmaster", setting: "pgaudit, pg_cron" }];
    expect(await removals(of, "pg_cron,$libdir/pgaudit.so,auto_explain")).toEqual([]);
    expect(await removals(of, "pg_cron,auto_explain", "")).toEqual([
      expect.stringContaining("removes pgaudit at the next start (on m1, m2, m3)"),
    ]);
    of.silent = [M1, M2, M3];
    expect(await removals(of, null)).toEqual([
      expect.stringContaining(
        "removes pg_cron, auto_explain at the next start, unless postgresql.conf lists them",
      ),
    ]);
  });
});

describe("GET /v1/parameters", () => {
  test("shows the source of each value, pending restarts, drift, and members that did not answer", async () => {
    const of = world();
    of.fake.state = stateOf({
      spec: {
        ...stateOf().spec,
        postgres: { parameters: { cluster: { work_mem: "64MB", max_connections: "200" } } },
      },
    });
    const ours = { source: "configuration file", sourceFile: "/data.guacamole/postgresql.conf" };
    of.settings = [
      { ...WORK_MEM, ...ours, setting: "65536" },
      { ...CONNECTIONS, pendingRestart: true },
    ];
    of.silent = [M3];
    const seen = await read<ParametersDocument>(
      await ask(of, "GET", "/v1/parameters", undefined, {}, VIEWER),
    );
    const [connections, workMem] = seen.parameters;
    expect(workMem).toMatchObject({ name: "work_mem", unit: "kB", takesEffect: "reload", needs: "operator" });
    expect(workMem?.members[0]).toMatchObject({ effective: "64MB", source: "cluster", isDrifting: false });
    expect(connections?.members[0]).toMatchObject({
      source: "base-file",
      pendingRestart: true,
      isDrifting: false,
    });
    expect(connections?.members[2]).toMatchObject({ desired: "200", effective: null, source: null });
    expect(seen.pendingRestart).toEqual([
      { member: "m1", names: ["max_connections"] },
      { member: "m2", names: ["max_connections"] },
    ]);
    expect(seen.takenOut).toEqual([{ member: "m2", names: ["work_mem"] }]);
    expect(seen.unseen).toEqual([{ member: "m3", why: verbatim("it does not answer") }]);
  });

  test("shows the settings of roles and databases, unless they may be secret", async () => {
    const of = world();
    const first = [{ role: "app", database: null, value: "8MB" }];
    const own = { count: 1, first };
    of.overrides = { work_mem: own, archive_command: own };
    const seen = await read<ParametersDocument>(
      await ask(of, "GET", "/v1/parameters?name=work_mem,archive_command", undefined, {}, VIEWER),
    );
    expect(seen.parameters.map(({ overrides }) => overrides)).toEqual([
      { count: 1, first: [{ role: "app", database: null, value: "***" }] },
      own,
    ]);
  });

  test("does not mistake names that every JavaScript object has for parameters", async () => {
    const answer = await ask(world(), "GET", "/v1/parameters?name=constructor,__proto__");
    expect(answer.status).toBe(200);
    const { parameters } = await read<ParametersDocument>(answer);
    expect(parameters.map(({ name, overrides }) => [name, overrides])).toEqual([
      ["__proto__", { count: 0, first: [] }],
      ["constructor", { count: 0, first: [] }],
    ]);
  });

  test("returns named parameters, all, or those that are set; removed members are not asked", async () => {
    const of = world();
    of.fake.observations.set(M3, observed(statusOf(M3, STANDBY), { isConnected: false }));
    await ask(of, "GET", "/v1/parameters?name=Work_Mem,jit");
    expect(of.asked).toEqual([
      ["work_mem", "jit"],
      ["work_mem", "jit"],
    ]);
    await ask(of, "GET", "/v1/parameters?all=true");
    expect(of.asked.at(-1)).toBeNull();
    await ask(of, "GET", "/v1/parameters");
    expect(of.asked.at(-1)).toEqual([]);
    expect((await ask(of, "GET", "/v1/parameters?name=a%20b")).status).toBe(422);
  });
});

describe("parameters that may contain a secret", () => {
  const values = async (path: string, token: string) => {
    const { fake } = withCommand;
    return (await request(fake, "GET", path, undefined, {}, token)).text();
  };
  const withCommand = world({
    spec: {
      ...stateOf().spec,
      postgres: { parameters: { cluster: { archive_command: "cp %p /a --key=hush", work_mem: "64MB" } } },
    },
  });
  withCommand.settings = [{ ...ARCHIVE, setting: "cp %p /a --key=hush" }, WORK_MEM];

  test("are shown to callers who may set them", async () => {
    for (const path of ["/v1/parameters", "/v1/spec", "/v1/spec/blame"]) {
      // People pass the history on, so a command with a key is masked there for everybody.
      expect((await values(path, ADMIN)).includes("hush")).toBe(path !== "/v1/spec/blame");
      for (const token of [VIEWER, OPERATOR]) {
        const text = await values(path, token);
        expect(text).not.toContain("hush");
        expect(text).toContain("archive_command");
        expect(text).toContain("64MB");
      }
    }
  });

  test("stay if they come back masked, and a mask that stands for nothing is refused", async () => {
    const same = { cluster: { archive_command: "***" } };
    expect((await request(withCommand.fake, "PATCH", "/v1/parameters", same, {}, ADMIN)).status).toBe(200);
    const change = { standby: { archive_command: "***" } };
    const answer = await request(withCommand.fake, "PATCH", "/v1/parameters", change, {}, ADMIN);
    expect([answer.status, (await read<ProblemDocument>(answer)).code]).toEqual([422, "invalid-request"]);
    expect(withCommand.fake.commands).toEqual([]);
  });

  test("stay unchanged by a file from somebody who cannot see them", async () => {
    const { fake } = withCommand;
    const { spec } = JSON.parse(await values("/v1/spec", OPERATOR)) as SpecDocument;
    const put = await request(fake, "PUT", "/v1/spec?dryRun=true", spec, {}, OPERATOR);
    expect([put.status, (await read<SpecAppliedDocument>(put)).changes]).toEqual([200, []]);
  });
});
