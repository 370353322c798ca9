import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { ApiClient } from "../../../../src/cli/client/client.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { createProgram } from "../../../../src/cli/program/program.ts";
import { colorStatus } from "../../../../src/cli/status/cluster-commands.ts";
import { renderStatus } from "../../../../src/cli/status/render-status.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { regex, verbatim, wording } from "../../../support/wording/wording.ts";
import type { Fake } from "../../api/fixture.ts";
import { applyCommands, beginOperation, stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
});
afterEach(() => member.close());

function lastOperation({ state }: Fake, over: Record<string, unknown>): void {
  const operations = state?.operations ?? [];
  const last = operations.at(-1);
  if (state === null || last === undefined) throw new Error("no operation");
  member.fake.state = { ...state, operations: [...operations.slice(0, -1), { ...last, ...over }] };
}

describe("usage", () => {
  const cases: readonly [readonly string[], string][] = [
    [["stauts"], "Did you mean status?"],
    [["status", "--wach"], "Did you mean --watch?"],
    [["status", "--output", "xml"], "Allowed choices are table, json, yaml"],
    [["constructor"], "unknown command 'constructor'"],
    [["join"], "missing required argument"],
    [["list"], wording("there-is-no-command-use", "list", "guacamole status")],
    [["reinit", "m3"], wording("other-words-there-is-no-command-use", "guacamole member reinit MEMBER")],
    [["edit-config"], wording("other-words-there-is-no-command-use", "guacamole spec edit")],
    [
      ["role", "create", "app"],
      wording(
        "guacamole-has-no-command",
        "role",
        "create",
        wording("use-instead", "guacamole role set ROLE"),
      ),
    ],
    [
      ["operation", "abort", "x"],
      wording("has-no-command-it-has", "abort", "", "list, show, pause, resume, cancel"),
    ],
    [["status", "m1"], "too many arguments for 'status'"],
    [["supervise", "--socket", "/s"], "--data-dir"],
    [["demo", "--seconds", "soon"], wording("must-be-whole-number-of-seconds")],
    [["member", "add", "--ttl", "forever"], wording("duration-duration-looks-like-m-h")],
    [["status", "--endpoint", "http://m1:8008"], wording("is-not-endpoint")],
    [
      ["status", "--endpoint", "m1:8008", "--ca", "/nowhere/ca.crt"],
      wording("read-text-cannot-be-read", "/nowhere/ca.crt"),
    ],
  ];
  test.each(cases)("%p is a wrong command line", async (argv, words) => {
    const { code, out, err } = await member.guacamole(argv);
    expect([code, out]).toEqual([2, ""]);
    expect(err).toContain(words);
  });

  test("help begins with the first steps, and shows the exit codes", async () => {
    const { code, out } = await member.guacamole(["--help"]);
    expect(code).toBe(0);
    expect(out).toStartWith("The first five minutes");
    for (const words of [
      "guacamole run",
      "guacamole form",
      "guacamole join",
      "guacamole init",
      "6  unknown",
    ]) {
      expect(out).toContain(words);
    }
  });

  test.each([
    ["PITR", "restore"],
    ["standby cluster", "site"],
    ["restore test", "backup"],
    ["pg_hba.conf", "hba"],
    ["replication mode", "topology"],
    ["disaster recovery", "recover"],
    ["connection pooler", "pooler"],
  ])("a search of the help for '%s' finds the line of '%s'", async (term, command) => {
    const { out } = await member.guacamole(["--help"]);
    const lines = out.split("\n").filter((line) => line.includes(term));
    expect(lines.map((line) => line.trim().split(" ")[0])).toContain(command);
  });

  test("every command has a description", async () => {
    const names = [
      "run",
      "form",
      "join",
      "init",
      "status",
      "switchover",
      "member",
      "consensus",
      "backup-state",
      "recover",
      "operation",
      "events",
      "token",
      "break-glass",
      "audit",
      "demo",
      "supervise",
      "version",
      "completion",
    ];
    for (const name of names) {
      const { code, out } = await member.guacamole([name, "--help"]);
      expect([name, code]).toEqual([name, 0]);
      expect(out.length).toBeGreaterThan(150);
    }
  });

  const commandsOf = (command: CommandUnknownOpts): CommandUnknownOpts[] => [
    command,
    ...command.commands.flatMap(commandsOf),
  ];
  const everyCommand = () => commandsOf(createProgram({ version: "1", terminal: {} } as CliPorts, () => {}));

  test("lists have a short line for each command, and descriptions of options end without a full stop", () => {
    const [, ...all] = everyCommand();
    const odd = all.filter((command) => !/^([a-z]|PostgreSQL)[^\n]{5,95}[^.]$/.test(command.summary()));
    expect(odd.map((command) => `${command.parent?.name()} ${command.name()}: ${command.summary()}`)).toEqual(
      [],
    );
    const ending = all.flatMap(({ options }) =>
      options.filter(({ description }) => description.endsWith(".")),
    );
    expect(ending.map(({ flags, description }) => `${flags}: ${description}`)).toEqual([]);
  });

  test("descriptions contain no line breaks of their own: the terminal wraps them", () => {
    const all = everyCommand();
    expect(all.length).toBeGreaterThan(100);
    const broken = all.filter((command) => /\S\n\S/.test(command.description()));
    expect(broken.map((command) => command.name())).toEqual([]);
  });

  test("version", async () => {
    expect(await member.guacamole(["version"])).toEqual({ code: 0, out: "guacamole 1.2.3\n", err: "" });
    expect((await member.guacamole(["version", "--output", "json"])).out).toBe(
      '{\n  "version": "1.2.3"\n}\n',
    );
    expect((await member.guacamole(["--version"])).out).toBe("1.2.3\n");
  });

  test("completion lists every command, and bash accepts the script", async () => {
    for (const shell of ["bash", "zsh", "fish"]) {
      const { out } = await member.guacamole(["completion", shell]);
      for (const word of ["switchover", "reinit", "linearizable"]) expect(out).toContain(word);
    }
    const { out } = await member.guacamole(["completion", "bash"]);
    const script = `${out}\nCOMP_WORDS=(guacamole member rei); COMP_CWORD=2; _guacamole; echo "\${COMPREPLY[@]}"`;
    expect(Bun.spawnSync(["bash", "-c", script]).stdout.toString().trim()).toBe("reinit");
  });

  test("completion asks the cluster for names, where names can stand", async () => {
    const { out: script } = await member.guacamole(["completion", "bash"]);
    const { out: names } = await member.guacamole(["complete", "member"]);
    const completed = (...words: readonly string[]) => {
      const line = words.map((word) => `'${word}'`).join(" ");
      const shell = `guacamole() { [[ "$*" == "complete member" ]] && echo "$NAMES"; }\n${script}
        COMP_WORDS=(guacamole ${line}); COMP_CWORD=${words.length}; _guacamole; echo "\${COMPREPLY[@]}"`;
      return Bun.spawnSync(["bash", "-c", shell], { env: { NAMES: names } })
        .stdout.toString()
        .trim();
    };
    expect(completed("switchover", "")).toBe("m1 m2 m3");
    expect(completed("switchover", "--to", "m2")).toBe("m2");
    expect(completed("restart", "--pending-only", "")).toBe("m1 m2 m3");
    expect(completed("status", "--output", "")).toBe("table json yaml");
    expect(completed("switchover", "--at", "")).toBe("");
  });
});

describe("processes", () => {
  test("run, supervise and demo get their options, and guacamole returns their exit code", async () => {
    for (const argv of [
      ["run"],
      ["run", "--config", "g.toml"],
      ["supervise", "--socket", "/s", "--data-dir", "/d", "--bin-dir", "/b"],
      ["supervise", "--socket", "/s", "--data-dir", "/d", "--replace"],
      ["demo", "--keep", "--plain", "--seconds", "9"],
      ["demo"],
    ]) {
      expect((await member.guacamole(argv)).code).toBe(7);
    }
    expect(member.started).toEqual([
      { configPath: null },
      { configPath: "g.toml" },
      {
        socketPath: "/s",
        dataDir: "/d",
        binDir: "/b",
        isContainer: false,
        stopSeconds: 20,
        watchdog: { mode: "off", device: "/dev/watchdog" },
        isReplacement: false,
      },
      expect.objectContaining({ socketPath: "/s", binDir: null, isReplacement: true }),
      { isKept: true, isPlain: true, seconds: 9, binDir: null, pgbouncer: null },
      { isKept: false, isPlain: false, seconds: 5, binDir: null, pgbouncer: null },
    ]);
  });
});

describe("status", () => {
  test("shows the primary, its standbys and their lag", async () => {
    const { code, out } = await member.guacamole(["status"]);
    expect(code).toBe(0);
    expect(out).toEqual(recorded("status-of-three"));
    expect(out).toMatch(/^m1 +primary +running +m1\.test:5432 +3 +- /m);
    expect(out.match(/^m[23] +standby +streaming +m[23]\.test:5432 +3 +1\.0 kB /gm)).toHaveLength(2);
  });

  test("prints the API's document for programs", async () => {
    const { out } = await member.guacamole(["status", "--output", "json"]);
    expect((JSON.parse(out) as ClusterDocument).reign?.primary).toBe("m1");
    expect((await member.guacamole(["status", "-o", "yaml"])).out).toContain("isWritable: true\n");
  });

  test("has the same text in colors: a member's row is yellow while something is wrong there", async () => {
    const { out } = await member.guacamole(["status", "--output", "json"]);
    const cluster = JSON.parse(out) as ClusterDocument;
    expect(colorStatus(cluster)).toStartWith("\u001b[32mcluster orders");
    const members = cluster.members.map((each) => ({
      ...each,
      state: each.name === "m2" ? "unreachable" : each.state,
    }));
    const troubled = { ...cluster, members, isWritable: false };
    const text = colorStatus(troubled);
    expect(Bun.stripANSI(text)).toBe(renderStatus(troubled));
    expect(text).toStartWith("\u001b[31mCRITICAL");
    expect(text).toContain("\u001b[31mcluster orders");
    expect(
      text
        .split("\u001b[33m")
        .slice(1)
        .map((row) => row.slice(0, 2)),
    ).toEqual(["m2"]);
  });

  test("says why it cannot tell whether the cluster is writable", async () => {
    member.fake.local = null;
    const { out } = await member.guacamole(["status"]);
    expect(out).toContain("writes UNKNOWN");
    expect(out).toContain(wording("primary-has-not-reported-yet", "m1"));
  });

  test("--watch continues until Ctrl-C, also while the member is away", async () => {
    let turns = 0;
    member.onSleep = () => {
      turns += 1;
      if (turns === 3) member.interrupt.abort();
    };
    const { code, out } = await member.guacamole(["status", "--watch", "--output", "json"]);
    expect(code).toBe(0);
    expect(out.trimEnd().split("\n")).toHaveLength(3);
  });

  test("--watch keeps errors out of a stream of JSON", async () => {
    member.onSleep = () => member.interrupt.abort();
    const { code, out, err } = await member.guacamole([
      "status",
      "--watch",
      "-o",
      "json",
      "--socket",
      "/nowhere/api.sock",
    ]);
    expect([code, out]).toEqual([0, ""]);
    expect(JSON.parse(err).detail).toContain(wording("nothing-answers-there"));
  });
});

describe("exit codes", () => {
  test("3: refused, with the API's hint", async () => {
    member.fake.state = null;
    const { code, out, err } = await member.guacamole(["status"]);
    expect([code, out]).toEqual([3, ""]);
    expect(err).toStartWith(`guacamole: ${wording("this-member-belongs")}\n`);
    expect(err).toContain("'guacamole form'");
    const asJson = await member.guacamole(["status", "--output", "json"]);
    expect(JSON.parse(asJson.err)).toMatchObject({ code: "not-formed", status: 409 });
    expect((await member.guacamole(["status", "-ojson"])).err).toBe(asJson.err);
  });

  test("4: no member answers", async () => {
    const { code, err } = await member.guacamole(["status", "--socket", "/nowhere/api.sock"]);
    expect(code).toBe(4);
    expect(err).toContain(`/nowhere/api.sock: ${wording("nothing-answers-there")}`);
    expect(err).toContain(wording("does-guacamole-run"));
  });

  test("4: all endpoints are tried in turn, and each is named", async () => {
    const { code, err } = await member.guacamole([
      "status",
      "--endpoint",
      "127.0.0.1:1",
      "--endpoint",
      "127.0.0.1:2",
    ]);
    expect(code).toBe(4);
    expect(err).toMatch(/https:\/\/127\.0\.0\.1:1: .*https:\/\/127\.0\.0\.1:2: /);
  });

  test("a member that is away for a moment is asked again, and others before that", async () => {
    const path = `${member.socketPath}.away`;
    const answers = [503, 503, 200];
    const busy = Bun.serve({
      unix: path,
      fetch: () => {
        const status = answers.shift() ?? 200;
        const body = status === 200 ? { members: [] } : { code: "starting", detail: "Nothing was done." };
        return Response.json(body, { status });
      },
    });
    const client = (...sockets: readonly string[]) =>
      new ApiClient({ targets: sockets.map((each) => ({ kind: "unix", path: each })), token: null });
    expect(await client(path).get<object>("/v1/members")).toEqual({ members: [] });
    answers.push(503);
    expect(await client(path, member.socketPath).get<object>("/v1/cluster")).toHaveProperty("isWritable");
    expect(answers).toEqual([]);
    busy.stop(true);
  });

  test("4: no leader; 6: unknown", async () => {
    member.fake.answer = { kind: "not-proposed", reason: "no leader" };
    expect((await member.guacamole(["switchover"])).code).toBe(4);
    member.fake.answer = { kind: "unknown", reason: "no answer" };
    const { code, err } = await member.guacamole(["switchover"]);
    expect(code).toBe(6);
    expect(err).toContain(wording("now-or-later"));
  });

  test("6: the connection broke after a write was sent; for a read it is 4", async () => {
    const path = `${member.socketPath}.broken`;
    const broken = Bun.listen({
      unix: path,
      socket: {
        data(socket) {
          socket.end();
        },
      },
    });
    expect((await member.guacamole(["switchover", "--socket", path])).code).toBe(6);
    expect((await member.guacamole(["status", "--socket", path])).code).toBe(4);
    broken.stop(true);
  });

  test("6: a write may have arrived, and the next endpoint has no leader", async () => {
    const path = `${member.socketPath}.lost`;
    const broken = Bun.listen({ unix: path, socket: { data: (socket) => void socket.end() } });
    member.fake.answer = { kind: "not-proposed", reason: "no leader" };
    const targets = [path, member.socketPath].map((each) => ({ kind: "unix", path: each }) as const);
    const write = new ApiClient({ targets, token: null }).post("/v1/switchover", {}, { idempotencyKey: "k" });
    expect(await write.catch((error: unknown) => error)).toMatchObject({ exitCode: 6 });
    broken.stop(true);
  });

  test("another server is not mistaken for a member", async () => {
    const path = `${member.socketPath}.other`;
    const other = Bun.serve({ unix: path, fetch: () => new Response("<html>", { status: 404 }) });
    const { code, err } = await member.guacamole(["status", "--socket", path]);
    expect(code).toBe(3);
    expect(err).toContain(wording("other-than-guacamole"));
    await other.stop(true);
  });

  test("a redirect is no answer of a member", async () => {
    const path = `${member.socketPath}.moved`;
    const other = Bun.serve({ unix: path, fetch: () => Response.redirect("/login") });
    expect((await member.guacamole(["switchover", "--socket", path])).code).toBe(6);
    expect((await member.guacamole(["status", "--socket", path])).code).toBe(4);
    await other.stop(true);
  });

  test("an answer that is too deep is not read", async () => {
    const path = `${member.socketPath}.deep`;
    const other = Bun.serve({ unix: path, fetch: () => new Response("[".repeat(100_000)) });
    const { code, err } = await member.guacamole(["status", "--socket", path]);
    expect(code).toBe(5);
    expect(err).toContain(wording("answer-is-invalid", wording("is-nested-deeper-than-levels", "64")));
    await other.stop(true);
  });
});

describe("long operations", () => {
  test("init follows the operation to its end, with one line per step", async () => {
    member.fake.onCommand = (command) => beginOperation(member.fake, command);
    const log = [{ atMs: 1, message: "initdb on m1" }];
    let turns = 0;
    member.onSleep = () => {
      turns += 1;
      if (turns === 1) lastOperation(member.fake, { phase: "clone", log });
      if (turns === 2) {
        const done = [...log, { atMs: 2, message: "all members stream" }];
        lastOperation(member.fake, { status: "succeeded", phase: "done", finishedAtMs: 3, log: done });
      }
    };
    const { code, out, err } = await member.guacamole(["init", "--primary", "m2"]);
    expect([code, out]).toEqual([0, `${wording("postgresql-runs-and-is-primary", "m2")}\n`]);
    expect(err).toBe("begun\ninitdb on m1\nall members stream\n");
    expect(member.fake.commands).toHaveLength(1);
  });

  test("2: a spec for a PostgreSQL that nobody waits for, or that cannot be read, before anything is created", async () => {
    for (const wrong of [
      ["--file", "-", "--no-wait"],
      ["--file", "/nowhere/spec.yaml"],
    ])
      expect((await member.guacamole(["init", ...wrong])).code).toBe(2);
    expect(member.fake.commands).toEqual([]);
  });

  test("5: the operation failed, with its last message", async () => {
    member.fake.onCommand = (command) => beginOperation(member.fake, command);
    member.onSleep = () =>
      lastOperation(member.fake, { status: "failed", log: [{ atMs: 1, message: "the disk is full" }] });
    const { code, out, err } = await member.guacamole(["member", "reinit", "m2"]);
    expect([code, out]).toEqual([5, ""]);
    expect(err).toContain(wording("operation-failed", wording("new-clone"), verbatim("the disk is full")));
  });

  test("--no-wait returns the operation at once", async () => {
    member.fake.onCommand = (command) => beginOperation(member.fake, command);
    const { code, out } = await member.guacamole([
      "switchover",
      "--to",
      "m2",
      "--no-wait",
      "--output",
      "json",
    ]);
    expect(code).toBe(0);
    expect(JSON.parse(out)).toMatchObject({ kind: "switchover", status: "running" });
  });

  test("--at schedules the switchover and does not wait; --list and --cancel show and cancel it", async () => {
    applyCommands(member.fake);
    member.fake.state = stateOf();
    const at = "1970-01-01T01:00:10+01:00";
    const line = wording(
      "switchover-from-to-is-scheduled-for-by",
      "m1",
      "m2",
      "1970-01-01T00:00:10.000Z",
      "local",
    );
    const made = await member.guacamole(["switchover", "--to", "m2", "--at", at]);
    expect([made.code, made.out]).toEqual([
      0,
      expect.stringMatching(regex`^${line} \(operation [-\w]+\)\n$`),
    ]);
    expect((await member.guacamole(["status"])).out).toContain(line);
    expect((await member.guacamole(["switchover", "--list"])).out).toBe(made.out);
    const both = await member.guacamole(["switchover", "--cancel", "--to", "m2"]);
    expect([both.code, both.err]).toEqual([
      2,
      expect.stringContaining(wording("cannot-be-combined-with-other")),
    ]);
    expect((await member.guacamole(["switchover", "--cancel"])).out).toBe(
      wording("no-switchover-is-scheduled"),
    );
    const past = await member.guacamole(["switchover", "--at", "1969-12-31T00:00:00Z"]);
    expect([past.code, past.err]).toEqual([3, expect.stringContaining(wording("at-is-in-past"))]);
    const zoneless = await member.guacamole(["switchover", "--at", "2027-01-31T03:00:00"]);
    expect([zoneless.code, zoneless.err]).toEqual([3, expect.stringContaining(wording("has-no-time-zone"))]);
  });

  test("6: Ctrl-C stops following, and says that the operation continues", async () => {
    member.fake.onCommand = (command) => beginOperation(member.fake, command);
    member.onSleep = () => member.interrupt.abort();
    const { code, err } = await member.guacamole(["switchover"]);
    expect(code).toBe(6);
    expect(err).toContain(wording("continues-but-this-command"));
  });
});

describe("setup", () => {
  test("form prints the token once and completely", async () => {
    member.fake.state = null;
    const { code, out } = await member.guacamole(["form", "--name", "orders", "--output", "json"]);
    expect(code).toBe(0);
    expect(JSON.parse(out)).toMatchObject({ token: expect.stringMatching(/^gcm_/) });
  });

  test("join sends the join token, which may come from the environment", async () => {
    member.fake.state = null;
    const token = `gcm_join.id.${"s".repeat(32)}.${"a".repeat(64)}`;
    const { code, out } = await member.guacamole(["join", "10.0.0.1:8008", "--token", token]);
    expect([code, out]).toEqual([0, wording("this-member-has-joined-cluster", "orders")]);
    const env = { GUACAMOLE_SOCKET: member.socketPath, GUACAMOLE_JOIN_TOKEN: token };
    expect((await member.guacamole(["join", "10.0.0.1:8008"], { env })).code).toBe(0);
    // As they are copied, and without the port that is usual.
    const asked: string[] = [];
    const { join } = member.fake.ports;
    Object.assign(member.fake.ports, {
      join: (request: Parameters<typeof join>[0]) => {
        asked.push(request.address);
        return join(request);
      },
    });
    expect((await member.guacamole(["join", " 10.0.0.1\r", "--token", ` ${token}\r`])).code).toBe(0);
    expect(asked).toEqual(["10.0.0.1:8008"]);
    const bad = await member.guacamole(["join", "10.0.0.1:8008", "--token", "wrong"]);
    expect(bad.code).toBe(3);
    expect(bad.err).toContain(wording("this-is-not-join-token"));
  });

  test("member add prints the command for the other host", async () => {
    const { out } = await member.guacamole(["member", "add", "--ttl", "10m"]);
    expect(out).toMatch(/ {2}GUACAMOLE_JOIN_TOKEN=gcm_join\.\S+ guacamole join m1\.test:8008\n/);
    expect(member.fake.commands[0]?.change).toMatchObject({ expiresAtMs: 5_000 + 600_000 });
  });
});

describe("events and operations", () => {
  const event = (id: number) => ({
    id,
    name: "primary.appointed",
    atMs: id,
    message: `event ${id}\u001b[2J`,
    fields: {},
  });

  test("events are printed oldest first, and cannot move the cursor", async () => {
    member.fake.events.push(event(1), event(2));
    const { out } = await member.guacamole(["events"]);
    expect(out).toBe(
      [1, 2]
        .map((id) => `1970-01-01T00:00:00.00${id}Z  primary.appointed             event ${id} [2J\n`)
        .join(""),
    );
  });

  test("--follow prints new events until Ctrl-C", async () => {
    member.fake.events.push(event(1));
    let seen = "";
    const terminal = {
      isInteractive: false,
      hasColors: false,
      widthMax: () => null,
      err: () => {},
      out: (text: string) => {
        seen += text;
        if (member.fake.events.length === 1) {
          member.fake.events.push(event(2));
          member.fake.changed();
        } else {
          member.interrupt.abort();
        }
      },
    };
    const { code } = await member.guacamole(["events", "--follow", "--output", "json"], { terminal });
    expect(code).toBe(0);
    expect(
      seen
        .trimEnd()
        .split("\n")
        .map((line) => (JSON.parse(line) as { id: number }).id),
    ).toEqual([1, 2]);
  });

  test("operations are listed and shown", async () => {
    member.fake.onCommand = (command) => beginOperation(member.fake, command);
    await member.guacamole(["switchover", "--no-wait"]);
    const id = member.fake.state?.operations[0]?.id ?? "";
    expect((await member.guacamole(["operation", "list"])).out).toContain(
      `${id}  switchover  m2      running`,
    );
    expect((await member.guacamole(["operation", "show", id])).out).toContain(
      wording("of-operation-by", "switchover", "m2", "running", "begun"),
    );
    expect((await member.guacamole(["operation", "show", id.slice(0, 4)])).out).toContain(id);
    const none = await member.guacamole(["operation", "show", "nothing"]);
    expect([none.code, none.err]).toEqual([3, recorded("no-such-operation")]);
  });
});
