/** What is agreed and what each member does, in words for people. */
import { eventText } from "../../../src/api/history/describe-event.ts";
import { syncStandbysText } from "../../../src/api/http/phrases.ts";
import { refusalText } from "../../../src/api/http/refusal-sentences.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { LogFields } from "../../../src/base/log.ts";
import type { ApplyResult } from "../../../src/cluster/apply.ts";
import type { Command } from "../../../src/cluster/command.ts";
import { syncStandbysFields } from "../../../src/cluster/failover/apply-epoch.ts";
import { isWritable } from "../../../src/cluster/safety/writable.ts";
import { memberName } from "../../../src/cluster/state.ts";
import type { Host } from "../../simulation/control-plane/host.ts";
import type { WalRecord } from "../../simulation/control-plane/model-postgres.ts";
import type { MemberAction, Observer, World } from "../../simulation/control-plane/world.ts";

/** Reasons for which all is well. */
const UNREMARKABLE: ReadonlySet<unknown> = new Set(["streaming", "serving", "steady", "voters-settled"]);

interface MemberNotes {
  /** Its last decision. */
  reason: string;
  /** Why it waits, as long as no line says so. */
  wait: string | null;
  /** What it has begun of its present plan. */
  actions: MemberAction[];
  lastLine: string;
}

export class Narrator implements Observer {
  readonly #world: World;
  readonly #notes = new Map<Host, MemberNotes>();
  #lines: string[] = [];
  #sinceMs: number;
  #lastAtMs: number;
  /** The leader's last decisions. */
  #cluster: LogFields = {};
  #group: LogFields = {};
  /** Why it waited last, as a line has it. */
  #hold: { readonly reason: unknown; readonly why: string | null } = { reason: null, why: null };

  constructor(world: World) {
    this.#world = world;
    this.#sinceMs = world.nowMs;
    this.#lastAtMs = world.nowMs;
  }

  /** The lines since the last call. Times count from then. */
  take(): readonly string[] {
    const lines = this.#lines;
    this.#lines = [];
    this.#sinceMs = this.#world.nowMs;
    this.#lastAtMs = this.#world.nowMs;
    return lines;
  }

  has(words: string): boolean {
    return this.#lines.some((line) => line.includes(words));
  }

  get quietMs(): number {
    return this.#world.nowMs - this.#lastAtMs;
  }

  add(text: string): void {
    this.#lastAtMs = this.#world.nowMs;
    this.#lines.push(`${((this.#lastAtMs - this.#sinceMs) / 1000).toFixed(1).padStart(5)} s  ${text}`);
  }

  // --- What happens --------------------------------------------------------------------------------------------------

  logged(host: Host, event: string, fields: LogFields): void {
    const { reason, decision } = fields;
    const why = whyOf(fields);
    const notes = this.#notesOf(host);
    if (event === "cluster.decided") {
      const last = this.#cluster;
      if (why !== null && why === whyOf(last) && fields["detail"] !== last["detail"])
        throw new Error(`the leader logs a decision again, only with other durations: ${why}`);
      this.#cluster = fields;
      // The same reason with another detail gets a line only if that lasts.
      if (reason !== this.#hold.reason) this.addHold();
    } else if (event === "group.decided") {
      this.#group = fields;
      if (decision === "hold" && why !== null) this.add(`the group stays: ${why}`);
    } else if (event === "member.decided") {
      notes.reason = `${reason}`;
      notes.wait = notes.actions.length === 0 ? why : null;
      if (why === null || fields["was"] === "") notes.lastLine = "";
    } else if (event === "member.acted" || event === "member.action-failed") {
      const actions = notes.actions.splice(0);
      const opens = host.postgres.kind === "primary" || actions.some(({ kind }) => kind === "promote");
      const done = actions.map((action) => actionText(action, opens)).join(", ");
      this.#addOf(host, event === "member.acted" ? done : `${done} FAILED`);
    }
  }

  acts(host: Host, action: MemberAction): void {
    const notes = this.#notesOf(host);
    // A reload by itself is no plan: the loop makes one after its start and after a failure.
    if (action.kind === "reload" && notes.actions.length === 0) return;
    notes.actions.push(action);
    notes.wait = null;
  }

  /** A decision that no action has followed is a wait. */
  addWaits(): void {
    for (const [host, notes] of this.#notes) {
      if (notes.wait !== null) this.#addOf(host, notes.wait);
      notes.wait = null;
    }
  }

  applied({ change, by }: Command, { outcome, events }: ApplyResult, why: string): void {
    // Bookkeeping that comes every minute.
    if (change.kind === "note-log") return;
    if (!outcome.ok) {
      const { message, hint } = refusalText(outcome);
      const refusal = by === "leader" ? `the leader's ${change.kind}` : `${message} ${hint ?? ""}`;
      this.add(`refused: ${refusal}`.trim());
      return;
    }
    const what =
      events.map(eventText).join("; ") ||
      (change.kind === "progress-operation" ? change.message : change.kind);
    this.add(`agreed: ${what} (${by === "leader" ? this.#cluster["text"] : why})`);
  }

  elected({ name }: Host): void {
    const { decision, text } = this.#cluster;
    this.add(`${name} leads: ${decision === "transfer-leadership" ? text : "it was elected"}`);
  }

  regrouped(): void {
    if (this.#group["decision"] === "target") this.add(`${this.#groupLine()} (${this.#group["text"]})`);
  }

  /** Why the leader waits, if that is new. */
  addHold(): void {
    const { decision, reason } = this.#cluster;
    const why = whyOf(this.#cluster);
    if (decision !== "hold" || why === this.#hold.why) return;
    this.#hold = { reason, why };
    if (why !== null) this.add(`the leader waits: ${why}`);
  }

  #addOf(host: Host, text: string): void {
    const notes = this.#notesOf(host);
    if (text !== notes.lastLine) this.add(`${host.name}: ${text}`);
    notes.lastLine = text;
  }

  #notesOf(host: Host): MemberNotes {
    const notes = this.#notes.get(host) ?? { reason: "", wait: null, actions: [], lastLine: "" };
    this.#notes.set(host, notes);
    return notes;
  }

  // --- How things stand ----------------------------------------------------------------------------------------------

  show(hosts: readonly Host[], acknowledged: readonly WalRecord[]): void {
    const primary = hosts.find(({ id }) => id === this.#world.latest.reign?.primaryId);
    const missing = acknowledged.filter((record) => primary?.postgres.wal.includes(record) !== true);
    this.#lines.push(
      this.#reignLine(primary),
      ...hosts.map((host) => this.#hostLine(host)),
      `acknowledged so far: ${acknowledged.length}, missing on the primary: ${missing.length}`,
    );
  }

  showGroup(): void {
    this.#lines.push(this.#groupLine());
  }

  #reignLine(primary: Host | undefined): string {
    const { latest: state, leader } = this.#world;
    const { reign } = state;
    if (reign === null || primary === undefined) return "nobody reigns";
    const seen = (primary.process ?? leader.process)?.consensus.observations.get(primary.id)?.status.postgres;
    const isServing = primary.postgres.isRunning && seen !== undefined && isWritable(state, primary.id, seen);
    const how = reign.fence !== null ? "fenced" : isServing ? "takes writes" : "does not take writes";
    return `epoch ${reign.epoch}: ${primary.name} reigns, ${how}; synchronous standbys: ${syncStandbysText(syncStandbysFields(state, reign.cohort))}`;
  }

  #groupLine(): string {
    const { latest, config } = this.#world;
    const named = (ids: readonly MemberId[]) =>
      ids
        .map((id) => memberName(latest, id))
        .sort()
        .join(", ");
    const learning = config.learners.length === 0 ? "" : `; ${named(config.learners)} learn`;
    return `the group: ${named(config.voters)} vote${learning}`;
  }

  #hostLine(host: Host): string {
    const { name, isUp, process, postgres, supervisor } = host;
    if (!isUp) return `${name}  off`;
    const without = process === null ? ", its member is gone" : "";
    if (supervisor.isOccupied) return `${name}  somebody else's data${without}`;
    if (postgres.kind === "absent") return `${name}  no data${without}`;
    const { reason } = this.#notesOf(host);
    const doing = postgres.source === null ? reason : `streams from ${postgres.source.name}`;
    const commits = postgres.wal.filter(({ id }) => id > 0).length;
    return `${name}  ${postgres.kind}, timeline ${postgres.timeline}, ${commits} commits${doing === "serving" ? "" : `, ${doing}`}${without}`;
  }
}

/** Of a decision in a member's log, without durations, which differ at each turn. Null: all is well. */
function whyOf({ reason, text, detail }: LogFields): string | null {
  if (UNREMARKABLE.has(reason)) return null;
  return detail == null ? `${text}` : `${text} (${`${detail}`.replace(/[\d.]+ m?s\b/g, "… ms")})`;
}

/** @param opens it takes writes, or is about to: then the rule for commits is what matters, else whom it receives from. */
function actionText(action: MemberAction, opens: boolean): string {
  switch (action.kind) {
    case "configure": {
      const { upstream, synchronousStandbyNames: rule } = action.settings;
      if (!opens)
        return `configure (${upstream === null ? "receive nothing" : `receive from ${upstream.host}`})`;
      if (rule === null) return "configure (nobody else acknowledges)";
      return `configure (any ${rule.k} of ${rule.names.map((name) => name.replace(/^guacamole:/, "")).join(", ")})`;
    }
    case "stop":
      return `stop (${action.mode})`;
    case "clone":
      return `clone from ${action.source.host}${action.replace === null ? "" : ` (${action.replace})`}`;
    case "rewind":
      return `rewind to timeline ${action.forkTimeline} at ${action.forkLsn}, from ${action.source.host}`;
    case "promote":
    case "pledge":
      return `${action.kind} ${action.epoch}`;
    default:
      return action.kind;
  }
}
