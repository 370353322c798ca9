/**
 * The rules for a disaster recovery drill. A drill is a cluster that was recovered from a backup, and that
 * may run beside the live cluster that took the backup (`roadmap/0022-backups.md`).
 *
 * No loop checks whether it runs in a drill. Instead, a drill's cluster state lacks everything that would act
 * on the live cluster, and `apply()` refuses each command that would bring any of it back. Because `apply()`
 * uses these rules, they may change only with the feature level.
 */
import { type ApplyResult, refuse } from "../applied.ts";
import { withoutUnconfirmed } from "../monitoring/apply-unconfirmed.ts";
import { changedLayers, type ParameterLayers, type Parameters } from "../parameters/parameters.ts";
import type { DeclaredSpec } from "../roles/declared.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";

/**
 * The parameters that keep a drill from acting on the live cluster. They are set explicitly, because the
 * backup's own `postgresql.conf` and `postgresql.auto.conf` may have other values.
 */
const DRILL_PARAMETERS: Parameters = {
  archive_mode: "off",
  archive_command: "",
  archive_library: "",
  archive_cleanup_command: "",
  recovery_end_command: "",
  // Without this limit, a subscription that somebody enables with SQL would consume the replication slot of
  // the live subscriber.
  max_logical_replication_workers: "0",
};

/**
 * Turns a recovered cluster state into the state of a drill. The former clusters are dropped from the state,
 * so the drill does not even contact their members.
 */
export function asDrill(state: ClusterState): ClusterState {
  const {
    link: _link,
    formerClusters: _former,
    jobs: _jobs,
    expiry: _expiry,
    ...remainingState
  } = withoutUnconfirmed(state, ["left-slots", "unlinked-site"]);
  const { backups: _backups, declared, postgres, ...spec } = state.spec;
  const unsetParameters = Object.fromEntries(Object.keys(DRILL_PARAMETERS).map((name) => [name, null]));
  // The parameters of individual members are dropped, because those members are not part of the drill.
  const { members: _members, ...layers } = postgres?.parameters ?? {};
  const parameters = changedLayers(
    layers,
    { cluster: DRILL_PARAMETERS, primary: unsetParameters, standby: unsetParameters },
    [],
  );
  return {
    ...remainingState,
    isDrill: true,
    generation: (state.generation + 1) as ClusterState["generation"],
    spec: {
      ...spec,
      postgres: { parameters },
      ...(declared === undefined ? {} : { declared: withoutSubscriptions(declared) }),
    },
  };
}

/**
 * Removes the subscriptions from the spec only, so that they stay paused in the databases. Dropping a
 * subscription would drop its slot at the publisher.
 */
function withoutSubscriptions(declared: DeclaredSpec): DeclaredSpec {
  if (declared.databases === undefined) return declared;
  const databases = Object.entries(declared.databases).map(
    ([name, { subscriptions: _subscriptions, ...database }]) => [name, database] as const,
  );
  return { ...declared, databases: Object.fromEntries(databases) };
}

/**
 * Lists the names of the parts of a spec that would act on the live cluster, and that a drill must therefore
 * not have.
 */
export function settingsForbiddenInDrill({ backups, postgres, declared }: ClusterSpec): readonly string[] {
  const subscribers = Object.entries(declared?.databases ?? {}).filter(
    ([, { subscriptions = {} }]) => Object.keys(subscriptions).length > 0,
  );
  return [
    ...(backups === undefined ? [] : ["backups"]),
    ...(postgres?.drift === undefined ? [] : ["postgres.drift"]),
    ...Object.keys(DRILL_PARAMETERS).filter((name) => !hasDrillValue(postgres?.parameters ?? {}, name)),
    ...subscribers.map(([name]) => `the subscriptions of ${name}`),
  ];
}

function hasDrillValue({ cluster, primary, standby, members = {} }: ParameterLayers, name: string): boolean {
  const otherLayers = [primary, standby, ...Object.values(members)];
  return (
    cluster?.[name] === DRILL_PARAMETERS[name] && otherLayers.every((layer) => layer?.[name] === undefined)
  );
}

/** Refuses a command of any kind that would let a drill act on the live cluster. */
export function enforceDrillIsolation(before: ClusterState, applied: ApplyResult): ApplyResult {
  const { state } = applied;
  if (before.isDrill !== true || state === null) return applied;
  const affectsLiveCluster =
    state.link != null || (state.spec !== before.spec && settingsForbiddenInDrill(state.spec).length > 0);
  return affectsLiveCluster ? refuse(before, "drill") : applied;
}
