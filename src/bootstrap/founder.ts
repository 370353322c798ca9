/**
 * Bootstraps a cluster without an operator. With `init = "auto"` in the host's configuration file, it does
 * the work of `guacamole form`, `member add`, `join`, `apply` and `init`, through the member's own API
 * (roadmap/0015-automatic-initialization.md).
 *
 * The decisions are pure functions in the `decide-*` files of this folder. This class asks the other hosts,
 * answers their questions, and carries out the decisions.
 */
import { ok, type Result } from "../base/result.ts";
import { memberById } from "../cluster/state.ts";
import { decideAdmission, type Newcomer } from "./decide-admission.ts";
import { lacksFile } from "./decide-first-start.ts";
import { decideFounding, type Heard } from "./decide-founding.ts";
import { decideInitialization } from "./decide-initialization.ts";
import { FirstStart } from "./first-start.ts";
import type { FounderOptions, FoundMember, Hold, PlanPart } from "./founder-options.ts";
import { LinkDoor } from "./link-door.ts";
import type { Answer, Presence, Question, Standing } from "./presence.ts";
import { answerSealed, askMember, resolveAddresses } from "./question-line.ts";
import { Seal } from "./sealed.ts";
import { sharedHashOf } from "./shared-hash.ts";

const TURN_MS = 500;
/**
 * How long a plan is cached. Anybody can send a question, and without the cache each answer could read the
 * spec file or the chart's Secret.
 */
const PLAN_KEPT_MS = 2_000;
/**
 * An unchanged verdict is reported again at this interval, because Helm's hook treats only a repeated refusal
 * as final.
 */
const VERDICT_AGAIN_MS = 10_000;
const TOKEN_TTL_SECONDS = 60;

type ReadPlan = ReturnType<FounderOptions["readPlan"]>;

export class Founder {
  readonly #options: FounderOptions;
  readonly #seal: Seal;
  readonly #firstStart: FirstStart;
  readonly #door: LinkDoor;
  readonly #plans = new Map<PlanPart, { readonly read: ReadPlan; untilMs: number }>();
  readonly #stopping = new AbortController();
  /** The `instance` of the host that this host nominates to form the cluster, or null. */
  #appoints: string | null = null;
  /** The evidence of an earlier cluster because of which this host nominates nobody, or null. */
  #objection: string | null = null;
  #noted: { readonly why: string; readonly untilMs: number } | null = null;
  #told: string | null = null;
  /** The last `form` or `join` request. If it is interrupted halfway, only the same request can finish it. */
  #lastAttempt: (() => Promise<unknown>) | null = null;

  constructor(options: FounderOptions) {
    this.#options = options;
    this.#seal = new Seal(options.config.secret);
    this.#firstStart = new FirstStart(options);
    this.#door = new LinkDoor(options, () => this.waitsFor);
  }

  start(): void {
    void this.#run();
  }

  /** Why the cluster is not ready yet, as a clause. */
  get waitsFor(): string {
    return this.#told ?? "it waits until all hosts have joined";
  }

  /** Stops the loop. Requests that were already sent continue. */
  stop(): void {
    this.#stopping.abort();
  }

  /**
   * Answers an encrypted question from another host, or from a future standby cluster. Returns null if the
   * sender's secret is unknown.
   */
  async answer(asked: string): Promise<string | null> {
    const answer = await answerSealed(this.#seal, asked, (question) => this.#answer(question));
    return answer ?? this.#door.answer(asked, await this.#readPlan("links"));
  }

  /** Returns the hashes of the link secrets that the spec file contains now. */
  async sharedHashes(): Promise<readonly string[]> {
    const plan = await this.#options.readPlan("links");
    // An invalid file is only logged, because a link must be removable in that case too. The secret of the
    // link itself is already recorded as used.
    if (!plan.ok) this.#options.log.warn("founding.file-not-read", { why: plan.error });
    if (!plan.ok || plan.value === null) return [];
    const { follow, followers } = plan.value;
    return [...followers, ...(follow !== null && "secret" in follow ? [follow] : [])].map(sharedHashOf);
  }

  #readPlan(part: PlanPart = "all"): ReadPlan {
    const { clock, readPlan } = this.#options;
    const last = this.#plans.get(part);
    if (last !== undefined && clock.nowMs() < last.untilMs) return last.read;
    const read = readPlan(part).finally(() => {
      kept.untilMs = clock.nowMs() + PLAN_KEPT_MS;
    });
    const kept = { read, untilMs: Number.POSITIVE_INFINITY };
    this.#plans.set(part, kept);
    return read;
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#options;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const isOver = await this.#turn().catch((error: unknown) => {
        log.error("founding.failed", { error: String(error) });
        return false;
      });
      if (isOver) return;
      await clock.sleep(TURN_MS, signal).catch(() => undefined);
    }
  }

  /** Runs one iteration. @returns true when the bootstrap has finished. */
  async #turn(): Promise<boolean> {
    const member = this.#options.member();
    if (member === null) await this.#lookForCluster();
    if (member === "entering") await this.#lastAttempt?.();
    return member !== null && member !== "entering" && this.#lookAfter(member);
  }

  async #lookForCluster(): Promise<void> {
    const { config, instance } = this.#options;
    const { clusterName, size } = config;
    const heard = await this.#hearAll();
    const areEmpty = heard.every(({ presence }) => presence?.standing.kind === "empty");
    const formerCluster = areEmpty ? await this.#formerCluster() : null;
    this.#objection = formerCluster?.kind === "ask" ? formerCluster.why : null;
    const step = decideFounding({ instance, clusterName, size, formerCluster, heard });
    this.#appoints = step.kind === "wait" ? step.appoints : null;
    switch (step.kind) {
      case "wait":
        return this.#tell("founding.waits", step.why);
      case "ask":
        return this.#tell("founding.needs-a-person", step.why);
      case "form":
        return this.#form();
      case "join":
        return this.#join(step.addresses);
    }
  }

  /**
   * Checks for evidence of an earlier cluster. No cluster is formed while the spec file cannot be read: the
   * file names the archive to check, and a backup can only be recovered on a host that belongs to no cluster
   * yet.
   */
  async #formerCluster(): Promise<Hold | null> {
    const plan = await this.#readPlan();
    if (plan.ok) return this.#options.formerCluster(plan.value);
    const hold = { kind: "ask", why: plan.error, spec: "refused" } as const;
    await this.#note(plan, hold);
    return hold;
  }

  async #note(plan: Awaited<ReadPlan>, { why, spec }: Hold): Promise<void> {
    const nowMs = this.#options.clock.nowMs();
    if (spec === undefined || (this.#noted?.why === why && nowMs < this.#noted.untilMs)) return;
    this.#noted = { why, untilMs: nowMs + VERDICT_AGAIN_MS };
    await this.#options.noteVerdict(plan, spec === "refused" ? why : null);
  }

  async #form(): Promise<void> {
    this.#lastAttempt = () => this.#form();
    const formed = await this.#options.asOwner("POST", "/v1/form", {
      name: this.#options.config.clusterName,
      requireTls: true,
    });
    if (!formed.ok) return this.#tell("founding.needs-a-person", formed.error.why);
    // Nobody has seen the admin token of the new cluster, so it is revoked.
    const id = /^gcm_([^_]+)_/.exec(String(formed.value["token"]))?.[1];
    const revoked = await this.#options.asOwner("DELETE", `/v1/tokens/${id}`, {});
    if (!revoked.ok)
      this.#options.log.warn("founding.token-not-revoked", { token: id, why: revoked.error.why });
  }

  async #join(addresses: readonly string[]): Promise<void> {
    const { instance, name, address, config } = this.#options;
    const problems: string[] = [];
    for (const through of addresses) {
      const asked = await askMember(this.#seal, through, { kind: "join-token", instance, name, address });
      if (!asked.ok || asked.value.kind !== "join-token") {
        const why = asked.ok && asked.value.kind === "refused" ? asked.value.why : !asked.ok && asked.error;
        problems.push(`${through}: ${why || "there was no join token in the answer"}`);
        continue;
      }
      const body = { address: through, token: asked.value.token, expectedName: config.clusterName };
      const join = () => this.#options.asOwner("POST", "/v1/join", body);
      this.#lastAttempt = join;
      const joined = await join();
      if (joined.ok) return;
      problems.push(`${through}: ${joined.error.why}`);
      if (this.#options.member() !== null) break;
    }
    this.#tell("founding.not-let-in", problems.join("; "));
  }

  /**
   * Drives the initialization once this host is a member. An `initdb` that fails leaves no data, and is tried
   * again.
   * @returns true when the cluster has data.
   */
  async #lookAfter(member: FoundMember): Promise<boolean> {
    const { consensus, selfId, status } = member;
    const { raft, observations } = consensus;
    if (consensus.state.systemIdentifier !== null) return true;
    if (consensus.state.initialization !== null) return false;
    if (raft.leaderId !== selfId || !raft.isReady) {
      await this.#hearLeader(member);
      return false;
    }
    const [heard, plan] = await Promise.all([this.#hearAll(), this.#readPlan()]);
    const ready = decideInitialization({
      state: consensus.state,
      size: this.#options.config.size,
      postgresOf: (id) => (id === selfId ? status : (observations.get(id)?.status ?? null))?.postgres ?? null,
      heard,
    });
    const step =
      ready.kind === "initialize"
        ? await this.#firstStart.turn(consensus, plan, await this.#presence(), heard)
        : ready;
    if (step?.kind === "wait") this.#tell("founding.waits", step.why);
    if (step?.kind === "ask") this.#tell("founding.needs-a-person", step.why);
    if (step !== null && step.kind !== "done") await this.#note(plan, step);
    return false;
  }

  /**
   * Copies the leader's reason for waiting, so that `guacamole status` shows the same on every host. Without
   * a spec file the leader is not asked, so that the other members cause no refused requests.
   */
  async #hearLeader({ consensus: { raft, state } }: FoundMember): Promise<void> {
    const plan = await this.#readPlan();
    if (!plan.ok) return this.#tell("founding.needs-a-person", plan.error);
    const leader = raft.leaderId === null ? undefined : memberById(state, raft.leaderId);
    const there =
      plan.value === null || leader === undefined ? null : await this.#presenceAt(leader.apiAddress);
    if (there?.ok !== true) this.#told = null;
    else this.#tell("founding.waits", there.value.file?.says ?? lacksFile(there.value.name));
  }

  async #hearAll(): Promise<readonly Heard[]> {
    const heard = await Promise.all(
      this.#options.config.members.map(async ({ host, port }): Promise<readonly Heard[]> => {
        const addresses = await resolveAddresses(host, port);
        if (!addresses.ok) return [{ address: `${host}:${port}`, presence: null, problem: addresses.error }];
        return Promise.all(addresses.value.map((address) => this.#hear(address)));
      }),
    );
    return heard.flat();
  }

  async #hear(address: string): Promise<Heard> {
    const there = await this.#presenceAt(address);
    return there.ok
      ? { address, presence: there.value, problem: null }
      : { address, presence: null, problem: there.error };
  }

  async #presenceAt(address: string): Promise<Result<Presence, string>> {
    const answer = await askMember(this.#seal, address, { kind: "presence" });
    if (!answer.ok) return answer;
    if (answer.value.kind === "presence") return ok(answer.value.presence);
    return {
      ok: false,
      error: answer.value.kind === "refused" ? answer.value.why : "something else answered",
    };
  }

  async #answer(question: Question): Promise<Answer> {
    if (question.kind === "link") return { kind: "refused", why: "[cluster] secret cannot link a site" };
    return question.kind === "presence"
      ? { kind: "presence", presence: await this.#presence() }
      : this.#letIn(question);
  }

  async #presence(): Promise<Presence> {
    const { instance, name, config } = this.#options;
    const member = this.#options.member();
    const isMember = member !== null && member !== "entering";
    const clusterName = isMember ? member.consensus.state.name : config.clusterName;
    const presence = {
      instance,
      name,
      clusterName,
      standing: standingOf(member, this.#appoints, this.#objection),
    };
    if (!isMember || member.consensus.state.initialization !== null) return presence;
    const plan = await this.#readPlan();
    if (!plan.ok) return { ...presence, file: { mark: null, says: plan.error, emptySites: [] } };
    if (plan.value === null) return presence;
    return {
      ...presence,
      file: { mark: plan.value.mark, says: this.waitsFor, emptySites: this.#door.emptySites },
    };
  }

  async #letIn(newcomer: Newcomer): Promise<Answer> {
    const there = await this.#presenceAt(newcomer.address);
    const member = this.#options.member();
    if (member === null || member === "entering")
      return { kind: "refused", why: `${this.#options.name} belongs to no cluster yet` };
    if (member.consensus.raft.leaderId === null)
      return {
        kind: "refused",
        why: `${this.#options.name} has no Raft leader: see 'guacamole status' there`,
      };
    const replaces = decideAdmission(member.consensus.state, newcomer, there);
    if (!replaces.ok) return { kind: "refused", why: replaces.error };
    const made = await this.#options.asOwner("POST", "/v1/members", {
      ttlSeconds: TOKEN_TTL_SECONDS,
      ...(replaces.value === null ? {} : { replaces: replaces.value }),
    });
    return made.ok
      ? { kind: "join-token", token: String(made.value["token"]) }
      : { kind: "refused", why: made.error.why };
  }

  /** Logs the reason for waiting, unless it is the same as the last one, and remembers it for `waitsFor`. */
  #tell(event: string, why: string): void {
    if (this.#told === why) return;
    this.#told = why;
    if (event === "founding.waits") this.#options.log.info(event, { why });
    else this.#options.log.warn(event, { why });
  }
}

function standingOf(
  member: ReturnType<FounderOptions["member"]>,
  appoints: string | null,
  objection: string | null,
): Standing {
  if (member === null) return { kind: "empty", appoints, ...(objection === null ? {} : { objection }) };
  if (member === "entering") return { kind: "entering" };
  const { clusterId, initialization } = member.consensus.state;
  return { kind: "member", clusterId, isInitialized: initialization !== null };
}
