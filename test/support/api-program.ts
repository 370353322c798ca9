/** A program that knows a cluster only by its API and the OpenAPI document, and works with the samples of `api-samples.ts`. */
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { FIXTURE_SQL, type Json, type Sample, samplesIn, WITHOUT_SAMPLE } from "./api-samples.ts";
import type { ClusterLife } from "./cluster-life.ts";
import { WAIT_MS_MAX } from "./limits.ts";
import { type OpenApi, operationsOf, type Schema } from "./openapi-requests.ts";
import { until } from "./until.ts";

export interface ApiRequest {
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface ApiAnswer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Json;
  /** The request and its answer, for the message of a failure. */
  readonly text: string;
}

export const isSuccess = ({ status }: ApiAnswer) => status >= 200 && status < 300;
export const isRefusal = ({ status }: ApiAnswer) => status >= 400 && status < 500;

/** The fields of a list that change without a write. */
const VOLATILE_FIELDS = ["lastUsedAt", "members", "pendingOn"];

const CATALOG = `SELECT json_build_array(
  (SELECT json_agg(a ORDER BY oid) FROM pg_authid a WHERE rolname !~ '^(pg_|guacamole)'),
  (SELECT json_agg(m ORDER BY roleid, member) FROM pg_auth_members m),
  (SELECT json_agg((oid, datname, datdba, datconnlimit, datacl) ORDER BY oid) FROM pg_database),
  (SELECT json_agg(s ORDER BY setdatabase, setrole) FROM pg_db_role_setting s),
  (SELECT json_agg((oid, subenabled, subconninfo) ORDER BY oid) FROM pg_subscription),
  (SELECT json_agg((slot_name, plugin) ORDER BY slot_name) FROM pg_replication_slots WHERE plugin IS NOT NULL))`;

export class ApiProgram {
  readonly life: ClusterLife;
  #caPem = "";
  #document: OpenApi | null = null;

  constructor(life: ClusterLife) {
    this.life = life;
  }

  async bringUp(): Promise<void> {
    const { life } = this;
    await life.form();
    this.#caPem = (await life.ask(this.#home, "certificates", "ca")).stdout;
    this.#document = (await this.must({ method: "GET", path: "/openapi.json" })).body;
    await this.must({ method: "PATCH", path: "/v1/parameters", body: { cluster: { wal_level: "logical" } } });
    await life.cluster.initialize();
    await life.untilWhole();
    for (const [database, statement] of FIXTURE_SQL) {
      const errors = await this.sql(statement, database);
      if (errors !== "") throw new Error(errors);
    }
  }

  /** The member that gets each request for which a test names none. */
  get #home(): LocalMember {
    return this.life.cluster.member("m1");
  }

  get document(): OpenApi {
    if (this.#document === null) throw new Error("the cluster is not up");
    return this.#document;
  }

  async samples(tag: string): Promise<readonly Sample[]> {
    await this.settle();
    const [primary, [standby]] = [await this.life.primary(), await this.life.standbys()];
    const csrSchema = this.schemaOf("POST", "/v1/access/roles/{name}/certificate") as Json;
    return samplesIn({
      tag,
      spec: (await this.read("/v1/spec")).spec,
      standby: standby?.name ?? "",
      publisher: `127.0.0.1:${primary.postgresPort}`,
      issuer: `https://127.0.0.1:${primary.apiPort}`,
      caPem: this.#caPem,
      csrPem: csrSchema.example.csrPem,
    });
  }

  /** Sends a request, and repeats it for as long as the answer says to. */
  send({ method, path, body, headers }: ApiRequest, member = this.#home): Promise<ApiAnswer> {
    return until(`an answer to ${method} ${path} other than 503`, async () => {
      const answer = await fetch(`https://127.0.0.1:${member.apiPort}${path}`, {
        method,
        headers: {
          authorization: `Bearer ${this.life.token}`,
          "content-type": "application/json",
          ...headers,
        },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
        tls: { ca: this.#caPem },
        signal: AbortSignal.timeout(WAIT_MS_MAX),
      });
      const { status } = answer;
      const answered: Json = await answer.json();
      if (status === 503 && answer.headers.has("retry-after")) return null;
      const text = `${method} ${path} at ${member.name} got ${status} ${answer.ok ? "" : answered.detail}`;
      return { status, headers: answer.headers, body: answered, text: text.trim() };
    });
  }

  /** @throws {Error} unless the request succeeds. */
  async must(request: ApiRequest, member = this.#home): Promise<ApiAnswer> {
    const answer = await this.send(request, member);
    if (!isSuccess(answer)) throw new Error(answer.text);
    return answer;
  }

  async read(path: string, ...query: readonly string[]): Promise<Json> {
    const search = ["consistency=linearizable", ...query].join("&");
    return (await this.must({ method: "GET", path: `${path}?${search}` })).body;
  }

  async sql(text: string, database = "postgres"): Promise<string> {
    return this.life.sql(await this.life.primary(), text, database);
  }

  /** What the cluster has stored: the spec with its version, the newest entry of its history, and the sample's list. */
  async stored({ listedAt }: Pick<Sample, "listedAt">): Promise<Record<string, unknown>> {
    const [{ generation, checksum, spec }, { versions }, listed] = await Promise.all([
      this.read("/v1/spec"),
      this.read("/v1/spec/history", "limit=1"),
      listedAt && this.read(listedAt),
    ]);
    const list = JSON.stringify(listed, (key, value) => (VOLATILE_FIELDS.includes(key) ? undefined : value));
    return { generation, checksum, ...spec, history: versions[0], list };
  }

  /** Waits until the primary has dealt with each declaration, and has taken the logical slots that it dropped out of the spec. */
  async settle(): Promise<void> {
    await this.life.until("no declaration is pending", async () => {
      const [{ roles }, { databases }] = [
        await this.read("/v1/access/roles"),
        await this.read("/v1/access/databases"),
      ];
      const dropsSlot = databases.some(({ wish }: Json) =>
        Object.values(wish.logicalSlots ?? {}).includes(null),
      );
      return (
        !dropsSlot &&
        [...roles, ...databases].every(({ state }) => state !== "pending" && state !== "unknown")
      );
    });
  }

  /** The roles with their verifiers, the databases, the subscriptions and the logical slots that the primary ends up with. */
  async catalog(): Promise<unknown> {
    await this.settle();
    return JSON.parse(await this.sql(CATALOG));
  }

  /** Those of the methods that the document has for the sample. */
  methodsOf({ path }: Sample, ...methods: readonly string[]): readonly string[] {
    const excused = Object.values(WITHOUT_SAMPLE).flat();
    return methods.filter(
      (method) => this.document.paths[path]?.[method.toLowerCase()] && !excused.includes(`${method} ${path}`),
    );
  }

  /** The request that brings the sample's item into being, once what it needs is there. */
  async creationOf(sample: Sample): Promise<ApiRequest> {
    const { needs, post, bodies } = sample;
    if (needs !== undefined) await this.must({ method: "PUT", path: needs[0], body: needs[1] });
    if (post !== undefined) return { method: "POST", path: pathOf(sample, post.path), body: post.body };
    const [method = "PUT"] = this.methodsOf(sample, "PUT", "PATCH");
    return { method, path: pathOf(sample), body: bodies?.[0] };
  }

  /** @returns the sample with the parameters of the item that was made. */
  async create(sample: Sample): Promise<Sample> {
    return createdBy(sample, await this.must(await this.creationOf(sample)));
  }

  async allowDelete({ beforeDelete }: Sample): Promise<void> {
    if (beforeDelete === undefined) return;
    await this.must({ method: "PATCH", path: beforeDelete[0], body: beforeDelete[1] });
    await this.settle();
  }

  async remove(item: Sample): Promise<void> {
    await this.allowDelete(item);
    for (const method of this.methodsOf(item, "DELETE")) await this.must({ method, path: pathOf(item) });
    if (item.drop !== undefined) await this.settle();
  }

  schemaOf(method: string, path: string): Schema {
    const operation = operationsOf(this.document).find(({ name }) => name === `${method} ${path}`);
    return this.#resolved(operation?.requestBody?.content["application/json"]?.schema ?? {});
  }

  /** Returns the value without the fields that the schema lacks, as a typed client would send it. */
  writable(value: Json, schema: Schema): unknown {
    const { items, properties } = this.#resolved(schema);
    if (Array.isArray(value)) return value.map((each) => this.writable(each, items ?? {}));
    if (properties === undefined || value === null) return value;
    const known = Object.entries(properties).filter(([name]) => name in value);
    return Object.fromEntries(known.map(([name, each]) => [name, this.writable(value[name], each)]));
  }

  #resolved(schema: Schema): Schema {
    return this.document.components.schemas[schema.$ref?.split("/").at(-1) ?? ""] ?? schema;
  }
}

export function pathOf({ path, params }: Sample, template = path): string {
  return template.replaceAll(/\{(\w+)\}/g, (_, name: string) => params?.[name] ?? "");
}

export function createdBy(sample: Sample, { body }: ApiAnswer): Sample {
  return { ...sample, params: { ...sample.params, ...sample.post?.paramsOf?.(body) } };
}
