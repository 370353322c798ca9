/**
 * Describes what each of the console's actions would do now: in sentences, as a command line, and as the
 * request to send.
 */

import type { ConsoleWriteRoute } from "../../api/console/console-writes.ts";
import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { Contracts } from "../../api/server/endpoints.ts";
import type { RequestInputs } from "../../api/server/typed-request.ts";
import type { ClusterDocument } from "../../api/status/cluster-documents.ts";
import { byPreference, preferenceByTags } from "../../cluster/failover/preference.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { formatList } from "../parts/format-text.ts";

/** An action that the user has requested, with the options that were chosen so far. */
export type ConsoleAction =
  | { readonly kind: "switchover"; readonly to: string | null; readonly interrupt: boolean }
  | { readonly kind: "unschedule" }
  | { readonly kind: "pause"; readonly reason: string }
  | { readonly kind: "resume"; readonly reason: string }
  | { readonly kind: "restart"; readonly onlyIfPending: boolean }
  | { readonly kind: "restart-member"; readonly member: string }
  | { readonly kind: "maintenance"; readonly member: string; readonly reason: string }
  | { readonly kind: "start"; readonly member: string }
  | { readonly kind: "backup" }
  | { readonly kind: "operation"; readonly verb: "pause" | "resume" | "cancel"; readonly id: string };

/** A request that changes something: its route and its parameters. */
export type WriteRequest = {
  [R in ConsoleWriteRoute]: { readonly route: R; readonly parts: RequestInputs<Contracts[R]> };
}[ConsoleWriteRoute];

const DRY_RUN = { dryRun: true } as const;

export type ImpactQuery = NonNullable<RequestInputs<Contracts["GET /v1/price"]>["query"]>;

export interface ActionPlan {
  readonly title: string;
  /** The label of the button that sends the request. */
  readonly verb: string;
  /** What will happen, with one sentence for each effect. */
  readonly effects: readonly string[];
  /**
   * The query for what the action costs in downtime and sessions (`GET /v1/price`). Absent if the action
   * stops no server.
   */
  readonly price?: ImpactQuery;
  /** Why the request cannot be sent as it is. Absent if it can be sent. */
  readonly objection?: string | undefined;
  /** The arguments of `guacamole` that send the same request. */
  readonly commandArguments: readonly string[];
  readonly write: WriteRequest;
  /** The request with which the dialog asks the member whether it would refuse the action. It changes nothing. */
  readonly dryRun?: WriteRequest;
}

/** Returns why all action buttons are disabled now, or null if they are enabled. */
export function whyActionsAreDisabled({ raft, freshness }: ClusterDocument, isStale: boolean): string | null {
  if (isStale) return `Nothing can be changed from here until ${freshness.answeredBy} answers.`;
  return raft.leader === null
    ? `${freshness.answeredBy} cannot reach a Raft leader, so the console is read-only.`
    : null;
}

/** Returns the plan's command line, quoted for a shell. */
export function commandLineOfPlan({ commandArguments: words }: ActionPlan): string {
  return [
    "guacamole",
    ...words.map((word) => (/^--[a-z-]+$/.test(word) ? word : quoteShellArgument(word))),
  ].join(" ");
}

/**
 * Returns the standbys that are eligible for a switchover, the most preferred first. The member that receives
 * the request makes the final decision.
 */
export function switchoverCandidatesOf({
  members,
  reign,
  preferredZone,
}: ClusterDocument): readonly MemberDocument[] {
  const preferenceOf = ({ tags }: MemberDocument) => preferenceByTags(preferredZone, tags);
  return members
    .filter(
      ({ role, state, tags, stopped, isLeaving }) =>
        role === "standby" && state === "streaming" && !tags.isNoFailover && stopped === null && !isLeaving,
    )
    .filter(({ isInCohort }) => isInCohort || reign?.cohort.k === 0)
    .toSorted((one, other) => byPreference(preferenceOf(one), preferenceOf(other)));
}

/** Returns the plan for an action, based on the current state of the cluster. */
export function actionPlanOf(act: ConsoleAction, cluster: ClusterDocument): ActionPlan {
  switch (act.kind) {
    case "switchover":
      return planSwitchover(cluster, act.to ?? switchoverCandidatesOf(cluster)[0]?.name, act.interrupt);
    case "unschedule":
      return {
        title: "Cancel the scheduled switchover",
        verb: "Cancel the switchover",
        effects: [`${cluster.reign?.primary} stays primary.`],
        commandArguments: ["switchover", "--cancel"],
        write: { route: "DELETE /v1/switchover", parts: {} },
      };
    case "pause": {
      const reason = act.reason.trim();
      return {
        title: "Pause automatic failover",
        verb: "Pause",
        effects: [
          "If the primary fails, no other member takes over until automatic failover is resumed.",
          "Switchovers and manual failovers still work.",
        ],
        objection: reason === "" ? "Give a reason, so that others know why." : undefined,
        commandArguments: ["pause", "--reason", reason || "REASON"],
        write: { route: "POST /v1/pause", parts: { body: { reason } } },
      };
    }
    case "resume": {
      const { reason } = act;
      const others = cluster.pauses.filter((each) => each !== reason);
      return {
        title: "Resume automatic failover",
        verb: "Resume",
        effects: [
          `The pause “${reason}” ends.`,
          others.length > 0
            ? `Failover stays paused for: ${others.join("; ")}.`
            : "If the primary has failed meanwhile, another member takes over at once.",
        ],
        commandArguments: ["resume", "--reason", reason],
        write: { route: "DELETE /v1/pause", parts: { query: { reason } } },
      };
    }
    case "restart":
      return planRestart(cluster, act.onlyIfPending);
    case "restart-member":
      return planMemberRestart(cluster, act.member);
    case "maintenance":
      return planMaintenance(cluster, act.member, act.reason.trim());
    case "start": {
      const name = act.member;
      const isInMaintenance =
        cluster.members.find((each) => each.name === name)?.stopped?.isHostAway === true;
      return {
        title: isInMaintenance ? `End the maintenance of ${name}` : `Start PostgreSQL on ${name}`,
        verb: "Start",
        effects: [`PostgreSQL on ${name} starts as a standby.`],
        commandArguments: isInMaintenance ? ["maintenance", "off", name] : ["member", "start", name],
        write: { route: "POST /v1/members/:name/start", parts: { params: { name } } },
      };
    }
    case "backup":
      return {
        title: "Take a backup",
        verb: "Back up",
        effects: [
          "A full backup is taken with the tool configured on the hosts, and then verified.",
          "PostgreSQL keeps running. The host that takes the backup has more load.",
        ],
        commandArguments: ["backup", "create"],
        write: { route: "POST /v1/backups", parts: {} },
      };
    case "operation": {
      const { verb, id } = act;
      const { label, effect } = OPERATION_VERBS[verb];
      return {
        title: `${label} the operation`,
        verb: `${label} the operation`,
        effects: [effect],
        commandArguments: ["operation", verb, id],
        write: { route: `POST /v1/operations/:id/${verb}`, parts: { params: { id } } },
      };
    }
  }
}

const OPERATION_VERBS = {
  pause: { label: "Pause", effect: "The member that is restarting comes back. No further one is restarted." },
  resume: { label: "Resume", effect: "The next member is restarted." },
  cancel: { label: "Cancel", effect: "No further step begins. The steps that are done stay done." },
} as const;

function planSwitchover(cluster: ClusterDocument, to: string | undefined, interrupt: boolean): ActionPlan {
  const from = cluster.reign?.primary;
  const isEligible = switchoverCandidatesOf(cluster).some(({ name }) => name === to);
  return {
    title: "Switch over",
    verb: to === undefined ? "Switch over" : `Switch over to ${to}`,
    effects: [
      `${from} shuts down cleanly, ${to ?? "a standby"} becomes primary, and ${from} comes back as a standby.`,
      "No acknowledged commit to a logged table is lost.",
    ],
    price: { change: "switchover", members: to },
    objection: isEligible
      ? undefined
      : to === undefined
        ? "No standby can take over now."
        : `${to} cannot take over now.`,
    commandArguments: [
      "switchover",
      ...(to === undefined ? [] : [to]),
      ...(interrupt ? ["--interrupt"] : []),
    ],
    write: { route: "POST /v1/switchover", parts: { body: { to, interrupt: interrupt || undefined } } },
  };
}

function planRestart(cluster: ClusterDocument, onlyIfPending: boolean): ActionPlan {
  const restarted = cluster.members.filter(
    ({ kind, stopped, pendingRestart }) =>
      kind === "data" && stopped === null && (!onlyIfPending || pendingRestart.length > 0),
  );
  const primary = restarted.find(({ role }) => role === "primary")?.name;
  const names = formatList(restarted.map(({ name }) => name)) || "no member";
  const route = "POST /v1/restart";
  const parts = { body: { strategy: "auto", onlyIfPending: onlyIfPending || undefined } } as const;
  return {
    title: "Rolling restart",
    verb: "Restart",
    effects: [
      `PostgreSQL restarts on ${names}, one after another. The restart stops if a member does not come back.`,
      ...(primary === undefined
        ? []
        : [
            `${primary} switches over to a standby if it can and that loses nothing, and otherwise restarts in place.`,
          ]),
    ],
    price: { change: "restart", onlyIfPending: onlyIfPending || undefined },
    objection: restarted.length === 0 ? "No restart is pending." : undefined,
    commandArguments: ["restart", ...(onlyIfPending ? ["--pending-only"] : [])],
    write: { route, parts },
    dryRun: { route, parts: { ...parts, query: DRY_RUN } },
  };
}

/**
 * The request includes the role that the dialog showed, so that a last-second failover cannot turn a
 * standby's restart into a restart of the primary.
 */
function planMemberRestart(cluster: ClusterDocument, name: string): ActionPlan {
  const ifRole = cluster.reign?.primary === name ? "primary" : "standby";
  const route = "POST /v1/members/:name/restart";
  const parts = { params: { name }, body: { ifRole } } as const;
  return {
    title: `Restart PostgreSQL on ${name}`,
    verb: `Restart ${name}`,
    effects: [
      ifRole === "primary"
        ? `${name} shuts down cleanly and comes back as primary. If that makes no progress for 30 seconds, a failover may follow.`
        : `${name} shuts down and comes back as a standby.`,
    ],
    price: { change: "restart", members: name, strategy: "in-place" },
    commandArguments: ["member", "restart", name, "--if-role", ifRole],
    write: { route, parts },
    dryRun: { route, parts: { ...parts, query: DRY_RUN } },
  };
}

function planMaintenance(cluster: ClusterDocument, name: string, reason: string): ActionPlan {
  const isPrimary = cluster.reign?.primary === name;
  const ifRole = isPrimary ? "primary" : "standby";
  const route = "POST /v1/members/:name/stop";
  const body = { isHostAway: true, ifRole } as const;
  return {
    title: `Take ${name} out of service`,
    verb: "Begin maintenance",
    effects: [
      ...(isPrimary ? [`${name} switches over to a standby first.`] : []),
      `PostgreSQL on ${name} stops once no commit relies on it. It stays stopped, also across reboots, until the maintenance is ended.`,
    ],
    price: { change: "stop", members: name },
    commandArguments: [
      "maintenance",
      "on",
      name,
      "--if-role",
      ifRole,
      ...(reason === "" ? [] : ["--reason", reason]),
    ],
    write: { route, parts: { params: { name }, body: { ...body, reason: reason || undefined } } },
    dryRun: { route, parts: { params: { name }, body, query: DRY_RUN } },
  };
}
