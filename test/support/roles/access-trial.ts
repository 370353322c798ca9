/**
 * A trial plays one sequence of steps on a real cluster, and compares each credential with the model after each step. Its commands are lines for
 * a shell, so the story of a failure is what was run.
 */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import postgres from "postgres";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { openPool } from "../../../src/postgres/driver.ts";
import { type ClusterLife, socketOf } from "../cluster-life.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { bareEnvironment, testedBinary } from "../tested-binary.ts";
import { untilTrue } from "../until.ts";
import {
  type Access,
  AccessModel,
  type Credential,
  type Name,
  type Outcome,
  type Spec,
  type Step,
  type Wish,
} from "./access-model.ts";

const ROLES = "/v1/access/roles";
const PAST = "2001-01-01T00:00:00Z";
/** The API shows these words in place of a password, so nobody may log in with them. */
const PLACEHOLDERS = ["scram-sha-256", "none", "***"];
/** PostgreSQL refuses a wrong or expired password, a locked role and a role at its connection limit with these codes. */
const REFUSALS = ["28P01", "28000", "53300"];
const OUTCOME_OF_EXIT: Readonly<Record<number, Outcome>> = { 0: "done", 3: "refused", 5: "failed" };
const OUTCOME_OF_STATUS: Readonly<Record<number, Outcome>> = { 200: "done", 409: "refused", 422: "refused" };

/** The product has not done what the model demands. Any other error is a fault of the test or the machine. */
export class Breach extends Error {
  override readonly name = "Breach";
}

interface Answer {
  readonly outcome: Outcome;
  readonly output: string;
  /** A dry run has printed this before the command. */
  readonly preview?: string;
}

interface Listed {
  readonly logins?: object;
  readonly name: string;
  readonly state: string;
  readonly wish: object;
}

/** Each route that is read here answers with some of these fields. */
interface Read {
  readonly generation: number;
  readonly spec: { readonly declared: { readonly roles: Readonly<Record<string, object>> } };
  readonly roles: readonly Listed[];
  readonly databases: readonly Listed[];
}

let trials = 0;

export class AccessTrial {
  readonly model = new AccessModel();
  readonly #life: ClusterLife;
  readonly #member: LocalMember;
  /** All names end with this number, so that the trials can share one cluster. */
  readonly #number = ++trials;
  readonly #directory: string;
  readonly #story: string[] = [];
  /** The list has the real counterpart of each entry in the model's history. */
  readonly #versions: { generation: number; roles: readonly Listed[]; line: number }[] = [];
  readonly #versionsUsed = new Set<number>();
  readonly #everOpened = new Map<Credential, Set<Access>>();
  readonly #placeholders: Credential[] = [];

  constructor(life: ClusterLife, member: LocalMember) {
    this.#life = life;
    this.#member = member;
    this.#directory = join(life.cluster.root, `trial-${this.#number}`);
    mkdirSync(this.#directory);
    symlinkSync(testedBinary(), join(this.#directory, "guacamole"));
  }

  /** A person can type these lines on the host of a new cluster, with the path of its API's socket in `GUACAMOLE_SOCKET`. */
  get story(): string {
    const lines = [...this.#story];
    for (const [at, { line }] of [...this.#versions.entries()].toReversed())
      if (this.#versionsUsed.has(at))
        lines.splice(line, 0, `V${at}=$(guacamole spec history --output json | jq .generation)`);
    return lines.join("\n");
  }

  async begin(): Promise<void> {
    const shop = this.#real("shop");
    const tables = `create schema ${shop} create table orders () create table payroll (); grant usage on schema ${shop} to public`;
    this.#story.push(`psql -d shop -c '${tables}'`);
    const complaint = await this.#life.sql(this.#member, tables, "shop");
    if (complaint !== "") throw new Error(complaint);
    this.#writeFile(this.model.spec);
    await this.#prepare("guacamole apply -f spec.yaml");
    await this.#settle();
    await this.#tryAll(this.model.issued);
  }

  /** @throws {Breach} */
  async play(step: Step): Promise<void> {
    const { model } = this;
    const before = new Map(model.issued.map((each) => [each, model.opens(each)]));
    const { stuck } = model;
    const answer = await this.#carryOut(step);
    const right = model.play(step);
    const isRequest =
      step.kind === "write-back" || (step.kind === "bring-back" && step.source === "document");
    if (!right.includes(answer.outcome))
      throw new Breach(
        `The last command is ${answer.outcome}, and must be ${right.join(" or ")}:\n${answer.output}`,
      );
    // A drop that has failed is tried again only after a pause, which the command that has cleared its way does not wait for.
    for (const name of stuck.filter((each) => !model.has(each))) await this.#untilDropped(name);
    // A command withdraws access before it ends. A request only commits the change, and says that it is pending.
    const losers = [...before].filter(([each, had]) => had.some((one) => !model.opens(each).includes(one)));
    if (!isRequest) await this.#tryWithdrawn(new Map(losers));
    await this.#settle();
    if (isRequest && !this.#placeholders.some(({ role }) => role === step.role))
      this.#placeholders.push(
        ...PLACEHOLDERS.map((password) => ({ role: step.role, login: "" as const, password })),
      );
    const returned = model.issued.flatMap((each) =>
      model
        .opens(each)
        .filter((access) => this.#everOpened.get(each)?.has(access) && !before.get(each)?.includes(access))
        .map((access) => ({ credential: each, access })),
    );
    await this.#tryAll([...model.issued, ...this.#placeholders]);
    if (step.kind === "bring-back" || step.kind === "absent-in-file")
      for (const { credential, access } of returned) this.#requireTold(answer, credential, access);
  }

  /** The next trial's file replaces the declarations, but a drop that has failed would go on. */
  async end(): Promise<void> {
    const complaint = await this.#life.sql(
      this.#member,
      `set client_min_messages = warning; drop schema ${this.#real("shop")} cascade`,
      "shop",
    );
    if (complaint !== "") throw new Error(complaint);
    const { roles } = await this.#read(ROLES);
    for (const { name, logins } of roles)
      if (logins) await this.#run(`guacamole role set ${name} --no-login`);
    const forgotten = { roles: Object.fromEntries(roles.map(({ name }) => [name, null])) };
    const response = await this.#fetch(ROLES, "PATCH", forgotten);
    if (!response.ok) throw new Error(await response.text());
  }

  async #carryOut(step: Step): Promise<Answer> {
    const role = this.#real(step.role);
    const typed = `echo ${this.model.nextPassword} | guacamole role`;
    switch (step.kind) {
      case "set":
        if (step.wish.hasSetting) await this.#prepare(`guacamole database set ${this.#real("scratch")}`);
        return this.#run(["guacamole role set", role, ...this.#optionsOf(step.wish)].join(" "));
      case "password":
        return this.#run(
          step.isRemoved ? `guacamole role password ${role} --none` : `${typed} password ${role} --stdin`,
        );
      case "rotate":
        return this.#run(`${typed} rotate ${role} --stdin --overlap ${step.hasOverlap ? "24h" : "0s"}`);
      case "rotate-again":
        return this.#run(`${typed} rotate ${role} --stdin --again${step.hasOverlap ? "" : " --overlap 0s"}`);
      case "end-overlap":
        return this.#run(`guacamole role overlap ${role} --end`);
      case "forget-rotation":
        return this.#run(`guacamole role overlap ${role} --forget`);
      case "grant": {
        const tables = `--on tables --in ${this.#real("shop")}${step.on === "all" ? "" : " --named orders"}`;
        return this.#run(
          `guacamole database grant shop ${step.isGiven ? "select" : "none"} ${tables} --to ${role}`,
        );
      }
      case "drop":
        return this.#run(`guacamole role drop ${role} --yes`);
      case "drop-database":
        return this.#run(`guacamole database drop ${this.#real("scratch")} --yes`);
      case "forget":
        return this.#run(`guacamole role forget ${role}`);
      case "absent-in-file": {
        const { spec } = this.model;
        this.#writeFile({ ...spec, roles: { ...spec.roles, [step.role]: "absent" } });
        return this.#apply();
      }
      case "write-back":
        return this.#writeBack(step);
      case "bring-back":
        return this.#bringBack(step);
    }
  }

  async #writeBack({ role, route }: Step & { kind: "write-back" }): Promise<Answer> {
    const name = this.#real(role);
    const [{ spec }, { roles }] = await Promise.all([this.#read("/v1/spec"), this.#read(ROLES)]);
    const wishes = Object.fromEntries(roles.map((each) => [each.name, each.wish]));
    this.#story.push(`# The body is what GET ${route.endsWith("spec") ? "/v1/spec" : ROLES} shows.`);
    if (route === "spec") return this.#request("PUT", "/v1/spec", { declared: spec.declared });
    if (route === "all-roles") return this.#request("PUT", ROLES, { roles: wishes });
    const body = route === "role-from-spec" ? spec.declared.roles[name] : wishes[name];
    return this.#request(route === "patch" ? "PATCH" : "PUT", `${ROLES}/${name}`, body);
  }

  async #bringBack({ role, source, back }: Step & { kind: "bring-back" }): Promise<Answer> {
    const { at, spec } = this.model.earlier(back);
    if (source === "document") {
      const name = this.#real(role);
      this.#story.push(`# The body is what GET ${ROLES} has shown after ${at} steps.`);
      const { wish } = this.#versions[at]?.roles.find((each) => each.name === name) ?? {};
      return this.#request("PUT", `${ROLES}/${name}`, wish);
    }
    if (source === "kept") {
      this.#writeFile(spec);
      return this.#apply();
    }
    this.#versionsUsed.add(at);
    if (source === "rollback") return this.#run(`guacamole spec rollback $V${at} --yes`);
    await this.#prepare(`guacamole spec export $V${at} >spec.yaml`);
    return this.#apply();
  }

  async #apply(): Promise<Answer> {
    const { output: preview } = await this.#shell("guacamole apply -f spec.yaml --dry-run");
    return { ...(await this.#run("guacamole apply -f spec.yaml --yes")), preview };
  }

  #optionsOf({ login, isExpired, hasNoConnections, inherits, isInTeam, hasSetting }: Wish): string[] {
    const either = (flag: boolean | undefined, yes: string, no: string) =>
      flag === undefined ? [] : [flag ? yes : no];
    return [
      ...either(login, "--login", "--no-login"),
      ...either(isExpired, `--valid-until ${PAST}`, "--valid-until forever"),
      ...either(hasNoConnections, "--connection-limit 0", "--connection-limit=-1"),
      ...either(inherits, "--inherit", "--no-inherit"),
      ...either(isInTeam, `--member-of ${this.#real("team")}`, `--not-member-of ${this.#real("team")}`),
      ...(hasSetting ? [`--set work_mem=8MB --in-database ${this.#real("scratch")}`] : []),
    ];
  }

  /** The file is one that a team keeps in git, with each password in a file of its own. */
  #writeFile({ roles, grants, scratch }: Spec): void {
    const either = <T>(flag: boolean | undefined, yes: T, no: T) =>
      flag === undefined ? undefined : flag ? yes : no;
    const describe = (wish: Wish) => ({
      login: wish.login,
      validUntil: either(wish.isExpired, PAST, null),
      connectionLimit: either(wish.hasNoConnections, 0, -1),
      inherit: wish.inherits,
      memberOf: either(wish.isInTeam, { [this.#real("team")]: "member" }, { [this.#real("team")]: "none" }),
      databaseSettings: wish.hasSetting && { [this.#real("scratch")]: { work_mem: "8MB" } },
      password: wish.password == null ? wish.password : { file: this.#write(wish.password, wish.password) },
    });
    const privilegesOn = (on: "all" | "orders") => {
      const named = Object.entries(grants).filter(([, each]) => each[on] !== undefined);
      const entries = named.map(([name, each]) => [this.#real(name), each[on] ? ["select"] : []]);
      return entries.length === 0 ? undefined : Object.fromEntries(entries);
    };
    const tables = { "*": privilegesOn("all"), orders: privilegesOn("orders") };
    const declared = {
      roles: Object.fromEntries(
        Object.entries(roles).map(([name, wish]) => [
          this.#real(name),
          wish === "absent" ? { state: "absent" } : describe(wish),
        ]),
      ),
      databases: {
        shop: Object.keys(grants).length === 0 ? {} : { schemas: { [this.#real("shop")]: { tables } } },
        [this.#real("scratch")]: scratch && { state: scratch },
      },
    };
    this.#write("spec.yaml", JSON.stringify({ declared }));
  }

  #write(file: string, text: string): string {
    const line = `echo '${text}' >${file}`;
    if (file === "spec.yaml" || !this.#story.includes(line)) this.#story.push(line);
    writeFileSync(join(this.#directory, file), `${text}\n`);
    return file;
  }

  async #prepare(line: string): Promise<void> {
    const { outcome, output } = await this.#run(line);
    if (outcome !== "done") throw new Breach(`The last command is ${outcome}, and must be done:\n${output}`);
  }

  async #run(line: string): Promise<Answer> {
    this.#story.push(line);
    const { exitCode, output } = await this.#shell(line);
    if (exitCode !== 0) this.#story.push(`# It exits with ${exitCode}.`);
    const outcome = OUTCOME_OF_EXIT[exitCode];
    if (outcome === undefined)
      throw new Breach(`The last command neither succeeds nor says why not:\n${output}`);
    return { outcome, output };
  }

  async #shell(line: string): Promise<{ exitCode: number; output: string }> {
    const bare = bareEnvironment();
    const child = Bun.spawn(["sh", "-c", line], {
      cwd: this.#directory,
      env: {
        ...bare,
        ...Object.fromEntries(this.#versions.map(({ generation }, at) => [`V${at}`, String(generation)])),
        PATH: `${this.#directory}:${bare["PATH"]}`,
        GUACAMOLE_SOCKET: socketOf(this.#member),
      },
      stdio: ["ignore", "pipe", "pipe"],
      timeout: WAIT_MS_MAX,
    });
    const printed = await Promise.all([child.stdout.text(), child.stderr.text()]);
    return { exitCode: await child.exited, output: printed.join("").trim() };
  }

  async #request(method: string, path: string, body: unknown): Promise<Answer> {
    const curl = `curl --unix-socket "$GUACAMOLE_SOCKET" -X ${method} localhost${path}`;
    this.#story.push(`${curl} --json '${JSON.stringify(body)}'`);
    const response = await this.#fetch(path, method, body);
    const [outcome, output] = [OUTCOME_OF_STATUS[response.status], await response.text()];
    if (!response.ok) this.#story.push(`# It answers ${response.status}.`);
    if (outcome === undefined)
      throw new Breach(`The last request neither succeeds nor is refused:\n${output}`);
    return { outcome, output };
  }

  #fetch(path: string, method = "GET", body?: unknown): Promise<Response> {
    const content = { headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    return fetch(`http://localhost${path}`, {
      unix: socketOf(this.#member),
      method,
      ...(body !== undefined && content),
    });
  }

  async #read(path: string): Promise<Read> {
    const response = await this.#fetch(path);
    if (!response.ok) throw new Error(`GET ${path}: ${await response.text()}`);
    return (await response.json()) as Read;
  }

  /** A credential that comes back does so only when the primary has worked on the change, so the trial waits for that. */
  async #settle(): Promise<void> {
    let roles: readonly Listed[] = [];
    await untilTrue("the primary has worked on all declarations", async () => {
      const { databases } = await this.#read("/v1/access/databases");
      ({ roles } = await this.#read(ROLES));
      return [...roles, ...databases].every(({ state }) => state !== "pending" && state !== "unknown");
    });
    const { generation } = await this.#read("/v1/spec");
    this.#versions.push({ generation, roles, line: this.#story.length });
  }

  #untilDropped(name: Name): Promise<void> {
    const count = `select count(*) from pg_roles where rolname = '${this.#real(name)}'`;
    return untilTrue(
      `${this.#real(name)} is dropped`,
      async () => (await this.#life.sql(this.#member, count)) === "0",
    );
  }

  async #tryWithdrawn(had: ReadonlyMap<Credential, readonly Access[]>): Promise<void> {
    for (const [credential, accesses] of had) {
      const withdrawn = accesses.filter((access) => !this.model.opens(credential).includes(access));
      const kept = (await this.#opened(credential)).filter((access) => withdrawn.includes(access));
      if (kept.length > 0)
        throw new Breach(
          `When the last command ends, ${this.#describe(credential)} still opens: ${kept.join(", ")}.`,
        );
    }
  }

  async #tryAll(credentials: readonly Credential[]): Promise<void> {
    const listed = (accesses: readonly Access[]) => accesses.join(", ") || "nothing";
    const flaws = await Promise.all(
      credentials.map(async (credential) => {
        const [seen, expected] = [await this.#opened(credential), this.model.opens(credential)];
        this.#everOpened.set(credential, new Set([...(this.#everOpened.get(credential) ?? []), ...seen]));
        if (listed(seen) === listed(expected)) return [];
        return [`${this.#describe(credential)} opens: ${listed(seen)}. It must open: ${listed(expected)}.`];
      }),
    );
    if (flaws.flat().length > 0) throw new Breach(flaws.flat().join("\n"));
  }

  /** An earlier spec may give access back, but the command and its dry run must name the role that gets it, or the group through which it comes. */
  #requireTold({ output, preview = output }: Answer, credential: Credential, access: Access): void {
    const names: readonly Name[] = access === "login" ? [credential.role] : [credential.role, "team"];
    const silent = [output, preview].find((text) => !names.some((name) => text.includes(this.#real(name))));
    if (silent !== undefined)
      throw new Breach(
        `${this.#describe(credential)} opens ${access} again, and this does not say so:\n${silent}`,
      );
  }

  async #opened({ role, login, password }: Credential): Promise<readonly Access[]> {
    const sql = openPool({
      host: this.#member.host.address,
      port: this.#member.postgresPort,
      ssl: "require",
      database: "shop",
      username: `${this.#real(role)}${login}`,
      password,
      max: 1,
      fetch_types: false,
      prepare: false,
      // A login whose role was dropped gets a warning, which says nothing about its access.
      onnotice: () => {},
    });
    const reads = (table: string) =>
      `has_table_privilege('${this.#real("shop")}.${table}', 'select') as ${table}`;
    const team = `pg_has_role(to_regrole('${this.#real("team")}'), 'member') as team`;
    try {
      const [row] = await sql.unsafe(
        `select true as login, ${team}, ${reads("orders")}, ${reads("payroll")}`,
      );
      return (["login", "team", "orders", "payroll"] as const).filter((access) => row?.[access] === true);
    } catch (error) {
      if (error instanceof postgres.PostgresError && REFUSALS.includes(error.code)) return [];
      throw error;
    } finally {
      await sql.end();
    }
  }

  #describe({ role, login, password }: Credential): string {
    return `${this.#real(role)}${login} with the password ${password}`;
  }

  #real(name: string): string {
    return `${name}${this.#number}`;
  }
}
