/** The control: what PostgreSQL without a manager makes of the same files. */
import { DATA_DIRECTORY, DISKS, type Host } from "../host.ts";
import type { World } from "../world.ts";

/**
 * Nothing of guacamole's is left: neither its settings, nor its order to start as a standby.
 * PostgreSQL starts only with a `min_wal_size` of at least two segments.
 */
const START = `cd ${DATA_DIRECTORY} && rm -f postmaster.pid standby.signal recovery.signal postgresql.auto.conf &&
  echo 'local all all trust' >pg_hba.conf &&
  printf '%s\\n' "listen_addresses=''" "unix_socket_directories='/run/postgresql'" max_prepared_transactions=100 wal_level=logical \\
    max_replication_slots=100 max_logical_replication_workers=0 min_wal_size=512MB >postgresql.conf &&
  { pg_ctl start -D . -t 120 -l ../plain.log >/dev/null || { tail -n 3 ../plain.log; exit 1; }; }`;

/**
 * Starts it on a copy of a host's data, on a host of its own.
 *
 * @returns why it does not open; null: it does, and takes a write.
 */
export async function whyPlainFails(world: World, source: Host): Promise<string | null> {
  if (!source.has("data")) return `${source.name} has no disk`;
  const control = world.host("control");
  await control.boot();
  try {
    // The copy is that of one moment, as after a crash.
    source.freeze();
    const copied = await Bun.$`cp -a ${source.path(DISKS.data)}/. ${control.path(DISKS.data)}`
      .nothrow()
      .quiet();
    source.signal("everything", "SIGCONT");
    if (copied.exitCode !== 0) throw new Error(`the data of ${source.name} is not copied: ${copied.stderr}`);
    const started = await control.run(["sh", "-c", START]);
    const { exitCode, stdout, stderr } =
      started.exitCode === 0
        ? await control.psql(["create table opened as select count(*) from ledger"])
        : started;
    return exitCode === 0 ? null : `${stdout}${stderr}`;
  } finally {
    await control.cutPower();
    control.newDisk("data");
  }
}
