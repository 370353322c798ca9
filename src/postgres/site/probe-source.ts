/** Probes all hosts of a source in parallel, to find which of them accepts writes, and on which timeline. */

import type { TimelineId } from "../../base/ids.ts";
import { type Lsn, type Position, parseLsn } from "../../base/lsn.ts";
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import type { Ancestor } from "../../cluster/safety/timelines.ts";
import { SITE_SLOT } from "../../cluster/site/carried-slots.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { SOURCE_PROBE_MS_MAX, type SourceProbeResult } from "../../cluster/site/source-facts.ts";
import { FINGERPRINTS_MAX, type SourceHost, type SourcePrimary } from "../../cluster/site/standby-cluster.ts";
import { LIBPQ_REFUSAL } from "../../cluster/status/connection-shortage.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { isAccepting, type PsqlFailure } from "../psql.ts";
import { FINGERPRINT_SPAN_BYTES, timelineFingerprintIn } from "../wal/timeline-fingerprint.ts";
import { parseTimelineHistory } from "../wal/timeline-history.ts";
import { segmentName, type WalSizes } from "../wal/wal-segments.ts";
import { askByReplicationProtocol, askBySql, isDeniedDatabase, type RemoteAccess } from "./remote-psql.ts";

/**
 * How long the other hosts get to answer once a primary is found. After a failover the old primary is often
 * unresponsive, and must not delay the result.
 */
const OTHER_HOSTS_WAIT_MS_MAX = 1_000;
const MAJOR_MIN = 15;

/**
 * The order of the commands matters: a server that has left recovery never returns to it, so the timeline
 * that it names afterwards is the one that it writes.
 */
const IDENTIFY_COMMANDS = [
  "SHOW in_hot_standby",
  "IDENTIFY_SYSTEM",
  "SHOW wal_segment_size",
  "SHOW wal_block_size",
];

interface TimelineStart {
  readonly timeline: TimelineId;
  readonly beganAt: Lsn;
}

interface HostProbe {
  readonly host: SourceHost;
  readonly primary?: SourcePrimary;
}

/** Probes all servers, and returns the primary with the newest timeline. It never rejects. */
export async function probeSource(
  binDirectory: string,
  servers: readonly ReplicationConnection[],
): Promise<SourceProbeResult> {
  const cancellation = new AbortController();
  const timers = [setTimeout(() => cancellation.abort(), SOURCE_PROBE_MS_MAX)];
  const probes = await Promise.all(
    servers.map(async (server) => {
      const each = await probeHost({ binDirectory, server, signal: cancellation.signal });
      if (each.primary !== undefined)
        timers.push(setTimeout(() => cancellation.abort(), OTHER_HOSTS_WAIT_MS_MAX));
      return each;
    }),
  );
  for (const timer of timers) clearTimeout(timer);
  const [primary = null] = probes
    .flatMap((each) => each.primary ?? [])
    .sort((one, other) => other.timeline - one.timeline);
  return { primary, hosts: probes.map(({ host }) => host) };
}

async function probeHost(remote: RemoteAccess): Promise<HostProbe> {
  const { host, port } = remote.server;
  const address = `${host.includes(":") ? `[${host}]` : host}:${port}`;
  const answer = await askByReplicationProtocol(remote, IDENTIFY_COMMANDS);
  if (!answer.ok && LIBPQ_REFUSAL.test(answer.error.why)) {
    // Members recognize a running server by the word FATAL
    // (`cluster/site/source-probe-history.ts`), so that word replaces the server's translated severity.
    const isRunning = await isAccepting({
      ...remote,
      session: { kind: "replication", server: remote.server },
    });
    const problem = answer.error.why.replace(/(?<=failed: )[^\sa-z:]+: /g, isRunning ? "FATAL: " : "");
    return { host: { address, state: "failed", problem } };
  }
  if (!answer.ok) return { host: { address, ...classifyFailure(answer.error) } };
  const [, isInRecovery, system = "", segmentSize = "", pageSize = ""] = answer.value.lines;
  const [systemIdentifier = "", timelineText = "", position = ""] = system.split("|");
  const timeline = Number(timelineText) as TimelineId;
  const lsn = parseLsn(position);
  if (!lsn.ok || !/^\d{1,20}$/.test(systemIdentifier) || !/^[1-9]\d{0,9}$/.test(timelineText))
    return { host: { address, state: "failed", problem: "its answer to IDENTIFY_SYSTEM cannot be read" } };
  if (isInRecovery !== "off")
    return { host: { address, state: "standby", problem: null, position: { timeline, lsn: lsn.value } } };
  const history =
    timeline === 1 ? null : await askByReplicationProtocol(remote, [`TIMELINE_HISTORY ${timeline}`]);
  if (history?.ok === false) return { host: { address, ...classifyFailure(history.error) } };
  const text = history?.value.lines.slice(1).join("\n") ?? "";
  const ancestors = parseTimelineHistory(text.slice(text.indexOf("|") + 1));
  const segmentBytes = Number.parseInt(segmentSize, 10) * (segmentSize.endsWith("GB") ? 2 ** 30 : 2 ** 20);
  const wal = await readWalFacts(remote, { timeline, lsn: lsn.value }, ancestors, {
    segmentBytes,
    pageBytes: Number(pageSize),
  });
  return {
    host: { address, state: "primary", problem: null, position: { timeline, lsn: lsn.value } },
    primary: { address, systemIdentifier, timeline, ancestors, lsn: lsn.value, ...wal },
  };
}

function classifyFailure({ why, lines, wasCancelled }: PsqlFailure): Omit<SourceHost, "address"> {
  if (wasCancelled) return { state: "silent", problem: "no answer in time" };
  const major = Math.floor(Number(lines[0]) / 10_000);
  if (major < MAJOR_MIN)
    return {
      state: "failed",
      problem: `it runs PostgreSQL ${major}, and guacamole needs ${MAJOR_MIN} or later`,
    };
  // A host name may have several addresses, and libpq reports an error for each.
  const causes = why.split(/connection to server /).slice(1);
  const allMatch = (cause: RegExp) => causes.length > 0 && causes.every((each) => cause.test(each));
  if (allMatch(/failed: Connection refused/)) return { state: "refused", problem: "connection refused" };
  const isSilent = allMatch(/timeout expired|timed out|No route to host|Network is unreachable/);
  return { state: isSilent ? "silent" : "failed", problem: why };
}

/**
 * Reads the facts about the primary's WAL that need an SQL session and grants. Without those, `pg_rewind`
 * cannot run either, so `hasCheckpointed` is true and no member waits for a checkpoint.
 */
async function readWalFacts(
  remote: RemoteAccess,
  { timeline, lsn }: Position,
  ancestors: readonly Ancestor[],
  form: WalSizes,
): Promise<
  Pick<
    SourcePrimary,
    "mark" | "earlierMarks" | "walFromLsn" | "hasCheckpointed" | "lacksSlot" | "logical" | "hidesWal"
  >
> {
  const timelineStarts = ancestors
    .map(({ endLsn }, at) => ({ timeline: ancestors[at + 1]?.timeline ?? timeline, beganAt: endLsn }))
    .slice(-FINGERPRINTS_MAX - 1);
  const { slot, user } = remote.server.outside ?? {};
  const script = `${user === LINK_ROLE ? LOGICAL_SLOTS_QUERY : ""}${walFactsScript(timelineStarts, lsn, form, slot)}`;
  const answer = await askBySql(remote, script);

  const { lines } = answer.ok ? answer.value : answer.error;
  const outputValue = (name: string) =>
    lines.find((line) => line.startsWith(`${name}|`))?.slice(name.length + 1);
  const fingerprints = timelineStarts.flatMap(({ timeline, beganAt }) => {
    const bytes = Buffer.from(outputValue(`first ${timeline}`) ?? "", "hex");
    const mark = timelineFingerprintIn({ at: beganAt % form.segmentBytes, bytes }, beganAt, form);
    return mark === null ? [] : [{ timeline, mark }];
  });
  const earlierMarks = fingerprints.filter((each) => each.timeline !== timeline);
  const [checkpointed, oldest = ""] = [outputValue("checkpoint"), outputValue("oldest")];
  const isWalUnreadable =
    outputValue("reads") === "f" ||
    (!answer.ok && lines.length === 0 && (await isDeniedDatabase(remote, REWIND_DATABASES[0])));
  return {
    mark: fingerprints.find((each) => each.timeline === timeline)?.mark ?? null,
    ...(earlierMarks.length === 0 ? {} : { earlierMarks }),
    walFromLsn: /^\d{1,16}$/.test(oldest) ? (Number(oldest) as Lsn) : null,
    hasCheckpointed: checkpointed === undefined || Number(checkpointed) === timeline,
    ...(outputValue("slots") === "0" ? { lacksSlot: true } : {}),
    ...parseLogicalSlots(outputValue("logical")),
    ...(isWalUnreadable ? { hidesWal: true } : {}),
  };
}

/**
 * Lists the failover slots and `SITE_SLOT`. The column `failover` exists only since PostgreSQL 17, so it is
 * read through `to_jsonb`. The names are joined by commas, which no slot name contains.
 */
const LOGICAL_SLOTS_QUERY = `SELECT 'logical', string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots slot
  WHERE (slot_name = '${SITE_SLOT}' OR to_jsonb(slot)->>'failover' = 'true')
    AND NOT temporary AND wal_status IS DISTINCT FROM 'lost' AND to_jsonb(slot)->>'invalidation_reason' IS NULL;
`;

function parseLogicalSlots(answer: string | undefined): Pick<SourcePrimary, "logical"> {
  if (answer === undefined) return {};
  const names = answer.split(",").filter((name) => name !== "");
  const slots = names.filter((name) => name !== SITE_SLOT);
  return { logical: { slots, hasSiteSlot: names.includes(SITE_SLOT) } };
}

/**
 * Builds the `psql` script for `readWalFacts`. The script checks each privilege first, because a denied call
 * would add a line to the source's log at every probe.
 */
function walFactsScript(
  timelineStarts: readonly TimelineStart[],
  lsn: Lsn,
  { segmentBytes }: WalSizes,
  slot?: string,
): string {
  const privilegeCheck = (signature: string) => `has_function_privilege('${signature}', 'execute')`;
  const oldest = (files: string) => oldestWalQuery(files, timelineStarts, lsn, segmentBytes);
  const firstRecordQuery = ({ timeline, beganAt: at }: TimelineStart) =>
    `SELECT 'first ${timeline}', encode(pg_read_binary_file('pg_wal/${segmentName(timeline, at, segmentBytes)}', ${at % segmentBytes}, ${FINGERPRINT_SPAN_BYTES}, true), 'hex');`;
  const slots = `SELECT 'slots', count(*) FROM pg_replication_slots
    WHERE slot_name = '${slot}' AND wal_status IS DISTINCT FROM 'lost';`;
  return `SELECT ${privilegeCheck("pg_ls_waldir()")} AS lists_wal, ${privilegeCheck("pg_ls_dir(text, boolean, boolean)")} AS lists,
      ${privilegeCheck("pg_read_binary_file(text, bigint, bigint, boolean)")} AS reads, ${privilegeCheck("pg_control_checkpoint()")} AS controls \\gset
    SELECT 'reads', :'reads';
    ${slot === undefined ? "" : slots}
    \\if :controls
      SELECT 'checkpoint', timeline_id FROM pg_control_checkpoint();
    \\endif
    \\if :lists_wal
      ${oldest("pg_ls_waldir()")}
    \\elif :lists
      ${oldest("pg_ls_dir('pg_wal', true, false) AS name")}
    \\endif
    \\if :reads
      ${timelineStarts.map(firstRecordQuery).join("\n")}
    \\endif`;
}

/**
 * Builds the query for the start of the unbroken run of WAL files that ends at `lsn`. An older file may
 * remain after a gap until it is archived. The last file of an earlier timeline is ignored, because the
 * server sends that segment from the next timeline's file.
 */
function oldestWalQuery(
  files: string,
  timelineStarts: readonly TimelineStart[],
  lsn: Lsn,
  segmentBytes: number,
): string {
  const hex = (at: number) => `('x' || substr(name, ${at}, 8))::bit(32)::bigint`;
  const historyConditions = timelineStarts.map(
    ({ timeline, beganAt }) =>
      ` AND (start < ${beganAt - (beganAt % segmentBytes)} OR timeline >= ${timeline})`,
  );
  return `WITH named AS MATERIALIZED (SELECT name FROM ${files} WHERE name ~ '^[0-9A-F]{24}$'),
    placed AS (SELECT ${hex(1)} AS timeline, ${hex(9)} * ${2 ** 32} + ${hex(17)} * ${segmentBytes} AS start FROM named),
    steps AS (SELECT start, start - lag(start) OVER (ORDER BY start) AS step FROM placed WHERE start <= ${lsn}${historyConditions.join("")})
    SELECT 'oldest', max(start) FROM steps WHERE step IS NULL OR step > ${segmentBytes};`;
}
