/**
 * Builds the cluster state of a copy (`recover from-backup --drill`). The code is pure.
 *
 * A copy starts from the state of a newly formed cluster, and inherits only what is listed here. So a secret
 * that is added to the state later stays with the original.
 */
import { withDrillSpec } from "../cluster/backup/drill.ts";
import type { ClusterSpec } from "../cluster/spec/spec.ts";
import type { ClusterState } from "../cluster/state.ts";

/** Says for each field whether a copy inherits it. The compiler asks for a decision on every new field. */
type Inheritance<Fields> = { readonly [Field in keyof Fields]-?: boolean };

const INHERITED_STATE: Inheritance<ClusterState> = {
  // The recovery replaces the id and the members, and names them in the copy's history.
  clusterId: true,
  members: true,
  // These fields describe PostgreSQL's data, and who may enter it.
  generation: true,
  fromFiles: true,
  requiresTls: true,
  initialization: true,
  systemIdentifier: true,
  reign: true,
  epochFloor: true,
  replacedHistories: true,
  restorePause: true,
  slotsBeforeLoss: true,
  droppedSlots: true,
  declaredInForce: true,
  declaredInForceEpoch: true,
  declaredUnsureAtMs: true,
  dropTargets: true,
  unopenedRoles: true,
  powerfulRoles: true,
  windows: true,
  // These fields are the original's identity, or hold its secrets. The members' and the poolers' passwords,
  // and the signatures of console sessions, are derived from the CA's key.
  name: false,
  spec: false,
  specHistory: false,
  authority: false,
  authorityChange: false,
  formerAuthorities: false,
  tokens: false,
  joinTokens: false,
  signedOut: false,
  signOutAllCount: false,
  breakGlass: false,
  roleCertificates: false,
  revocationCount: false,
  link: false,
  spentLinkHashes: false,
  following: false,
  // These fields are about the original's hosts, storage and past.
  featureLevel: false,
  migration: false,
  isDrill: false,
  ownStorage: false,
  removed: false,
  formerClusters: false,
  formerSystems: false,
  formerArchives: false,
  upgrade: false,
  wayBack: false,
  operations: false,
  switchover: false,
  scheduledSwitchover: false,
  restart: false,
  failoverCount: false,
  switchoverCount: false,
  failovers: false,
  zoneReturn: false,
  pauses: false,
  acceptedLoss: false,
  jobs: false,
  expiry: false,
  retentionShortenedAtMs: false,
  localAccess: false,
  openWarnings: false,
  unconfirmed: false,
  deliveries: false,
};

const INHERITED_SPEC: Inheritance<ClusterSpec> = {
  durability: true,
  timing: true,
  consensus: true,
  failover: true,
  placement: true,
  access: true,
  declared: true,
  postgres: true,
  replication: true,
  cache: true,
  maintenance: true,
  pooler: true,
  breakGlass: true,
  backups: false,
  // A copy that accepted the tokens of the original's identity providers could present them to the original.
  identity: false,
};

/**
 * Returns the state from which a copy is recovered.
 * @param formed the state of a newly formed cluster with the copy's name, CA and storage.
 */
export function copiedState(original: ClusterState, formed: ClusterState): ClusterState {
  const spec = { ...formed.spec, ...inheritedFrom(original.spec, INHERITED_SPEC) };
  const { restore_command: _readsOriginalArchive, ...cluster } = spec.postgres?.parameters?.cluster ?? {};
  // The spec is isolated before the first command, because the spec's history would keep what a command removes.
  return withDrillSpec({
    ...formed,
    ...inheritedFrom(original, INHERITED_STATE),
    spec: { ...spec, postgres: { parameters: { ...spec.postgres?.parameters, cluster } } },
  });
}

function inheritedFrom<Fields extends object>(fields: Fields, table: Inheritance<Fields>): Partial<Fields> {
  const inherited = Object.entries(fields).filter(([name]) => table[name as keyof Fields]);
  return Object.fromEntries(inherited) as Partial<Fields>;
}
