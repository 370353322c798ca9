/** Ends a primary's host while its standbys have only the beginning of a record. Nobody else writes. */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import type { ClusterLife } from "../cluster-life.ts";

const message = (bytes: number) => `SELECT FROM pg_logical_emit_message(true, 'test', repeat('x', ${bytes}))`;

/** The process of this type on a member, as `pg_stat_activity` names it. */
export async function processOf(life: ClusterLife, member: LocalMember, type: string): Promise<number> {
  const pid = await life.sql(member, `SELECT pid FROM pg_stat_activity WHERE backend_type = '${type}'`);
  if (!/^\d+$/.test(pid)) throw new Error(`${member.name} has no ${type}: ${pid}`);
  return Number(pid);
}

/** Fills the present segment up to about `leftBytes` before its end. @returns the size of a segment. */
async function fillSegment(life: ClusterLife, primary: LocalMember, leftBytes: number): Promise<number> {
  const size = "SELECT setting FROM pg_settings WHERE name = 'wal_segment_size'";
  const segmentBytes = Number(await life.sql(primary, size));
  await life.sql(primary, "SELECT FROM pg_switch_wal()");
  // Each page of 8 kB has a header of 24 bytes.
  await life.sql(primary, message(Math.floor((segmentBytes - leftBytes) * (1 - 24 / 8_192))));
  const lsn = await life.sql(primary, "SELECT pg_current_wal_flush_lsn()");
  await untilAll(life, await life.standbys(), `pg_last_wal_replay_lsn() >= '${lsn}'`);
  return segmentBytes;
}

async function untilAll(life: ClusterLife, members: readonly LocalMember[], condition: string) {
  for (const member of members)
    await life.until(
      `${condition} on ${member.name}`,
      async () => (await life.sql(member, `SELECT ${condition}`)) === "t",
    );
}

/**
 * The record is cut off exactly at the end of a segment, `segments` after the one in which it begins. A directory under the name of the next
 * segment keeps the standbys from receiving more.
 *
 * @param beforeEnd runs when the standbys have all that they will get.
 */
export async function tearAtSegmentEnd(
  life: ClusterLife,
  segments: number,
  beforeEnd: () => Promise<void> | void = () => {},
): Promise<LocalMember> {
  const [primary, standbys] = [await life.primary(), await life.standbys()];
  const segmentBytes = await fillSegment(life, primary, 30_000);
  const offset = `(pg_current_wal_insert_lsn() - '0/0') % ${segmentBytes}`;
  const end = await life.sql(
    primary,
    `SELECT pg_current_wal_insert_lsn() - ${offset} + ${(segments + 1) * segmentBytes}`,
  );
  const name = await life.sql(primary, `SELECT pg_walfile_name('${end}'::pg_lsn + 1)`);
  const blocked = standbys.map(({ dataDirectory }) => join(dataDirectory, "pg_wal", name));
  for (const path of blocked) {
    rmSync(path, { force: true });
    mkdirSync(path);
  }
  await life.sql(primary, `SET synchronous_commit = local; ${message((segments + 1) * segmentBytes)}`);
  await untilAll(life, standbys, `pg_last_wal_receive_lsn() = '${end}'`);
  life.cluster.freezeEverything(primary);
  await beforeEnd();
  for (const path of blocked) rmSync(path, { recursive: true });
  await life.cluster.killEverything(primary);
  return primary;
}

/** The record is cut off inside the segment after the one in which it begins: the standbys get what their sockets have taken. */
export async function tearInsideSegment(life: ClusterLife): Promise<LocalMember> {
  const [primary, standbys] = [await life.primary(), await life.standbys()];
  await fillSegment(life, primary, 30_000);
  const receivers = await Promise.all(standbys.map((each) => processOf(life, each, "walreceiver")));
  for (const pid of receivers) process.kill(pid, "SIGSTOP");
  await life.sql(primary, `SET synchronous_commit = local; ${message(60_000_000)}`);
  life.cluster.freezeEverything(primary);
  for (const pid of receivers) process.kill(pid, "SIGCONT");
  await untilAll(life, standbys, "pg_last_wal_receive_lsn() - pg_last_wal_replay_lsn() > 60000");
  await life.cluster.killEverything(primary);
  return primary;
}
