/**
 * Bootstraps a cluster without an operator. With `init = "auto"` in the host's configuration file, it does
 * the work of `guacamole form`, `member add`, `join`, `apply` and `init`, through the member's own API
 * (roadmap/0015-automatic-initialization.md).
 *
 * The decisions are pure functions in the `decide-*` files of this folder. This class queries the other
 * hosts, answers their bootstrap requests, and carries out the decisions.
 */
import { memberById } from "../cluster/state.ts";
import { askListedHosts, fetchSelfReport, gatherAdmissionEvidence } from "./ask-hosts.ts";
import type {
  BootstrapHold,
  BootstrapperOptions,
  RunningMember,
  SpecReadScope,
} from "./bootstrapper-options.ts";
import { decideAdmission, type Newcomer } from "./decide-admission.ts";
import { decideBootstrap } from "./decide-bootstrap.ts";
import { describeMissingSpecFile } from "./decide-first-start.ts";
import { decideInitialization } from "./decide-initialization.ts";
import { ClusterInitializer } from "./first-start.ts";
import { LinkResponder } from "./link-responder.ts";
import { linkSecretHashOf } from "./link-secret-hash.ts";
import type { Answer, BootstrapRequest, HostSelfReport, HostState } from "./presence.ts";
import { SharedSecretCipher } from "./sealed.ts";
import { answerBootstrapRequest, sendBootstrapRequest } from "./sealed-questions.ts";
import { TokenKey } from "./token-key.ts";

const ITERATION_INTERVAL_MS = 500;
/**
 * How long the contents of the spec file are cached. Anybody can send a bootstrap request, and without the
 * cache each answer could read the spec file or the Helm chart's Secret.
 */
const PLAN_CACHE_MS = 2_000;
/**
 * An unchanged verdict on the spec file (accepted or refused) is reported again at this interval, because
 * Helm's hook treats only a repeated refusal as final.
 */
const VERDICT_REPEAT_MS = 10_000;
const TOKEN_TTL_SECONDS = 60;

type PlanPromise = ReturnType<BootstrapperOptions["readPlan"]>;

export class Bootstrapper {
  readonly #options: BootstrapperOptions;
  readonly #cipher: SharedSecretCipher;
  readonly #tokenKey = new TokenKey();
  readonly #initializer: ClusterInitializer;
  readonly #linkResponder: LinkResponder;
  readonly #cachedPlans = new Map<SpecReadScope, { readonly read: PlanPromise; untilMs: number }>();
  readonly #stopping = new AbortController();
  /** The `instance` of the host that this host nominates to form the cluster, or null. */
  #nominee: string | null = null;
  /** The evidence of an earlier cluster because of which this host nominates nobody, or null. */
  #formerClusterEvidence: string | null = null;
  #lastVerdict: { readonly why: string; readonly untilMs: number } | null = null;
  #waitReason: string | null = null;
  /** The last `form` or `join` request. If it is interrupted halfway, only the same request can finish it. */
  #lastFormOrJoinRequest: (() => Promise<unknown>) | null = null;

  constructor(options: BootstrapperOptions) {
    this.#options = options;
    this.#cipher = new SharedSecretCipher(options.config.secret);
    this.#initializer = new ClusterInitializer(options);
    this.#linkResponder = new LinkResponder(options, () => this.waitsFor);
  }

  start(): void {
    void this.#run();
  }

  /** Why the cluster is not ready yet, as a clause. */
  get waitsFor(): string {
    return this.#waitReason ?? "it waits until all hosts have joined";
  }

  /** Stops the loop. Requests that were already sent continue. */
  stop(): void {
    this.#stopping.abort();
  }

  /**
   * Answers an encrypted bootstrap request from another host, or from a future standby cluster. Returns null
   * if the sender's secret is unknown.
   */
  async answer(sealedQuestion: string): Promise<string | null> {
    const answer = await answerBootstrapRequest(this.#cipher, sealedQuestion, (question) =>
      this.#answerDecrypted(question),
    );
    return answer ?? this.#linkResponder.answer(sealedQuestion, await this.#readPlan("links"));
  }

  /** Returns the hashes of the link secrets that the spec file contains now. */
  async linkSecretHashes(): Promise<readonly string[]> {
    const plan = await this.#options.readPlan("links");
    // An invalid file is only logged, because a link must be removable in that case too. The secret of the
    // link itself is already recorded as used.
    if (!plan.ok) this.#options.log.warn("founding.file-not-read", { why: plan.error });
    if (!plan.ok || plan.value === null) return [];
    const { follow, followers } = plan.value;
    return [...followers, ...(follow !== null && "secret" in follow ? [follow] : [])].map(linkSecretHashOf);
  }

  #readPlan(part: SpecReadScope = "all"): PlanPromise {
    const { clock, readPlan } = this.#options;
    const cached = this.#cachedPlans.get(part);
    if (cached !== undefined && clock.nowMs() < cached.untilMs) return cached.read;
    const read = readPlan(part).finally(() => {
      cacheEntry.untilMs = clock.nowMs() + PLAN_CACHE_MS;
    });
    const cacheEntry = { read, untilMs: Number.POSITIVE_INFINITY };
    this.#cachedPlans.set(part, cacheEntry);
    return read;
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#options;
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const isFinished = await this.#iterate().catch((error: unknown) => {
        log.error("founding.failed", { error: String(error) });
        return false;
      });
      if (isFinished) return;
      await clock.sleep(ITERATION_INTERVAL_MS, signal).catch(() => undefined);
    }
  }

  /** Runs one iteration. @returns true when the bootstrap has finished. */
  async #iterate(): Promise<boolean> {
    const member = this.#options.member();
    if (member === null) await this.#formOrJoin();
    if (member === "entering") await this.#lastFormOrJoinRequest?.();
    return member !== null && member !== "entering" && this.#driveInitialization(member);
  }

  async #formOrJoin(): Promise<void> {
    const { config, instance } = this.#options;
    const { clusterName, size } = config;
    const hostAnswers = await askListedHosts(this.#cipher, config.members);
    const areAllEmpty = hostAnswers.every(({ presence }) => presence?.standing.kind === "empty");
    const formerCluster = areAllEmpty ? await this.#checkForFormerCluster() : null;
    this.#formerClusterEvidence = formerCluster?.kind === "ask" ? formerCluster.why : null;
    const step = decideBootstrap({ instance, clusterName, size, formerCluster, heard: hostAnswers });
    this.#nominee = step.kind === "wait" ? step.appoints : null;
    switch (step.kind) {
      case "wait":
        return this.#reportWaitReason("founding.waits", step.why);
      case "ask":
        return this.#reportWaitReason("founding.needs-a-person", step.why);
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
  async #checkForFormerCluster(): Promise<BootstrapHold | null> {
    const plan = await this.#readPlan();
    if (plan.ok) return this.#options.formerCluster(plan.value);
    const hold = { kind: "ask", why: plan.error, spec: "refused" } as const;
    await this.#reportVerdict(plan, hold);
    return hold;
  }

  async #reportVerdict(plan: Awaited<PlanPromise>, { why, spec }: BootstrapHold): Promise<void> {
    const nowMs = this.#options.clock.nowMs();
    if (spec === undefined || (this.#lastVerdict?.why === why && nowMs < this.#lastVerdict.untilMs)) return;
    this.#lastVerdict = { why, untilMs: nowMs + VERDICT_REPEAT_MS };
    await this.#options.reportVerdict(plan, spec === "refused" ? why : null);
  }

  async #form(): Promise<void> {
    this.#lastFormOrJoinRequest = () => this.#form();
    const formed = await this.#options.asOwner("POST", "/v1/form", {
      name: this.#options.config.clusterName,
    });
    if (!formed.ok) return this.#reportWaitReason("founding.needs-a-person", formed.error.why);
    // Nobody has seen the admin token of the new cluster, so it is revoked.
    const id = /^gcm_([^_]+)_/.exec(String(formed.value["token"]))?.[1];
    const revoked = await this.#options.asOwner("DELETE", `/v1/tokens/${id}`, {});
    if (!revoked.ok)
      this.#options.log.warn("founding.token-not-revoked", { token: id, why: revoked.error.why });
  }

  async #join(addresses: readonly string[]): Promise<void> {
    const { instance, name, address, config } = this.#options;
    const problems: string[] = [];
    for (const memberAddress of addresses) {
      const result = await sendBootstrapRequest(this.#cipher, memberAddress, {
        kind: "join-token",
        instance,
        name,
        address,
      });
      const token = result.ok ? this.#joinTokenIn(result.value) : null;
      if (token === null) {
        const why =
          result.ok && result.value.kind === "refused" ? result.value.why : !result.ok && result.error;
        problems.push(`${memberAddress}: ${why || "there was no join token in the answer"}`);
        continue;
      }
      const body = { address: memberAddress, token, expectedName: config.clusterName };
      const join = () => this.#options.asOwner("POST", "/v1/join", body);
      this.#lastFormOrJoinRequest = join;
      const joined = await join();
      if (joined.ok) return;
      problems.push(`${memberAddress}: ${joined.error.why}`);
      if (this.#options.member() !== null) break;
    }
    this.#reportWaitReason("founding.not-let-in", problems.join("; "));
  }

  #joinTokenIn(answer: Answer): string | null {
    return answer.kind === "encrypted-join-token" ? this.#tokenKey.decrypt(answer.token) : null;
  }

  /**
   * Drives the initialization once this host is a member. An `initdb` that fails leaves no data, and is tried
   * again.
   * @returns true when the cluster has data.
   */
  async #driveInitialization(member: RunningMember): Promise<boolean> {
    const { consensus, selfId, status } = member;
    const { raft, observations } = consensus;
    if (consensus.state.systemIdentifier !== null) return true;
    if (consensus.state.initialization !== null) return false;
    if (raft.leaderId !== selfId || !raft.isReady) {
      await this.#copyLeaderWaitReason(member);
      return false;
    }
    const { config } = this.#options;
    const [hostAnswers, plan] = await Promise.all([
      askListedHosts(this.#cipher, config.members),
      this.#readPlan(),
    ]);
    const readiness = decideInitialization({
      state: consensus.state,
      size: config.size,
      postgresOf: (id) => (id === selfId ? status : (observations.get(id)?.status ?? null))?.postgres ?? null,
      heard: hostAnswers,
    });
    const step =
      readiness.kind === "initialize"
        ? await this.#initializer.advance(consensus, plan, await this.#buildSelfReport(), hostAnswers)
        : readiness;
    if (step?.kind === "wait") this.#reportWaitReason("founding.waits", step.why);
    if (step?.kind === "ask") this.#reportWaitReason("founding.needs-a-person", step.why);
    if (step !== null && step.kind !== "done") await this.#reportVerdict(plan, step);
    return false;
  }

  /**
   * Copies the leader's reason for waiting, so that `guacamole status` shows the same on every host. Without
   * a spec file the leader is not asked, so that the other members cause no refused requests.
   */
  async #copyLeaderWaitReason({ consensus: { raft, state } }: RunningMember): Promise<void> {
    const plan = await this.#readPlan();
    if (!plan.ok) return this.#reportWaitReason("founding.needs-a-person", plan.error);
    const leader = raft.leaderId === null ? undefined : memberById(state, raft.leaderId);
    const presenceResult =
      plan.value === null || leader === undefined
        ? null
        : await fetchSelfReport(this.#cipher, leader.apiAddress);
    if (presenceResult?.ok !== true) this.#waitReason = null;
    else
      this.#reportWaitReason(
        "founding.waits",
        presenceResult.value.file?.says ?? describeMissingSpecFile(presenceResult.value.name),
      );
  }

  async #answerDecrypted(question: BootstrapRequest): Promise<Answer> {
    if (question.kind === "link") return { kind: "refused", why: "[cluster] secret cannot link a site" };
    return question.kind === "presence"
      ? { kind: "presence", presence: await this.#buildSelfReport() }
      : this.#issueJoinToken(question);
  }

  async #buildSelfReport(): Promise<HostSelfReport> {
    const { instance, name, config } = this.#options;
    const member = this.#options.member();
    const isMember = member !== null && member !== "entering";
    const clusterName = isMember ? member.consensus.state.name : config.clusterName;
    const presence = {
      instance,
      name,
      clusterName,
      standing: hostStateOf(member, this.#nominee, this.#formerClusterEvidence),
      tokenKey: this.#tokenKey.publicKey,
    };
    if (!isMember || member.consensus.state.initialization !== null) return presence;
    const plan = await this.#readPlan();
    if (!plan.ok) return { ...presence, file: { mark: null, says: plan.error, emptySites: [] } };
    if (plan.value === null) return presence;
    return {
      ...presence,
      file: { mark: plan.value.mark, says: this.waitsFor, emptySites: this.#linkResponder.emptySites },
    };
  }

  async #issueJoinToken(newcomer: Newcomer): Promise<Answer> {
    const { clock, readListedHosts } = this.#options;
    const evidence = await gatherAdmissionEvidence(this.#cipher, clock, newcomer, readListedHosts());
    const member = this.#options.member();
    if (member === null || member === "entering")
      return { kind: "refused", why: `${this.#options.name} belongs to no cluster yet` };
    if (member.consensus.raft.leaderId === null)
      return {
        kind: "refused",
        why: `${this.#options.name} has no Raft leader: see 'guacamole status' there`,
      };
    const admission = decideAdmission(member.consensus.state, newcomer, evidence);
    if (!admission.ok) return { kind: "refused", why: admission.error };
    const { replaces, tokenKey } = admission.value;
    const response = await this.#options.asOwner("POST", "/v1/members", {
      ttlSeconds: TOKEN_TTL_SECONDS,
      ...(replaces === null ? {} : { replaces }),
    });
    if (!response.ok) return { kind: "refused", why: response.error.why };
    const token = String(response.value["token"]);
    const encrypted = TokenKey.encryptFor(tokenKey, token);
    return encrypted === null
      ? { kind: "refused", why: `the release on ${newcomer.name} is incompatible` }
      : { kind: "encrypted-join-token", token: encrypted };
  }

  /** Logs the reason for waiting, unless it is the same as the last one, and remembers it for `waitsFor`. */
  #reportWaitReason(event: string, why: string): void {
    if (this.#waitReason === why) return;
    this.#waitReason = why;
    if (event === "founding.waits") this.#options.log.info(event, { why });
    else this.#options.log.warn(event, { why });
  }
}

function hostStateOf(
  member: ReturnType<BootstrapperOptions["member"]>,
  appoints: string | null,
  objection: string | null,
): HostState {
  if (member === null) return { kind: "empty", appoints, ...(objection === null ? {} : { objection }) };
  if (member === "entering") return { kind: "entering" };
  const { clusterId, initialization } = member.consensus.state;
  return { kind: "member", clusterId, isInitialized: initialization !== null };
}
