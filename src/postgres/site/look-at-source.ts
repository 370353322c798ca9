/** Probes all hosts of a source in parallel, to find which of them accepts writes, and on which timeline. */

import type { TimelineId } from "../../base/ids.ts";
import { type Lsn, type Position, parseLsn } from "../../base/lsn.ts";
import type { Ancestor } from "../../cluster/failover/timelines.ts";
import { MEMBER_DATABASES } from "../../cluster/hba/hba-own.ts";
import { SITE_SLOT } from "../../cluster/site/carried-slots.ts";
import { MARKS_MAX, type SourceHost, type SourcePrimary } from "../../cluster/site/following.ts";
import { LINK_ROLE } from "../../cluster/site/link.ts";
import { SOURCE_LOOK_MS_MAX, type SourceLook } from "../../cluster/site/source-facts.ts";
import { REFUSAL } from "../../cluster/status/crowding.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { isAccepting, type PsqlFailure } from "../psql.ts";
import { parseTimelineHistory } from "../wal/timeline-history.ts";
import { MARK_BYTES, markIn } from "../wal/timeline-mark.ts";
import { segmentName, type WalForm } from "../wal/wal-segments.ts";
import { askAsStandby, askBySql, type Guest, isKeptOut } from "./guest-psql.ts";

/**
 * How long the other hosts get to answer once a primary is found. After a failover the old primary is often
 * unresponsive, and must not delay the result.
 */
const OTHERS_MS = 1_000;
const MAJOR_MIN = 15;

/**
 * The order of the commands matters: a server that has left recovery never returns to it, so the timeline
 * that it names afterwards is the one that it writes.
 */
const IDENTIFY = ["SHOW in_hot_standby", "IDENTIFY_SYSTEM", "SHOW wal_segment_size", "SHOW wal_block_size"];

interface Beginning {
  readonly timeline: TimelineId;
  readonly beganAt: Lsn;
}

interface Found {
  readonly host: SourceHost;
  readonly primary?: SourcePrimary;
}

/** Probes all servers, and returns the primary with the newest timeline. It never rejects. */
export async function lookAtSource(
  binDirectory: string,
  servers: readonly ReplicationConnection[],
): Promise<SourceLook> {
  const enough = new AbortController();
  const timers = [setTimeout(() => enough.abort(), SOURCE_LOOK_MS_MAX)];
  const found = await Promise.all(
    servers.map(async (server) => {
      const each = await lookAtHost({ binDirectory, server, signal: enough.signal });
      if (each.primary !== undefined) timers.push(setTimeout(() => enough.abort(), OTHERS_MS));
      return each;
    }),
  );
  for (const timer of timers) clearTimeout(timer);
  const [primary = null] = found
    .flatMap((each) => each.primary ?? [])
    .sort((one, other) => other.timeline - one.timeline);
  return { primary, hosts: found.map(({ host }) => host) };
}

async function lookAtHost(guest: Guest): Promise<Found> {
  const { host, port } = guest.server;
  const address = `${host.includes(":") ? `[${host}]` : host}:${port}`;
  const asked = await askAsStandby(guest, IDENTIFY);
  if (!asked.ok && REFUSAL.test(asked.error.why)) {
    // Members of every release recognize a running server by the word FATAL (`cluster/site/sightings.ts`), so
    // that word replaces the server's translated severity.
    const runs = await isAccepting({ ...guest, session: { kind: "replication", server: guest.server } });
    const problem = asked.error.why.replace(/(?<=failed: )[^\sa-z:]+: /g, runs ? "FATAL: " : "");
    return { host: { address, state: "failed", problem } };
  }
  if (!asked.ok) return { host: { address, ...troubleOf(asked.error) } };
  const [, isInRecovery, system = "", segmentSize = "", pageSize = ""] = asked.value.lines;
  const [systemIdentifier = "", timelineText = "", position = ""] = system.split("|");
  const timeline = Number(timelineText) as TimelineId;
  const lsn = parseLsn(position);
  if (!lsn.ok || !/^\d{1,20}$/.test(systemIdentifier) || !/^[1-9]\d{0,9}$/.test(timelineText))
    return { host: { address, state: "failed", problem: "its answer to IDENTIFY_SYSTEM cannot be read" } };
  if (isInRecovery !== "off")
    return { host: { address, state: "standby", problem: null, position: { timeline, lsn: lsn.value } } };
  const history = timeline === 1 ? null : await askAsStandby(guest, [`TIMELINE_HISTORY ${timeline}`]);
  if (history?.ok === false) return { host: { address, ...troubleOf(history.error) } };
  const text = history?.value.lines.slice(1).join("\n") ?? "";
  const ancestors = parseTimelineHistory(text.slice(text.indexOf("|") + 1));
  const segmentBytes = Number.parseInt(segmentSize, 10) * (segmentSize.endsWith("GB") ? 2 ** 30 : 2 ** 20);
  const wal = await askAboutWal(guest, { timeline, lsn: lsn.value }, ancestors, {
    segmentBytes,
    pageBytes: Number(pageSize),
  });
  return {
    host: { address, state: "primary", problem: null, position: { timeline, lsn: lsn.value } },
    primary: { address, systemIdentifier, timeline, ancestors, lsn: lsn.value, ...wal },
  };
}

function troubleOf({ why, lines, wasCancelled }: PsqlFailure): Omit<SourceHost, "address"> {
  if (wasCancelled) return { state: "silent", problem: "no answer in time" };
  const major = Math.floor(Number(lines[0]) / 10_000);
  if (major < MAJOR_MIN)
    return {
      state: "failed",
      problem: `it runs PostgreSQL ${major}, and guacamole needs ${MAJOR_MIN} or later`,
    };
  // A host name may have several addresses, and libpq reports an error for each.
  const causes = why.split(/connection to server /).slice(1);
  const all = (cause: RegExp) => causes.length > 0 && causes.every((each) => cause.test(each));
  if (all(/failed: Connection refused/)) return { state: "refused", problem: "connection refused" };
  const isSilent = all(/timeout expired|timed out|No route to host|Network is unreachable/);
  return { state: isSilent ? "silent" : "failed", problem: why };
}

/**
 * Reads the facts about the primary's WAL that need an SQL session and grants. Without those, `pg_rewind`
 * cannot run either, so `hasCheckpointed` is true and no member waits for a checkpoint.
 */
async function askAboutWal(
  guest: Guest,
  { timeline, lsn }: Position,
  ancestors: readonly Ancestor[],
  form: WalForm,
): Promise<
  Pick<
    SourcePrimary,
    "mark" | "earlierMarks" | "walFromLsn" | "hasCheckpointed" | "lacksSlot" | "logical" | "hidesWal"
  >
> {
  const beginnings = ancestors
    .map(({ endLsn }, at) => ({ timeline: ancestors[at + 1]?.timeline ?? timeline, beganAt: endLsn }))
    .slice(-MARKS_MAX - 1);
  const { slot, user } = guest.server.outside ?? {};
  const script = `${user === LINK_ROLE ? LOGICAL_QUERY : ""}${walScript(beginnings, lsn, form, slot)}`;
  const asked = await askBySql(guest, script);

  const { lines } = asked.ok ? asked.value : asked.error;
  const said = (name: string) => lines.find((line) => line.startsWith(`${name}|`))?.slice(name.length + 1);
  const marks = beginnings.flatMap(({ timeline, beganAt }) => {
    const bytes = Buffer.from(said(`first ${timeline}`) ?? "", "hex");
    const mark = markIn({ at: beganAt % form.segmentBytes, bytes }, beganAt, form);
    return mark === null ? [] : [{ timeline, mark }];
  });
  const earlierMarks = marks.filter((each) => each.timeline !== timeline);
  const [checkpointed, oldest = ""] = [said("checkpoint"), said("oldest")];
  const isHidden =
    said("reads") === "f" ||
    (!asked.ok && lines.length === 0 && (await isKeptOut(guest, MEMBER_DATABASES[0])));
  return {
    mark: marks.find((each) => each.timeline === timeline)?.mark ?? null,
    ...(earlierMarks.length === 0 ? {} : { earlierMarks }),
    walFromLsn: /^\d{1,16}$/.test(oldest) ? (Number(oldest) as Lsn) : null,
    hasCheckpointed: checkpointed === undefined || Number(checkpointed) === timeline,
    ...(said("slots") === "0" ? { lacksSlot: true } : {}),
    ...logicalIn(said("logical")),
    ...(isHidden ? { hidesWal: true } : {}),
  };
}

/**
 * Lists the failover slots and `SITE_SLOT`. The column `failover` exists only since PostgreSQL 17, so it is
 * read through `to_jsonb`. The names are joined by commas, which no slot name contains.
 */
const LOGICAL_QUERY = `SELECT 'logical', string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots slot
  WHERE (slot_name = '${SITE_SLOT}' OR to_jsonb(slot)->>'failover' = 'true')
    AND NOT temporary AND wal_status IS DISTINCT FROM 'lost' AND to_jsonb(slot)->>'invalidation_reason' IS NULL;
`;

function logicalIn(answer: string | undefined): Pick<SourcePrimary, "logical"> {
  if (answer === undefined) return {};
  const names = answer.split(",").filter((name) => name !== "");
  const slots = names.filter((name) => name !== SITE_SLOT);
  return { logical: { slots, hasSiteSlot: names.includes(SITE_SLOT) } };
}

/**
 * Builds the `psql` script for `askAboutWal`. The script checks each privilege first, because a denied call
 * would add a line to the source's log at every probe.
 */
function walScript(
  beginnings: readonly Beginning[],
  lsn: Lsn,
  { segmentBytes }: WalForm,
  slot?: string,
): string {
  const may = (signature: string) => `has_function_privilege('${signature}', 'execute')`;
  const oldest = (files: string) => oldestQuery(files, beginnings, lsn, segmentBytes);
  const first = ({ timeline, beganAt: at }: Beginning) =>
    `SELECT 'first ${timeline}', encode(pg_read_binary_file('pg_wal/${segmentName(timeline, at, segmentBytes)}', ${at % segmentBytes}, ${MARK_BYTES}, true), 'hex');`;
  const slots = `SELECT 'slots', count(*) FROM pg_replication_slots
    WHERE slot_name = '${slot}' AND wal_status IS DISTINCT FROM 'lost';`;
  return `SELECT ${may("pg_ls_waldir()")} AS lists_wal, ${may("pg_ls_dir(text, boolean, boolean)")} AS lists,
      ${may("pg_read_binary_file(text, bigint, bigint, boolean)")} AS reads, ${may("pg_control_checkpoint()")} AS controls \\gset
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
      ${beginnings.map(first).join("\n")}
    \\endif`;
}

/**
 * Builds the query for the start of the unbroken run of WAL files that ends at `lsn`. An older file may
 * remain after a gap until it is archived. The last file of an earlier timeline is ignored, because the
 * server sends that segment from the next timeline's file.
 */
function oldestQuery(
  files: string,
  beginnings: readonly Beginning[],
  lsn: Lsn,
  segmentBytes: number,
): string {
  const hex = (at: number) => `('x' || substr(name, ${at}, 8))::bit(32)::bigint`;
  const isOfHistory = beginnings.map(
    ({ timeline, beganAt }) =>
      ` AND (start < ${beganAt - (beganAt % segmentBytes)} OR timeline >= ${timeline})`,
  );
  return `WITH named AS MATERIALIZED (SELECT name FROM ${files} WHERE name ~ '^[0-9A-F]{24}$'),
    placed AS (SELECT ${hex(1)} AS timeline, ${hex(9)} * ${2 ** 32} + ${hex(17)} * ${segmentBytes} AS start FROM named),
    steps AS (SELECT start, start - lag(start) OVER (ORDER BY start) AS step FROM placed WHERE start <= ${lsn}${isOfHistory.join("")})
    SELECT 'oldest', max(start) FROM steps WHERE step IS NULL OR step > ${segmentBytes};`;
}
