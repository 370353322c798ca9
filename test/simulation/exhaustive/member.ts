/** Lets the real `decideMember` plan a host's next step, and the real `SyncStandbyNamesWatch` report a primary's rule. */
import { SyncStandbyNamesWatch } from "../../../src/agent/safety/synchronous-watch.ts";
import type { Observation } from "../../../src/cluster/observation.ts";
import { newestSyncStandbysId } from "../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { decideMember } from "../../../src/decision/decide-member.ts";
import type { MemberView } from "../../../src/decision/member-view.ts";
import { act, type Plan } from "../../../src/decision/plan.ts";
import { hasRuleSinceStart } from "../../../src/supervisor/safety/fencing-state.ts";
import { memberView, observation, primary } from "../../support/situation.ts";
import { canonical, idOf, memoized } from "./canonical.ts";
import type { Mishap, Server } from "./postgres.ts";
import { endOf, lsnOf, primaryStatusOf, ruleSettingOf, statusOf, timelineMarkOf } from "./status.ts";
import { carryOut, describeAction, needsReload, settingsOn } from "./supervisor.ts";
import { type Host, memberIdOf, nameOf, primaryOf, reignOf } from "./world.ts";

/** The member has waited this long for whatever it waits for. A shorter wait would only make it do nothing yet. */
const LONG_MS = 3_600_000;

/** `run-search.ts` makes the watch's fields public as it loads the class, because they are a part of the world. */
export const NEW_WATCH: object = { ...new SyncStandbyNamesWatch() };

const watchOf = ({ watch }: Host): SyncStandbyNamesWatch => Object.assign(new SyncStandbyNamesWatch(), watch);

/**
 * Returns the host after its member has checked the server until the watch learns nothing more. So a rule is reported from the earliest
 * possible position on, which is the most dangerous one.
 */
export const checked = memoized((host: Host): Host => {
  const [watch, reign] = [watchOf(host), reignOf(host.known)];
  if (host.server.mode !== "primary" || host.server.isUnresponsive) {
    watch.forget();
    return { ...host, watch: { ...watch }, ruleReport: null };
  }
  const status = primaryStatusOf(host.server);
  const probed = {
    ...status,
    standbys: status.standbys.map((each) => ({ ...each, pid: 0, role: "", client: "", replied: null })),
    synchronousStandbyNames: ruleSettingOf(host.server),
    waitingCommits: [],
  };
  const synchronous = watch.observe(probed, false, reign);
  const ruleReport = { synchronous, cohortKnown: newestSyncStandbysId(reign) };
  const next = { ...host, watch: { ...watch }, ruleReport };
  return idOf(next) === idOf(host) ? host : checked(canonical(next));
});

/** The member may hold an old status of the primary, so it sees the primary as it was when its promotion was recorded. */
function observePrimary(state: ClusterState): Observation | null {
  const { lineage, epoch } = reignOf(state);
  if (lineage === null) return null;
  const { timeline, ancestors } = lineage;
  const timelineMark = `${primaryOf(state)} ${epoch} ${timeline}`;
  const postgres = primary(0, [], { timeline, ancestors, checkpointTimeline: timeline, timelineMark });
  return observation(nameOf(primaryOf(state)), { postgres, promises: { walEpoch: epoch } });
}

function viewOf(host: Host, hearsPrimary: boolean): MemberView {
  const { server, known: state } = host;
  const { postgres, promises, reach } = statusOf(host);
  const settings = settingsOn(host);
  return memberView({
    state,
    selfId: memberIdOf(server.self),
    postgres,
    promises,
    ...(reach && { reach }),
    primary: hearsPrimary ? observePrimary(state) : null,
    instance: server.mode === "stopped" ? null : "running",
    hasStandbySignal: server.mode !== "primary" && server.mode !== "stopping",
    timelineMark: timelineMarkOf(server),
    settingsHash: settings && JSON.stringify(settings),
    hasRule: hasRuleSinceStart(host.stored) || watchOf(host).hasCheckpointedWithRule,
    dialled: settings?.upstream ?? null,
    reignKnownMs: LONG_MS,
    fenceKnownMs: reignOf(state).fence && LONG_MS,
    startingMs: server.mode === "starting" ? LONG_MS : null,
    ...(server.isUnresponsive && { unansweredMs: LONG_MS }),
    ...(server.damagedAt !== null && {
      confirmedWal: endOf(server),
      obstacle: { kind: "damaged-wal", atLsn: lsnOf(server.damagedAt), forMs: LONG_MS },
    }),
  });
}

/** Returns the member's next actions. After a plan that has failed, `MemberLoop` reloads before it decides anything. */
export const planOf = memoized((host: Host, hearsPrimary: boolean): Plan => {
  if (needsReload(host)) return act("configuring", { kind: "reload" });
  return act("configuring", ...decideMember(viewOf(host, hearsPrimary)).actions);
});

/** Returns the host after the first `count` actions of the plan. An action that fails ends the plan. */
export function afterPlan(
  host: Host,
  plan: Plan,
  count: number,
  source: Server | null,
  mishap: Mishap | null,
): Host {
  const watch = watchOf(host);
  watch.recordPlanStart(plan);
  let [next, doneCount] = [host, 0];
  for (const action of plan.actions.slice(0, count)) {
    const result = carryOut(next, action, source, mishap);
    if (result === null) break;
    [next, doneCount] = [result, doneCount + 1];
  }
  if (doneCount === plan.actions.length) {
    watch.recordPlanSuccess(plan);
    // `planOf` would add the missing reload, which `MemberLoop` does only after a failure.
    if (needsReload(next) && plan.actions.some(({ kind }) => kind === "configure"))
      throw new Error(
        `a plan has changed the settings without a reload: ${plan.actions.map(describeAction).join(", ")}`,
      );
  }
  return { ...next, watch: { ...watch } };
}
