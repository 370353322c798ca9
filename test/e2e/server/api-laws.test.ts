/**
 * The five laws of the API, held for each resource of the served OpenAPI document on a real cluster. A law goes through all samples,
 * and then fails with the list of what broke it.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import {
  type ApiAnswer,
  ApiProgram,
  type ApiRequest,
  createdBy,
  isRefusal,
  isSuccess,
  pathOf,
} from "../../support/api-program.ts";
import { type Drop, PASSWORD, type Sample, WITHOUT_SAMPLE } from "../../support/api-samples.ts";
import { ClusterLife, makeCluster } from "../../support/cluster-life.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { leaveOpen } from "../../support/open-transaction.ts";
import { operationsOf } from "../../support/openapi-requests.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { until } from "../../support/until.ts";

/** Sentences on what broke a law. */
type Breaches = readonly string[];

/** A request, and the check of its answer. */
type Attempt = readonly [ApiRequest, (answer: ApiAnswer) => boolean];

const STALE = { "if-match": '"1"' };
const CREATE_ONLY = { "if-none-match": "*" };

let life: ClusterLife;
let api: ApiProgram;

beforeAll(async () => {
  life = new ClusterLife(makeCluster(3));
  api = new ApiProgram(life);
  await api.bringUp();
});
afterAll(() => life.remove());

test("each route that writes a resource has a sample, or a reason for having none", async () => {
  const { paths } = api.document;
  const hasItems = (path: string) =>
    Object.keys(paths).some((each) => each.replace(/\/\{\w+\}$/, "") === path && each !== path);
  const routes = operationsOf(api.document).filter(({ method, path, responses }) =>
    method === "POST"
      ? "201" in responses || hasItems(path) || Object.keys(paths[path] ?? {}).length > 1
      : method !== "GET",
  );
  const sampled = (await api.samples("none")).flatMap((sample) => [
    ...api
      .methodsOf(sample, "DELETE", ...(sample.bodies ? ["PUT", "PATCH"] : []))
      .map((method) => `${method} ${sample.path}`),
    ...(sample.post ? [`POST ${sample.post.path}`] : []),
  ]);
  expect([...new Set(sampled), ...Object.values(WITHOUT_SAMPLE).flat()].sort()).toEqual(
    routes.map(({ name }) => name).sort(),
  );
});

describe("writing back what was read changes nothing", () => {
  test("while a resource has its defaults", async () => {
    const samples = (await api.samples("default")).filter(({ path }) => !path.includes("{"));
    expect(await breachesOf(samples, (sample) => writeBack(sample))).toEqual([]);
  });

  test("with every resource in use, also by a caller from whom secrets are hidden", async () => {
    const items: Sample[] = [];
    for (const sample of await api.samples("back")) items.push(await api.create(sample));
    const { body } = await api.must({ method: "POST", path: "/v1/tokens", body: { scope: "dba" } });
    const headers = { authorization: `Bearer ${body.token}` };
    const before = await api.catalog();
    const breaches = [...(await breachesOf(items, (item) => writeBack(item)))];
    // A caller without `admin` who writes an administrator's role takes it over, which the spec records once.
    const { roles } = await api.read("/v1/access/roles");
    for (const { name } of roles)
      await api.must({ method: "PATCH", path: `/v1/access/roles/${name}`, headers, body: {} });
    breaches.push(...(await breachesOf(items, (item) => writeBack(item, headers))));
    const after = await api.catalog();
    for (const item of items.toReversed()) await api.remove(item);
    expect(breaches).toEqual([]);
    expect(after).toEqual(before);
  });

  test("so a role logs in with its password, and not with the word that stands for it", async () => {
    const role = await api.create(await sampleAt("/v1/access/roles/{name}", "login"));
    const { wish } = await api.read(pathOf(role));
    await api.must({ method: "PUT", path: pathOf(role), body: { ...wish, connectionLimit: 9 } });
    await api.settle();
    expect([await logsIn("app_login", PASSWORD), await logsIn("app_login", wish.password)]).toEqual([
      true,
      false,
    ]);
  });

  test("so the drop of a role still spares a later role of its name", async () => {
    const role = await api.create(await sampleAt("/v1/access/roles/{name}", "once"));
    await api.settle();
    await api.must({ method: "DELETE", path: `${pathOf(role)}?drop=true` });
    await api.settle();
    const holders = [role, await sampleAt("/v1/access/roles", "once"), await sampleAt("/v1/spec", "once")];
    const breaches = await breachesOf(holders, (each) => writeBack(each));
    await api.settle();
    expect(await api.sql("CREATE ROLE app_once")).toBe("");
    // A later change makes the primary go through the declarations again.
    await api.must({ method: "PUT", path: "/v1/access/roles/after_once", body: {} });
    await api.settle();
    expect(await api.sql("SELECT rolname FROM pg_roles WHERE rolname = 'app_once'")).toBe("app_once");
    expect(breaches).toEqual([]);
    // The primary then takes the drop out of the spec, which must not surprise a later test.
    await life.until("the drop is forgotten", async () =>
      isRefusal(await api.send({ method: "GET", path: pathOf(role) })),
    );
  });
});

describe("a write that changes nothing makes no new version", () => {
  test("when a request is repeated", async () => {
    expect(await breachesOf(await api.samples("again"), repeatWrites)).toEqual([]);
  });

  test("and still enforces a declaration once under `drift: report`", async () => {
    const declare = { method: "PUT", path: "/v1/access/roles/drifting", body: { connectionLimit: 5 } };
    const limit = () => api.sql("SELECT rolconnlimit FROM pg_roles WHERE rolname = 'drifting'");
    await api.must({ method: "PATCH", path: "/v1/access/roles", body: { drift: "report" } });
    await api.must(declare);
    await api.settle();
    await api.sql("ALTER ROLE drifting CONNECTION LIMIT 6");
    await life.until("the drift is reported", async () => (await api.read(declare.path)).state === "drift");
    await api.must(declare);
    await api.settle();
    expect(await limit()).toBe("5");
    await api.must({ method: "PATCH", path: "/v1/access/roles", body: { drift: "correct" } });
  });
});

describe("a pending drop is not cancelled by accident", () => {
  test("a write for a newcomer is refused, and any other says that it cancels the drop", async () => {
    const breaches = await breachesOf(await api.samples("held"), async (sample) =>
      sample.drop === undefined ? [] : writeDuringDrop(await api.create(sample), sample.drop),
    );
    expect(breaches).toEqual([]);
  });

  test("a DELETE without `drop` leaves the object, which the next write takes over", async () => {
    for (const sample of await api.samples("kept")) {
      if (sample.drop?.query === undefined) continue;
      const { identity, ofNewcomer } = sample.drop;
      const item = await api.create(sample);
      await api.settle();
      const before = await api.sql(identity);
      await api.remove(item);
      await api.must({ method: "PUT", path: pathOf(item), body: ofNewcomer });
      await api.settle();
      expect(before).toMatch(/^\d+$/);
      expect(await api.sql(identity)).toBe(before);
    }
  });
});

describe("a change that follows an answer acts on that answer", () => {
  test("at any member", async () => {
    expect(await breachesOf(await api.samples("turn"), writeInTurn)).toEqual([]);
  });

  test("so the restart that an answer asks for begins", async () => {
    const [one, other] = await life.standbys();
    const body = { members: { [one?.name ?? ""]: { max_files_per_process: 900 } } };
    const changed = await api.must({ method: "PATCH", path: "/v1/parameters", body }, one);
    expect(changed.body.pendingRestart).toMatchObject([{ member: one?.name }]);
    const begun = await api.must(
      { method: "POST", path: "/v1/restart", body: { onlyIfPending: true } },
      other,
    );
    const operation = () => api.read(`/v1/operations/${begun.body.id}`);
    await life.until("the restart has ended", async () => (await operation()).status !== "running");
    expect(await operation()).toMatchObject({ status: "succeeded" });
    expect(one && (await life.sql(one, "SHOW max_files_per_process"))).toBe("900");
  });
});

describe("a condition on a write is honoured or refused", () => {
  test("`If-None-Match: *` only creates, and `If-Match` with another version changes nothing", async () => {
    expect(await breachesOf(await api.samples("only"), writeWithConditions)).toEqual([]);
  });

  test("also by the routes without a sample that need no body", async () => {
    const excused = Object.values(WITHOUT_SAMPLE).flat();
    const routes = operationsOf(api.document).filter(
      (each) =>
        excused.includes(each.name) &&
        !each.requestBody?.required &&
        !["none", "local"].includes(each["x-guacamole-scope"]),
    );
    const answers: ApiAnswer[] = [];
    for (const { method, path } of routes)
      for (const headers of [STALE, CREATE_ONLY])
        answers.push(
          await api.send({ method, path: path.replaceAll(/\{\w+\}/g, "nobody"), headers, body: {} }),
        );
    const isForCondition = (answer: ApiAnswer) =>
      answer.status === 412 || (isRefusal(answer) && answer.text.includes("If-"));
    expect(routes.map(({ name }) => name)).toContain("POST /v1/backups");
    expect(answers.filter((each) => !isForCondition(each)).map(({ text }) => text)).toEqual([]);
  });
});

async function breachesOf(
  samples: readonly Sample[],
  law: (sample: Sample) => Promise<Breaches>,
): Promise<Breaches> {
  const breaches: string[] = [];
  for (const sample of samples) breaches.push(...(await law(sample)));
  return breaches;
}

async function sampleAt(path: string, tag: string): Promise<Sample> {
  const found = (await api.samples(tag)).find((each) => each.path === path);
  if (found === undefined) throw new Error(`there is no sample of ${path}`);
  return found;
}

/** Sends requests that must change nothing, and must each get an answer of the expected kind. */
async function changesNothing(item: Sample, ...attempts: readonly Attempt[]): Promise<Breaches> {
  if (attempts.length === 0) return [];
  const [breaches, texts]: [string[], string[]] = [[], []];
  const before = await api.stored(item);
  for (const [request, isExpected] of attempts) {
    const answer = await api.send(request);
    const text = [answer.text, ...Object.keys(request.headers ?? {})].join(" with ");
    texts.push(text);
    if (!isExpected(answer)) breaches.push(text);
  }
  const after = await api.stored(item);
  const changed = Object.keys({ ...before, ...after }).filter(
    (key) => !Bun.deepEquals(before[key], after[key]),
  );
  return changed.length === 0
    ? breaches
    : [...breaches, `${changed.join(", ")} changed: ${texts.join("; ")}`];
}

const isAnswered = (answer: ApiAnswer) => isSuccess(answer) || isRefusal(answer);
const hasStatus = (wanted: number) => (answer: ApiAnswer) => answer.status === wanted;

/** The writable part must be accepted. The whole document, and a part that says "there is none", may be refused. */
async function writeBack(item: Sample, headers: Record<string, string> = {}): Promise<Breaches> {
  const methods = api.methodsOf(item, "PUT", "PATCH");
  if (methods.length === 0 || api.methodsOf(item, "GET").length === 0) return [];
  const path = pathOf(item);
  const isOutOfScope = ({ status }: ApiAnswer) => status === 403 && "authorization" in headers;
  const read = await api.send({ method: "GET", path, headers });
  if (!isSuccess(read)) return isOutOfScope(read) ? [] : [read.text];
  const part = item.writableOf === undefined ? read.body : item.writableOf(read.body);
  const isExpected = (answer: ApiAnswer) =>
    isOutOfScope(answer) || (part === null ? isRefusal : isSuccess)(answer);
  const attempts = methods.flatMap((method): Attempt[] => [
    [{ method, path, headers, body: api.writable(part, api.schemaOf(method, item.path)) }, isExpected],
    [{ method, path, headers, body: read.body }, isAnswered],
  ]);
  return changesNothing(item, ...attempts);
}

async function repeatWrites(sample: Sample): Promise<Breaches> {
  const breaches: string[] = [];
  const creation = await api.creationOf(sample);
  const item = createdBy(sample, await api.must(creation));
  const attemptsOf = (methods: readonly string[], body: unknown, isExpected: Attempt[1]) =>
    api
      .methodsOf(item, ...methods)
      .map((method): Attempt => [{ method, path: pathOf(item), body }, isExpected]);
  if (item.whyRepeatChanges === undefined) {
    const writes = attemptsOf(["PUT", "PATCH"], item.bodies?.[0], isSuccess);
    if (item.post !== undefined) {
      breaches.push(...(await changesNothing(item, [creation, isAnswered])));
      for (const [write] of writes) await api.must(write);
    }
    breaches.push(...(await changesNothing(item, ...writes)));
  }
  await api.remove(item);
  return [...breaches, ...(await changesNothing(item, ...attemptsOf(["DELETE"], undefined, isAnswered)))];
}

async function writeDuringDrop(item: Sample, drop: Drop): Promise<Breaches> {
  const breaches: string[] = [];
  const path = pathOf(item);
  await api.settle();
  const identityNow = () => api.sql(drop.identity, drop.database);
  await life.until(`${path} exists`, async () => /^\d+$/.test(await identityNow()));
  const identity = await identityNow();
  const holder = await hold(drop);
  const methods = api.methodsOf(item, "PUT", "PATCH");
  const beginDrop = () => api.must({ method: "DELETE", path: `${path}?${drop.query ?? ""}` });
  await beginDrop();
  breaches.push(...(await writeBack(item)));
  if (drop.ofNewcomer !== undefined) {
    const attempts = methods.map(
      (method): Attempt => [{ method, path, body: drop.ofNewcomer }, hasStatus(409)],
    );
    breaches.push(...(await changesNothing(item, ...attempts)));
  }
  const answer = await api.send({ method: "PUT", path, body: { ...item.bodies?.[0], password: undefined } });
  if (!isSuccess(answer) || !`${answer.body.notices} ${answer.headers.get("x-notice")}`.includes("drop"))
    breaches.push(`${answer.text}, and did not say that it cancels the drop`);
  // A drop that the primary has already sent may still finish, but not after the item was shown as in force.
  await api.settle();
  await api.sql(`SELECT pg_terminate_backend(${holder}, ${WAIT_MS_MAX})`);
  if ((await identityNow()) !== identity) breaches.push(`${path} was dropped after its drop was cancelled`);
  await api.remove(item);
  return breaches;
}

/** @returns the process id of the backend that keeps the drop pending. Its client ends with it. */
async function hold({ heldBy, database }: Drop): Promise<number> {
  const primary = await life.primary();
  if (typeof heldBy === "string") return leaveOpen(life, primary, heldBy, database);
  const [program = "", ...args] = heldBy.program;
  const place = { PGHOST: primary.socketDirectory, PGPORT: `${primary.postgresPort}`, PGUSER: "postgres" };
  const client = Bun.spawn(
    [join(life.binDirectory, program), ...args, `--slot=${heldBy.slot}`, "--no-loop"],
    {
      cwd: mkdtempSync(join(primary.directory, "received-")),
      env: { ...bareEnvironment(), ...place },
      stdout: "ignore",
      stderr: "pipe",
    },
  );
  return until(`${program} uses its slot`, async () => {
    if (client.exitCode !== null) throw new Error(await client.stderr.text());
    return (
      Number(
        await api.sql(`SELECT active_pid FROM pg_replication_slots WHERE slot_name = '${heldBy.slot}'`),
      ) || null
    );
  });
}

/** Each write undoes the one before, and goes at once to the next member, which may not have applied that one yet. */
async function writeInTurn(sample: Sample): Promise<Breaches> {
  const { members } = life.cluster;
  const creation = await api.creationOf(sample);
  const answers = [await api.must(creation)];
  const item = createdBy(sample, answers[0] as ApiAnswer);
  const path = pathOf(item);
  const [first, second] = item.bodies ?? [];
  const writes = second === undefined ? [] : api.methodsOf(item, "PUT", "PATCH");
  const requests: readonly ApiRequest[] = [
    ...writes.flatMap((method) => [second, first].map((body) => ({ method, path, body }))),
    ...api.methodsOf(item, "DELETE").flatMap((method) => {
      const removal = { method, path };
      return item.post === undefined ? [removal, creation, removal] : [removal];
    }),
  ];
  for (const request of requests) {
    if (request.method === "DELETE") await api.allowDelete(item);
    answers.push(await api.send(request, members[answers.length % members.length]));
  }
  return answers.flatMap((answer, at) => {
    const version = answer.headers.get("etag");
    if (!isSuccess(answer)) return [answer.text];
    const isLost = version !== null && version === answers[at - 1]?.headers.get("etag");
    return isLost ? [`${answer.text}, and changed nothing`] : [];
  });
}

async function writeWithConditions(sample: Sample): Promise<Breaches> {
  const creation = await api.creationOf(sample);
  // A PUT that creates the item in its path must honour "create only". Any other write may refuse the condition.
  const mustHonour = (method: string) => method === "PUT" && sample.path.endsWith("}");
  const early = await changesNothing(sample, [{ ...creation, headers: STALE }, isRefusal]);
  if (early.length > 0) return early;
  const answer = await api.send({ ...creation, headers: CREATE_ONLY });
  if (!isSuccess(answer) && (mustHonour(creation.method) || !isRefusal(answer))) return [answer.text];
  const item = createdBy(sample, isSuccess(answer) ? answer : await api.must(creation));
  const attempts = api.methodsOf(item, "PUT", "PATCH", "DELETE").flatMap((method): Attempt[] => {
    const request = {
      method,
      path: pathOf(item),
      body: method === "DELETE" ? undefined : item.bodies?.at(-1),
    };
    return [
      [{ ...request, headers: STALE }, isRefusal],
      [{ ...request, headers: CREATE_ONLY }, mustHonour(method) ? hasStatus(412) : isRefusal],
    ];
  });
  return changesNothing(item, ...attempts);
}

async function logsIn(user: string, password: string): Promise<boolean> {
  const place = `host=127.0.0.1 port=${(await life.primary()).postgresPort} user=${user} dbname=postgres`;
  const psql = Bun.spawn([join(life.binDirectory, "psql"), "-Xwc", "SELECT", place], {
    env: { ...bareEnvironment(), PGPASSWORD: password },
    stdout: "ignore",
    stderr: "ignore",
  });
  return (await psql.exited) === 0;
}
