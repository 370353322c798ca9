import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { linkSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { LoopDriver } from "../../../../src/agent/side-loops.ts";
import { DiskSpaceWatch } from "../../../../src/agent/status/disk-space-watch.ts";
import type { MemberPaths } from "../../../../src/agent/status/disk-usage.ts";
import type { RaftStatus } from "../../../../src/cluster/consensus.ts";
import type { LowDisk } from "../../../../src/cluster/status/disk-space.ts";
import { statePaths } from "../../../../src/supervisor/state-directory.ts";
import { mountRefusal, TinyDisk } from "../../../support/hosts/small-disk.ts";
import { ownMember } from "../../../support/own-member.ts";
import { realClock } from "../../../support/postgres/postgres-clock.ts";
import { untilTrue } from "../../../support/until.ts";

const MB = 2 ** 20;

describe.skipIf(mountRefusal() !== null)("the watch of a host's disks (needs mounts)", () => {
  let root: string;
  let disks: TinyDisk[];
  let watch: DiskSpaceWatch;
  let driver: LoopDriver;
  let events: string[];
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "guacamole-room-"));
    disks = [];
    events = [];
  });
  afterEach(async () => {
    await driver.stop();
    for (const disk of disks) disk.unmount();
    rmSync(root, { recursive: true });
  });

  function mount(name: string): TinyDisk {
    const disk = TinyDisk.mount(join(root, name), 32);
    disks.push(disk);
    return disk;
  }

  function put(path: string, megabytes: number): void {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), Buffer.alloc(megabytes * MB));
  }

  function start(paths: MemberPaths): void {
    const note = (event: string) => events.push(event);
    const hurried = { ...realClock, sleep: (_: number, signal?: AbortSignal) => realClock.sleep(5, signal) };
    const log = { error: note, warn: note, info: note, debug: note };
    watch = new DiskSpaceWatch({ ...ownMember({ raft: {} as RaftStatus }), paths, clock: hurried, log });
    driver = new LoopDriver(watch, { clock: hurried, log });
    driver.start(null);
  }

  async function measured(count: number): Promise<readonly LowDisk[]> {
    const low = () => watch.status.lowDisks ?? [];
    await untilTrue("it is measured", async () => low().filter(({ takers }) => takers).length === count);
    return low();
  }

  const taken = (disk?: LowDisk) => disk?.takers?.map(({ by, amount }) => `${by} ${Math.round(amount / MB)}`);

  test("reports one file system once, with all its places and what takes the room, until there is room again", async () => {
    const disk = mount("all");
    put("all/pg/base/5/1259", 7);
    put("all/pg/pg_wal/000000010000000000000001", 6);
    put("all/pg.before-restore/base/5/1259", 5);
    put("all/backups/one/base/5/1259", 4);
    put("all/pg.guacamole/postgresql.log.1", 3);
    put("all/pg/base/pgsql_tmp/pgsql_tmp1.0", 2);
    put("all/member/guacamole.db", 1);
    mkdirSync(join(root, "all/pg.guacamole/unarchived"));
    linkSync(
      join(root, "all/pg/pg_wal/000000010000000000000001"),
      join(root, "all/pg.guacamole/unarchived/1"),
    );
    disk.fill();
    const at = (name: string) => join(disk.directory, name);
    start({ own: at("member"), postgres: statePaths(at("pg")), backups: at("backups") });
    await untilTrue("all is seen", async () => watch.status.lowDisks?.[0]?.takers?.length === 8);
    const [low] = await measured(1);
    expect(low).toMatchObject({ path: at("pg"), lacks: "bytes", freeBytes: 0 });
    expect(low?.places).toEqual(["data", "wal", "member", "state", "backups"]);
    expect(taken(low)).toEqual([
      "tables 7",
      "wal 6",
      "kept 5",
      "backups 4",
      "other 4",
      "logs 3",
      "temporary 2",
      "own 1",
    ]);
    disk.free();
    for (const name of ["pg.before-restore", "pg/base"]) rmSync(at(name), { recursive: true });
    await untilTrue("it is forgotten", async () => watch.status.lowDisks === undefined);
    expect(events).toEqual(["disk.low", "disk.no-longer-low"]);
  });

  test("follows the links to WAL and tablespaces, and passes over what is not there", async () => {
    for (const name of ["data", "wal", "space"]) mount(name);
    put("data/pg/base/5/1259", 1);
    put("wal/pg/000000010000000000000001", 30);
    put("space/ts/PG_18_1/5/16384", 28);
    mkdirSync(join(root, "data/pg/pg_tblspc"));
    symlinkSync(join(root, "wal/pg"), join(root, "data/pg/pg_wal"));
    symlinkSync(join(root, "space/ts"), join(root, "data/pg/pg_tblspc/16400"));
    symlinkSync(join(root, "gone"), join(root, "data/pg/pg_tblspc/16401"));
    start({
      own: join(root, "data"),
      postgres: statePaths(join(root, "data/pg")),
      backups: join(root, "none"),
    });
    expect((await measured(2)).map((each) => [each.path, each.places, taken(each)])).toEqual([
      [join(root, "wal/pg"), ["wal"], ["wal 30"]],
      [join(root, "space/ts"), ["tablespace"], ["tables 28"]],
    ]);
  });

  test("follows the data directory's link to where it leads now", async () => {
    for (const name of ["small", "large"]) mount(name);
    put("small/pg/base/5/1259", 1);
    put("large/pg/base/5/1259", 30);
    const link = join(root, "pg");
    symlinkSync(join(root, "small/pg"), link);
    const postgres = statePaths(link);
    rmSync(link);
    symlinkSync(join(root, "large/pg"), link);
    start({ own: join(root, "small"), postgres, backups: null });
    expect((await measured(1)).map((each) => [each.path, taken(each)])).toEqual([
      [join(root, "large/pg"), ["tables 30"]],
    ]);
  });

  test("counts files where a witness runs out of inodes", async () => {
    const { directory } = mount("own");
    expect(Bun.spawnSync(["mount", "-o", "remount,nr_inodes=100", directory]).exitCode).toBe(0);
    put("own/member/guacamole.db", 1);
    for (let count = 0; count < 95; count += 1) put(`own/mail/${count}`, 0);
    start({ own: join(directory, "member"), postgres: null, backups: null });
    const [low] = await measured(1);
    expect(low).toMatchObject({ places: ["member"], lacks: "inodes", freeInodes: 1 });
    expect(low?.takers?.map(({ by, amount }) => `${by} ${amount}`)).toEqual(["other 97", "own 2"]);
  });
});
