/**
 * Keeps a change from cancelling a pending drop by accident. A tool that replaces an object drops it and creates
 * it at once, and would hand the old object, with its data or its privileges, to the next tenant.
 */
import { ownProperty } from "../../base/records.ts";
import type { Change } from "../../cluster/command.ts";
import { declaredSlots } from "../../cluster/replication/replication-slots.ts";
import type { DeclaredItem } from "../../cluster/roles/catalog.ts";
import { type DeclaredChanges, roleSpecOf } from "../../cluster/roles/declared.ts";
import { declarationBeforeDrop } from "../../cluster/roles/former-declarations.ts";
import { specAtGeneration } from "../../cluster/spec/spec-history.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict } from "../http/problem.ts";
import { askDeclaredReport, entryStateOf, stateLookupOf } from "./declared-state.ts";
import { declaredChangesOf } from "./find-withdrawal.ts";

/**
 * How long a change waits for the primary's first attempt at a drop. That is mostly done within a moment, but
 * `DROP DATABASE` waits five seconds for sessions to end.
 */
const FIRST_ATTEMPT_WAIT_MS = 6_000;
const POLL_MS = 50;
const NOTICES_MAX = 10;

const ENTRY_NOUNS = {
  extensions: "extension",
  schemas: "schema",
  publications: "publication",
  subscriptions: "subscription",
  logicalSlots: "logical slot",
} as const;

type EntryField = keyof typeof ENTRY_NOUNS;

/** A declared drop, done or not, that a change takes out of the spec. */
interface EndedDrop {
  readonly item: DeclaredItem;
  readonly since: number;
  /** The object, if it is inside the database `item`. */
  readonly entry?: { readonly field: EntryField; readonly name: string };
  /** The object's new declaration. Null if it is not managed any more. */
  readonly after: object | null;
}

/**
 * Returns a notice for each pending drop that the change cancels.
 * @throws {ApiProblem} 409 `drop-pending` if the change gives such an object another owner or a new password, and
 * 503 if the primary does not say whether that drop is done.
 */
export async function announceCancelledDrops(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  change: Change | null,
): Promise<readonly string[]> {
  const { state } = snapshot;
  if (change === null || state.initialization === null) return [];
  const slots = change.kind === "change-spec" ? declaredSlots(change.spec) : [];
  const notices = [
    ...(await noticesOnDeclaredDrops(ports, snapshot, declaredChangesOf(change))),
    ...(state.droppedSlots ?? [])
      .filter(({ name }) => slots.includes(name))
      .map(
        ({ name }) => `This cancels the pending drop of the slot ${name} on the members that still have it.`,
      ),
  ];
  const more = notices.length - NOTICES_MAX;
  return more > 0 ? [...notices.slice(0, NOTICES_MAX), `The same holds for ${more} more.`] : notices;
}

async function noticesOnDeclaredDrops(ports: ApiPorts, snapshot: ClusterSnapshot, changes: DeclaredChanges) {
  const drops = [...endedDrops(snapshot.state, changes)];
  if (drops.length === 0) return [];
  const report = await reportAfterFirstAttempt(ports, snapshot, Math.max(...drops.map(({ since }) => since)));
  const stateOf = stateLookupOf(report);
  return drops.flatMap((drop) => {
    const { item, since, entry } = drop;
    const what =
      entry === undefined ? `${item.kind} ${item.name}` : `${ENTRY_NOUNS[entry.field]} ${entry.name}`;
    const { state, reason } =
      entry === undefined ? stateOf(item, since) : entryStateOf(report, item.name, since, what);
    // With `drift`, the name belongs to a restored or later object, which the drop spares.
    if (state === "in-force" || state === "drift") return [];
    const subject = entry === undefined ? `the ${what}` : `the ${what} in ${item.name}`;
    const isKnown = report.ok && report.value.revision !== null;
    const novelty = noveltyOf(snapshot.state, changes, drop);
    if (novelty === null)
      return isKnown
        ? [`This cancels the pending drop of ${subject}, unless the primary is just finishing it.`]
        : [`This cancels the drop of ${subject}, unless it is done: the primary does not say.`];
    const obstacle =
      isKnown && (report.value.revision ?? 0) >= since ? reason : "The primary is working on it.";
    if (isKnown)
      throw conflict(
        "drop-pending",
        `The drop of ${subject} is not done, so the old one would get ${novelty}. Nothing was changed. ${obstacle}`,
        remedyOf(drop),
      );
    throw new ApiProblem({
      status: 503,
      code: "member-unreachable",
      detail: `It is not known whether ${subject} has been dropped, because ${report.ok ? "the primary has not compared the spec yet" : report.error}. Nothing was changed.`,
      hint: remedyOf(drop),
      headers: { "retry-after": "1" },
    });
  });
}

function* endedDrops({ spec: { declared } }: ClusterState, changes: DeclaredChanges): Generator<EndedDrop> {
  for (const [name, after] of Object.entries(changes.roles ?? {})) {
    const before = ownProperty(declared?.roles, name);
    if (before?.isAbsent === true && after?.isAbsent !== true)
      yield { item: { kind: "role", name }, since: before.since, after };
  }
  for (const [name, after] of Object.entries(changes.databases ?? {})) {
    const before = ownProperty(declared?.databases, name);
    if (before === undefined || after?.isAbsent === true) continue;
    const drop = { item: { kind: "database", name }, since: before.since } as const;
    if (before.isAbsent === true) yield { ...drop, after };
    for (const field of Object.keys(ENTRY_NOUNS) as EntryField[])
      for (const [entry, spec] of Object.entries(before[field] ?? {})) {
        const entryAfter = ownProperty<object | null>(after?.[field], entry);
        if (spec === null && entryAfter !== null)
          yield { ...drop, entry: { field, name: entry }, after: entryAfter ?? null };
      }
  }
}

async function reportAfterFirstAttempt(ports: ApiPorts, snapshot: ClusterSnapshot, since: number) {
  const untilMs = ports.clock.nowMs() + FIRST_ATTEMPT_WAIT_MS;
  for (;;) {
    const report = await askDeclaredReport(ports, snapshot);
    if (!report.ok || (report.value.revision ?? since) >= since || ports.clock.nowMs() >= untilMs)
      return report;
    await ports.clock.sleep(POLL_MS);
  }
}

/**
 * Returns what shows that the change means a new object, or null. An owner or a password counts as new unless
 * the history has it in the declaration from before the drop.
 */
function noveltyOf(state: ClusterState, changes: DeclaredChanges, drop: EndedDrop): string | null {
  const { item, entry, after } = drop;
  const path = [`${item.kind}s`, item.name, ...(entry === undefined ? [] : [entry.field, entry.name])];
  const isNew = (field: "owner" | "password") => {
    const value: unknown = Reflect.get(after ?? {}, field);
    return typeof value === "string" && value !== declarationBeforeDrop(state, path)?.[field];
  };
  if (isNew("owner")) return "another owner";
  if (isNew("password")) return "a new password";
  return hasOwnerNewPassword(state, changes, drop) ? "an owner with a new password" : null;
}

/**
 * Checks whether the owner that the change names has got a new password since the drop. A portal that names roles
 * after databases gives the next tenant the same owner. The password itself is not refused, because it may have leaked.
 */
function hasOwnerNewPassword(
  state: ClusterState,
  changes: DeclaredChanges,
  { since, after }: EndedDrop,
): boolean {
  const owner: unknown = Reflect.get(after ?? {}, "owner");
  if (typeof owner !== "string") return false;
  const role = ownProperty(changes.roles, owner) ?? roleSpecOf(state.spec.declared, owner);
  const atDrop = specAtGeneration(state, since - 1);
  const former = atDrop.ok ? roleSpecOf(atDrop.value.declared, owner) : null;
  return typeof role?.password === "string" && role.password !== former?.password;
}

function remedyOf({ item: { kind }, entry }: EndedDrop): string {
  if (entry !== undefined)
    return "Send the request again when the drop is done: GET /v1/access/databases/NAME and 'guacamole database show NAME' say what it waits for. To cancel the drop, send the request with the former owner or password, or without one.";
  const path = `/v1/access/${kind}s/NAME`;
  // Forgetting a role would end the rotation of its password.
  const unlock = ` To keep it managed and unlock it, send PATCH ${path} with "login": true ('guacamole role set NAME --login') instead.`;
  return `Send the request again when GET ${path} has the state in-force ('guacamole ${kind} show NAME'). To cancel the drop and keep the old ${kind}, first send DELETE ${path} without drop ('guacamole ${kind} forget NAME').${kind === "role" ? unlock : ""}`;
}
