/** The part of an adoption's plan that keeps cascading replication and delayed standbys as they are. */
import { formatDuration } from "../../base/duration.ts";
import { isCascaded } from "../failover/non-synchronous-standbys.ts";
import { restoreCommandOf } from "../parameters/parameters.ts";
import { delayOf } from "../replication/delays.ts";
import { configuredUpstreamOf, whyUpstreamsAreRefused } from "../replication/upstreams.ts";
import { type ClusterSpec, replicationWithoutDefaults } from "../spec/spec.ts";
import { type AdoptionHost, type AdoptionInput, serverOn, standbyHosts } from "./host.ts";
import type { PlanPart } from "./part.ts";
import { upstreamHostOf } from "./streams.ts";

/**
 * Puts the standbys' upstreams and apply delays into the spec. An upstream or delay that the spec already has
 * for a member is not replaced.
 */
export function planUpstreamsAndDelays(adoption: AdoptionInput): PlanPart {
  const { state, primary } = adoption;
  const standbys = standbyHosts(adoption);
  const hosts = [primary, ...standbys];
  const delays = standbys.flatMap(({ member: { name }, facts }) => {
    const ms = facts.replication?.delayMs ?? 0;
    return ms === 0 || delayOf(state.spec, name) !== null ? [] : [[name, { ms }] as const];
  });
  const upstreams = hosts.flatMap((host) => {
    const { name } = host.member;
    const upstream = patroniUpstreamOf(host, hosts) ?? upstreamHostOf(host, standbys);
    const isNew = upstream !== null && configuredUpstreamOf(state.spec, name) === null;
    return isNew ? [[name, upstream.member.name] as const] : [];
  });
  const withUpstreamsAndDelays = (spec: ClusterSpec): ClusterSpec => {
    const replication = replicationWithoutDefaults({
      ...spec.replication,
      delays: { ...spec.replication?.delays, ...Object.fromEntries(delays) },
      upstreams: { ...spec.replication?.upstreams, ...Object.fromEntries(upstreams) },
    });
    return replication === null ? spec : { ...spec, replication };
  };
  const spec = withUpstreamsAndDelays(state.spec);
  const whyNoCascade = whyUpstreamsAreRefused({ ...state, spec }, spec.replication?.upstreams ?? {});
  return {
    warnings: [
      ...delays.map(
        ([name, { ms }]) =>
          `${name} keeps replaying ${formatDuration(ms)} late (recovery_min_apply_delay). It will read WAL from the archive, and is never promoted.`,
      ),
      ...upstreams
        .filter(([name]) => delayOf(spec, name) === null)
        .map(([name, upstream]) => `As a standby, ${name} keeps streaming from ${upstream}.`),
      ...standbys.flatMap((host) => unknownUpstreamWarnings(host, hosts, spec)),
    ],
    obstacles: [
      ...(hasRestoreCommand(adoption)
        ? []
        : delays.map(
            ([name]) =>
              `${name} is a delayed standby, which under guacamole reads its WAL from the archive. Give the servers an archive_command and a restore_command, or reset its recovery_min_apply_delay.`,
          )),
      ...(whyNoCascade === null
        ? []
        : [
            `The current cascading replication cannot be kept: ${whyNoCascade}. Point the standbys at the primary first (primary_conninfo, or Patroni's tag replicatefrom).`,
          ]),
    ],
    spec: withUpstreamsAndDelays,
  };
}

/**
 * Checks whether a standby will stream from another standby. The primary receives no acknowledgements from
 * such a standby.
 */
export function isCascadedAfterAdoption(adoption: AdoptionInput, { member }: AdoptionHost): boolean {
  const spec = planUpstreamsAndDelays(adoption).spec?.(adoption.state.spec) ?? adoption.state.spec;
  return isCascaded({ ...adoption.state, spec }, adoption.primary.member.id, member);
}

/**
 * Returns the host that Patroni's tag `replicatefrom` names. As in Patroni, a tag that names no other member
 * is ignored.
 */
function patroniUpstreamOf(host: AdoptionHost, hosts: readonly AdoptionHost[]): AdoptionHost | null {
  const local = host.facts.patroni?.local;
  const name = local?.ok === true ? local.value.tags.replicateFrom : null;
  return hosts.find((each) => name !== null && each !== host && each.facts.patroni?.name === name) ?? null;
}

/**
 * Warns if a standby's replication settings could not be read, or if it streams from a server that was not
 * recognized as a member's.
 */
function unknownUpstreamWarnings(
  host: AdoptionHost,
  hosts: readonly AdoptionHost[],
  spec: ClusterSpec,
): readonly string[] {
  const { name } = host.member;
  const { replication } = host.facts;
  if (replication === null)
    return [
      `The server on ${name} could not be read, so a recovery_min_apply_delay or cascading replication is not carried over. If it uses either, start it and run the command again.`,
    ];
  const { receiver } = replication;
  return receiver === null ||
    upstreamHostOf(host, hosts) !== null ||
    configuredUpstreamOf(spec, name) !== null
    ? []
    : [
        `${name} streams from ${receiver.host}:${receiver.port}, which was not recognized as a member's server. It will follow the primary.`,
      ];
}

function hasRestoreCommand({ state, primary, others }: AdoptionInput): boolean {
  const setsRestoreCommand = (host: AdoptionHost) =>
    serverOn(host)?.settings.some(({ name, value }) => name === "restore_command" && value !== "");
  return restoreCommandOf(state.spec) !== "" || [primary, ...others].some(setsRestoreCommand);
}
