/** `guacamole wal`, on real files. */
import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { directoryArchiveCommands, quoteForWalCommand } from "../../../src/cluster/backup/archive-setting.ts";
import { isWalCommand, runWal } from "../../../src/main/wal-command.ts";
import { createArchiveMarker, removeArchiveMarker } from "../../../src/postgres/backup/directory-archive.ts";
import { shellArchiveCommands } from "../../../src/postgres/backup/shell-archive.ts";
import {
  linkGuacamoleExecutable,
  pathWithGuacamole,
} from "../../../src/supervisor/process/executable-link.ts";
import { wording } from "../../support/wording/wording.ts";

const NAME = "000000010000000000000007";
const MB = 1024 * 1024;
/** As after a switch. */
const WAL = Buffer.concat([randomBytes(MB + 100), Buffer.alloc(MB - 100)]);
const { writeSync, fsyncSync } = fs;
const start = process.cwd();

let root = "";
let said = "";
const at = (...names: string[]) => join(root, ...names);
const archived = (name = NAME) => fs.readFileSync(at("wal", name));
const listed = () => fs.readdirSync(at("wal"), { recursive: true }).filter((name) => name !== ".incoming");
const archive = (name = NAME) => runWal(["wal", "archive", at(name), at("wal")]);
const fetchTo = (target: string) => runWal(["wal", "fetch", at("wal"), NAME, at(target)]);
const failing = (code: string) => () => {
  throw Object.assign(new Error(code), { code });
};

/** Keeps the messages, and gives all other writes to `write`. */
function watchWrites(write: typeof writeSync): void {
  spyOn(fs, "writeSync").mockImplementation(((...args: Parameters<typeof writeSync>) => {
    if (args[0] !== 2) return write(...args);
    said += String(args[1]);
    return 0;
  }) as typeof writeSync);
}

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), "guacamole-wal-"));
  fs.mkdirSync(at("wal", ".incoming"), { recursive: true });
  fs.writeFileSync(at(NAME), WAL);
  said = "";
  watchWrites(writeSync);
});

afterEach(() => {
  mock.restore();
  process.chdir(start);
  fs.rmSync(root, { recursive: true });
});

describe.each(["with", "without"])("archiving %s hard links", (links) => {
  beforeEach(() => {
    if (links === "without") spyOn(fs, "linkSync").mockImplementation(failing("EPERM"));
  });

  test("syncs the file before it has its name, and again with the directory when it is repeated", () => {
    const synced: string[] = [];
    spyOn(fs, "fsyncSync").mockImplementation((file) => {
      const path = fs.readlinkSync(`/proc/self/fd/${file}`).replace(/^.*\/wal\b|-[\w-]+$/g, "");
      synced.push(`${path} ${listed().includes(NAME)}`);
      fsyncSync(file);
    });
    expect([archive(), archive(), listed(), archived().equals(WAL)]).toEqual([0, 0, [NAME], true]);
    const named = [`/${NAME} true`, " true"];
    expect(synced).toEqual([`/.incoming/${NAME} false`, ...named, ...named]);
  });

  test.each([
    ["differs", Buffer.concat([WAL.subarray(0, MB), randomBytes(MB)])],
    ["is shorter, and differs", randomBytes(100)],
    ["is longer", Buffer.concat([WAL, Buffer.alloc(1)])],
    ["goes on after zeros", Buffer.concat([Buffer.alloc(MB), WAL.subarray(MB)])],
  ])("keeps a file that %s", (_name, other) => {
    fs.writeFileSync(at("wal", NAME), other);
    expect([archive(), listed(), archived().equals(other)]).toEqual([1, [NAME], true]);
    expect(said).toContain(wording("other-contents"));
  });

  test.each([
    ["is empty", Buffer.alloc(0)],
    ["is cut short", WAL.subarray(0, 917_504)],
    ["ends in zeros", Buffer.concat([WAL.subarray(0, 8_192), Buffer.alloc(WAL.length - 8_192)])],
  ])("replaces a file that %s", (_name, torn) => {
    fs.writeFileSync(at("wal", NAME), torn);
    expect([archive(), archived().equals(WAL)]).toEqual([0, true]);
    if (torn.length === 0) expect(listed()).toEqual([NAME]);
    else expect(archived(`${NAME}.incomplete`).equals(torn)).toBe(true);
  });

  test("keeps the file of a server that was faster", () => {
    spyOn(fs, "fsyncSync").mockImplementation(() => fs.writeFileSync(at("wal", NAME), "other"));
    expect([archive(), listed(), String(archived())]).toEqual([1, [NAME], "other"]);
  });

  test("leaves nothing on a full disk, and goes on when there is room", () => {
    watchWrites(failing("ENOSPC"));
    expect([archive(), listed()]).toEqual([1, []]);
    watchWrites(writeSync);
    expect(archive()).toBe(0);
  });
});

test("a history with fewer lines is another server's", () => {
  const line = "1\t0/3000000\tno recovery target specified\n";
  fs.writeFileSync(at("00000003.history"), `${line}2\t0/4000000\tno recovery target specified\n`);
  fs.writeFileSync(at("wal", "00000003.history"), line);
  expect(archive("00000003.history")).toBe(1);
});

test("without hard links another writer of the file is waited for, until its copy is abandoned", () => {
  spyOn(fs, "linkSync").mockImplementation(failing("EPERM"));
  const rival = at("wal", ".incoming", `${NAME}-1`);
  fs.writeFileSync(rival, "half");
  expect(archive()).toBe(1);
  fs.utimesSync(rival, 0, 0);
  expect([archive(), listed()]).toEqual([0, [NAME]]);
});

test("a directory that is missing is not made, and is not the end of the archive", () => {
  expect(fetchTo("copy")).toBe(1);
  fs.rmSync(at("wal"), { recursive: true });
  expect([archive(), fetchTo("copy"), fs.existsSync(at("wal"))]).toEqual([1, 200, false]);
  expect(said).toContain(wording("is-its-disk-mounted"));
});

test("an empty directory is a mount point without its disk", () => {
  fs.rmdirSync(at("wal", ".incoming"));
  expect([archive(), fetchTo("copy"), fs.readdirSync(at("wal"))]).toEqual([1, 200, []]);
  fs.writeFileSync(at("wal", "00000002.history"), "");
  expect([fetchTo("copy"), archive()]).toEqual([1, 0]);
});

test("a mark is taken back only from a directory that has nothing else", () => {
  removeArchiveMarker(at("wal"));
  expect(archive()).toBe(1);
  createArchiveMarker(at("wal"));
  expect(archive()).toBe(0);
  removeArchiveMarker(at("wal"));
  expect(fs.existsSync(at("wal", ".incoming"))).toBe(true);
});

test("the archive of another cluster takes nothing, unless it has WAL of this one too", () => {
  const segmentOf = (system: bigint) => {
    const bytes = Buffer.alloc(MB);
    bytes.writeBigUInt64LE(system, 24);
    bytes.writeUInt32LE(MB, 32);
    return bytes;
  };
  fs.writeFileSync(at(NAME), segmentOf(1n));
  fs.writeFileSync(at("wal", "000000010000000000000006"), segmentOf(2n));
  expect([archive(), said]).toEqual([1, expect.stringContaining(wording("another-cluster"))]);
  fs.writeFileSync(at("wal", "000000010000000000000002"), segmentOf(1n));
  expect(archive()).toBe(0);
});

describe.each([
  ["after a removal of the executable", directoryArchiveCommands],
  ["after a release", (directory: string) => shellArchiveCommands(quoteForWalCommand(directory))],
])("%s", (_name, commandsFor) => {
  test("the commands archive and fetch, overwrite nothing, and write below no mount point", () => {
    const directory = at("it's 100% $odd");
    const commands = commandsFor(directory);
    linkGuacamoleExecutable(at("data"), at("removed"));
    // The tools that the commands need, and no guacamole that this host may have.
    fs.mkdirSync(at("tools"));
    for (const tool of ["cp", "mv", "rm", "cmp", "sync"])
      fs.symlinkSync(Bun.which(tool) ?? "", at("tools", tool));
    const run = (command: string, p: string) => {
      const values: Record<string, string> = { p, f: NAME, "%": "%" };
      const line = command.replaceAll(/%([pf%])/g, (_all, name) => values[name] ?? "");
      const env = { PATH: pathWithGuacamole(at("tools"), at("data")) };
      return Bun.spawnSync(["/bin/sh", "-c", line], { cwd: root, env }).exitCode;
    };
    const give = () => run(commands.archive_command, NAME);
    const fetch = () => run(commands.restore_command, "RECOVERYXLOG");
    fs.writeFileSync(at("standby.signal"), "");
    fs.mkdirSync(directory);
    expect([give(), fetch(), fs.readdirSync(directory)]).toEqual([1, 1, []]);
    fs.mkdirSync(join(directory, ".incoming"));
    expect([give(), give(), fetch()]).toEqual([0, 0, 0]);
    fs.writeFileSync(at(NAME), "other");
    expect([give(), fetch(), fs.readFileSync(at("RECOVERYXLOG")).equals(WAL)]).toEqual([1, 0, true]);
    expect(fs.readdirSync(join(directory, ".incoming"))).toEqual([]);
  });
});

test("a standby is not stopped by an archive that is away", () => {
  fs.rmSync(at("wal"), { recursive: true });
  process.chdir(root);
  expect(fetchTo("RECOVERYXLOG")).toBe(200);
  fs.writeFileSync("standby.signal", "");
  expect([fetchTo("RECOVERYXLOG"), fetchTo("copy")]).toEqual([1, 200]);
});

test("a fetch returns the whole file, or leaves none", () => {
  expect([archive(), fetchTo("copy"), fs.readFileSync(at("copy")).equals(WAL)]).toEqual([0, 0, true]);
  watchWrites(failing("ENOSPC"));
  expect([fetchTo("copy"), fs.existsSync(at("copy"))]).toEqual([200, false]);
});

test("a wrong command line ends no recovery, and help is left to the other commands", () => {
  expect([runWal(["wal", "fetch", at("wal")]), runWal(["wal", "archive"])]).toEqual([200, 1]);
  expect([["wal", "fetch"], ["wal", "fetch", "--help"], ["wal"]].map(isWalCommand)).toEqual([
    true,
    false,
    false,
  ]);
});
