/**
 * Carries out a member's actions on its host. The real `fencing-state.ts` says what is refused and what is stored, and this file calls it
 * where `HostFence` and the supervisor's other parts do.
 */
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import { receivesWal } from "../../../src/cluster/managed-settings.ts";
import type { Action } from "../../../src/decision/plan.ts";
import {
  effectiveSettings,
  refusePledged,
  refuseStale,
  ruleRecordOf,
  withNewestEpoch,
  withPledge,
  withSettings,
  withWalEpoch,
} from "../../../src/supervisor/safety/fencing-state.ts";
import * as postgres from "./postgres.ts";
import { type Host, nameOf, numberOf } from "./world.ts";

/** Returns the settings in PostgreSQL's files. Null before the first ones are stored. */
export function settingsOn({ promises, stored }: Host): ManagedSettings | null {
  return stored && effectiveSettings(promises, stored.settings, stored.epoch);
}

function forPostgres(settings: ManagedSettings | null): postgres.Settings {
  const rule = settings?.synchronousStandbyNames;
  return {
    upstream: settings?.upstream ? numberOf(settings.upstream.host) : null,
    rule: rule ? { k: rule.k, standbys: rule.names.map(numberOf) } : null,
  };
}

/** Checks whether a server that answers queries runs with other settings than its files have. */
export function needsReload(host: Host): boolean {
  const { upstream, rule } = host.server;
  return (
    postgres.answersQueries(host.server) && !Bun.deepEquals({ upstream, rule }, forPostgres(settingsOn(host)))
  );
}

function reloaded(host: Host, mishap: postgres.Mishap | null): Host {
  return { ...host, server: postgres.reload(host.server, forPostgres(settingsOn(host)), mishap) };
}

/**
 * Returns the host after the action, or null if the action fails or is refused.
 * @param source the server that a rewind or a clone copies.
 */
export function carryOut(
  host: Host,
  action: Action,
  source: postgres.Server | null,
  mishap: postgres.Mishap | null,
): Host | null {
  const { server, promises } = host;
  const isStopped = server.mode === "stopped";
  switch (action.kind) {
    case "pledge": {
      const pledged = { ...host, promises: withPledge(promises, action.epoch) };
      return isStopped || postgres.mayBePrimary(server)
        ? { ...pledged, server: postgres.stopped(server) }
        : reloaded(pledged, mishap);
    }
    case "configure": {
      const { settings, epoch } = action;
      const refusal = receivesWal(settings) ? refusePledged(promises, epoch) : refuseStale(promises, epoch);
      if (refusal !== null || (settings.upstream !== null && postgres.mayBePrimary(server))) return null;
      const stored = { ...ruleRecordOf(host.stored, settings, !isStopped), epoch };
      return { ...host, promises: withSettings(promises, action), stored };
    }
    case "reload":
      return isStopped ? null : reloaded(host, mishap);
    case "checkpoint":
      return isStopped ? null : { ...host, server: postgres.checkpoint(server) };
    case "promote": {
      if (isStopped || refusePledged(promises, action.epoch) !== null) return null;
      const promotion = { epoch: action.epoch, takenTimeline: action.takenTimeline ?? 0 };
      const promoted = postgres.signalPromotion(server, promotion, mishap);
      return { ...host, promises: withWalEpoch(promises, action), server: promoted };
    }
    case "stop":
      return { ...host, server: postgres.stopped(server) };
    case "start": {
      if (!isStopped || refuseStale(promises, action.epoch) !== null) return null;
      const started = postgres.start(server, forPostgres(settingsOn(host)), mishap);
      return { ...host, promises: withNewestEpoch(promises, action.epoch), server: started };
    }
    case "rewind":
    case "clone": {
      if (source === null || !postgres.isServing(source) || refusePledged(promises, action.epoch) !== null)
        return null;
      const copy =
        action.kind === "clone" ? postgres.clone(server, source) : postgres.rewind(server, source, mishap);
      return { ...host, promises: withWalEpoch(promises, action), server: copy };
    }
    default:
      throw new Error(`the small world lacks the action '${action.kind}'`);
  }
}

export function describeAction(action: Action): string {
  switch (action.kind) {
    case "pledge":
      return `pledges for epoch ${action.epoch}`;
    case "configure": {
      const { upstream, rule } = forPostgres(action.settings);
      const ruleText = rule === null ? "no rule" : `ANY ${rule.k} (${rule.standbys.map(nameOf).join(", ")})`;
      const upstreamText = upstream === null ? "no upstream" : `the upstream ${nameOf(upstream)}`;
      return `sets ${upstreamText} and ${ruleText} in epoch ${action.epoch}`;
    }
    case "promote":
      return `promotes for epoch ${action.epoch}`;
    case "rewind":
    case "clone":
      return `${action.kind}s from ${action.source.host}`;
    default:
      return `${action.kind}s`;
  }
}
