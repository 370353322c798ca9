/** The loops that run beside the member's main loop. A new one is one entry in `declareLoops`, and reaches PostgreSQL by `local`. */

import { ArchiveLoop } from "../agent/backup/archive-loop.ts";
import { HostOperationsLoop } from "../agent/backup/host-operations-loop.ts";
import { JobLoop } from "../agent/backup/job-loop.ts";
import { RetentionHost } from "../agent/backup/retention-host.ts";
import { RetentionLoop } from "../agent/backup/retention-loop.ts";
import { FormerMembers } from "../agent/former-members.ts";
import type { MemberLoop } from "../agent/member-loop.ts";
import { WarningWatch } from "../agent/monitoring/warning-watch.ts";
import { snapshotOf } from "../agent/monitoring/watcher.ts";
import { endLeftPooler } from "../agent/pooler/left-pooler.ts";
import { PoolerLoop, type Route } from "../agent/pooler/pooler-loop.ts";
import { PoolerRoleLoop } from "../agent/pooler/pooler-role-loop.ts";
import { LogicalSlotLoop } from "../agent/replication/logical-slot-loop.ts";
import { SlotLoop } from "../agent/replication/slot-loop.ts";
import { SubscriptionWatch } from "../agent/replication/subscription-watch.ts";
import { BreakGlassLoop } from "../agent/roles/break-glass-loop.ts";
import { CatalogLoop } from "../agent/roles/catalog-loop.ts";
import { PowerfulRolesLoop } from "../agent/roles/powerful-roles-loop.ts";
import type { SideLoop } from "../agent/side-loops.ts";
import { LinkLoop } from "../agent/site/link-loop.ts";
import { LinkRoleLoop } from "../agent/site/link-role-loop.ts";
import { SourceWatch } from "../agent/site/source-watch.ts";
import { CrowdWatch } from "../agent/status/crowd-watch.ts";
import { DatabaseWatch } from "../agent/status/database-watch.ts";
import { ObstacleWatch } from "../agent/status/obstacle-watch.ts";
import { exchangeWith } from "../api/site/link-client.ts";
import { findWarnings } from "../api/status/warnings.ts";
import type { MemberId } from "../base/ids.ts";
import type { Change } from "../cluster/command.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { Ask } from "../cluster/host-calls.ts";
import { planBackup } from "../dispatch/plan-backup.ts";
import { planRehearsal } from "../dispatch/plan-rehearsal.ts";
import type { FounderOptions } from "../founding/founder.ts";
import { whyUnresolved } from "../postgres/resolve-name.ts";
import { checkedWalFile } from "./backup/checked-wal-file.ts";
import { kubernetesLoops } from "./kubernetes/kubernetes-loops.ts";
import type { OwnPostgres } from "./local-postgres.ts";
import type { CalledMember } from "./member-calls.ts";
import type { MemberProcessOptions } from "./member-options.ts";
import { proposeFound } from "./members/note-for-record.ts";
import { Notifier } from "./monitoring/notifier.ts";
import { AccessKeeper } from "./pooler/access-keeper.ts";
import { newId } from "./process/system-random.ts";
import { OutageWatch } from "./status/outage-watch.ts";

export interface LoopParts {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly memberLoop: MemberLoop;
  /** Null: a witness. */
  readonly local: OwnPostgres | null;
  readonly ask: Ask;
  /** Sends requests to this member's own API. */
  readonly asOwner: FounderOptions["asOwner"];
}

/** Those of a witness, or of a member with data. `SideLoops` runs them. */
export function declareLoops(
  { config, clock, log }: MemberProcessOptions,
  { selfId, consensus, memberLoop, local, ask, asOwner }: LoopParts,
): {
  readonly loops: readonly SideLoop[];
  readonly catalogLoop: CatalogLoop | null;
  readonly notifier: Notifier | null;
  readonly pooler: PoolerLoop | null;
  readonly retention: CalledMember["retention"];
  readonly outageWatch: OutageWatch;
} {
  const common = { selfId, consensus, status: () => memberLoop.status, newId, clock, log };
  const notifier = config.notify === null ? null : new Notifier(common, config.notify, config);
  const retention = {
    loop: new RetentionLoop({ ...common, ask }),
    host: local === null ? null : new RetentionHost({ ...local, consensus, clock }),
  };
  const outageWatch = new OutageWatch(common);
  const dispatcher = { ...common, ask, snapshot: () => snapshotOf(common) };
  const ofEveryMember = [
    outageWatch,
    retention.loop,
    new JobLoop({
      ...common,
      planJob: async (job, request) => (job === "backup" ? planBackup : planRehearsal)(dispatcher, request),
    }),
    new WarningWatch(common, findWarnings),
    new LinkLoop({ ...common, exchange: exchangeWith.bind(null, config.siteRoute) }),
    ...(notifier?.loops ?? []),
    ...(config.kubernetes === null ? [] : kubernetesLoops(common, config.kubernetes, asOwner)),
  ];
  if (local === null) {
    const obstacles = new ObstacleWatch({ ...common, whyUnresolved, local: null });
    return {
      loops: [...ofEveryMember, ...obstacles.loops],
      catalogLoop: null,
      notifier,
      pooler: null,
      retention,
      outageWatch,
    };
  }
  const { supervisor, probe, backupTool, newCatalog } = local;
  const propose = (change: Change) => proposeFound(consensus, selfId, clock.wallMs(), change, log);
  const isPrimary = () => catalogLoop.isPrimary;
  // These two read each other.
  const subscriptionWatch = new SubscriptionWatch({ ...common, catalog: newCatalog(), isPrimary });
  const catalogLoop: CatalogLoop = new CatalogLoop({
    ...common,
    catalog: newCatalog(),
    postgres: () => memberLoop.status?.postgres ?? null,
    noteInForce: (revision) => propose({ kind: "note-declared", revision }),
    declare: (generation, changes) => propose({ kind: "declare", generation, changes }),
    watch: () => subscriptionWatch,
  });
  const host = config.pooler;
  const access = new AccessKeeper({ ...common, supervisor, dataDirectory: config.dataDir });
  const accessFor = (route: Route) => access.accessFor(route);
  const pooler = host === null ? null : new PoolerLoop({ ...common, supervisor, host, accessFor });
  const archive = new ArchiveLoop({
    ...common,
    supervisor,
    archiver: (deadlineMs) => probe.archiver(deadlineMs),
    backupTool,
    checkedStore: checkedWalFile(config.dataDir, log),
  });
  const loops = [
    ...ofEveryMember,
    pooler ?? endLeftPooler(supervisor),
    new PoolerRoleLoop({ ...common, hasPooler: host !== null, role: local.poolerRole, isPrimary, propose }),
    new LinkRoleLoop({ ...common, role: local.linkRole, isPrimary }),
    new SourceWatch({ ...common, supervisor, onNews: () => memberLoop.wake() }),
    new BreakGlassLoop({ ...common, supervisor, roles: local.breakGlassRoles }),
    archive,
    archive.check,
    new HostOperationsLoop({ ...common, supervisor, backupTool }),
    new SlotLoop({ ...common, server: probe }),
    new LogicalSlotLoop({ ...common, server: probe }),
    ...new ObstacleWatch({ ...common, whyUnresolved, local }).loops,
    catalogLoop,
    new PowerfulRolesLoop({
      ...common,
      catalog: newCatalog(),
      isPrimary,
      record: (roles) => propose({ kind: "record-powerful-roles", roles }),
    }),
    subscriptionWatch,
    new FormerMembers({
      ...common,
      endSessions: (names, deadlineMs) => probe.endSessionsOf(names, deadlineMs),
    }),
    new CrowdWatch({ ...common, server: probe }),
    new DatabaseWatch({ ...common, server: probe }),
  ];
  return { loops, catalogLoop, notifier, pooler, retention, outageWatch };
}
