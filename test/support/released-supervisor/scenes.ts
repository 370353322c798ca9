/**
 * A scene is a host's disk at one moment, without the bulk of the data: the record files, and of each data directory its marker and its
 * control file. What the records mean is what a supervisor says and does that is started on them.
 */
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { at } from "./plain-json.ts";
import { type Programs, type Request, SpokenHost } from "./spoken-host.ts";

/** By their paths, in Latin-1, which keeps every byte. Null: a directory. */
export type Files = Readonly<Record<string, string | null>>;

export interface Scene {
  readonly name: string;
  readonly files: Files;
  /** What is asked before the usual questions. */
  readonly first: readonly Request[];
}

const HOME = "<home>";
/** Begins the text of a `pg_wal` that is a symbolic link. Its target follows. */
const LINK = "<link>";
const KEPT =
  /(?:\.(?:json|signal|history)|\/(?:PG_VERSION|pg_control(?:\.old)?|distrusted-control)|\.guacamole\/\w+\.conf)$/;
const ENTERED =
  /^(?:[^/]+|[^/]+\/(?:global|pg_wal|local-access|pooler)|[^/]+\/(?:forked|unarchived)(?:\/.*)?|(?:backups|wal)\/[^/]+)$/;

/** What stands in a host's directory now. */
export function filesOf(home: string, below = ""): Files {
  const entries = readdirSync(join(home, below)).flatMap((name): (readonly [string, string | null])[] => {
    const path = join(below, name);
    const entry = lstatSync(join(home, path), { throwIfNoEntry: false });
    if (name === "pg_wal" && entry?.isSymbolicLink() === true)
      return [[path, LINK + readlinkSync(join(home, path)).replace(home, HOME)]];
    if (entry?.isDirectory() === true)
      return [[path, null], ...Object.entries(ENTERED.test(path) ? filesOf(home, path) : {})];
    return KEPT.test(path) ? [[path, readFileSync(join(home, path), "latin1").replaceAll(home, HOME)]] : [];
  });
  return Object.fromEntries(entries);
}

/** A directory has another name. */
export function renamed(files: Files, from: string, to: string): Files {
  return Object.fromEntries(
    Object.entries(files).map(([path, text]) => [
      path.split("/")[0] === from ? `${to}${path.slice(from.length)}` : path,
      text,
    ]),
  );
}

/** A record of the supervisor has these fields, too. */
export function withRecord(files: Files, name: string, fields: object): Files {
  const path = `data.guacamole/${name}`;
  return { ...files, [path]: `${JSON.stringify({ ...JSON.parse(files[path] ?? "{}"), ...fields })}\n` };
}

/** These say something of the machine, the process or the moment, and nothing of the records. */
const OF_THE_VISIT: ReadonlySet<string> = new Set([
  "supervisor",
  "postgresVersion",
  "installedVersion",
  "stampMs",
  "disks",
  "gaps",
  "keptAtMs",
]);

/** Starts a supervisor on the scene's files. @returns its answers, and what it leaves on the disk. */
export async function meaningOf(scene: Scene, home: string, programs: Programs): Promise<object> {
  // A lease counts by the time since this machine's boot. `test/e2e/members/upgrade.test.ts` hands real ones over.
  const { "data.guacamole/lease.json": _lease, ...files } = scene.files;
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(home, text === null ? path : dirname(path)), { recursive: true, mode: 0o700 });
    if (text?.startsWith(LINK)) symlinkSync(text.slice(LINK.length).replace(HOME, home), join(home, path));
    else if (text !== null)
      writeFileSync(join(home, path), text.replaceAll(HOME, home), { encoding: "latin1", mode: 0o600 });
  }
  const { uid, gid } = postgresUser();
  await Bun.$`chown -R ${uid}:${gid} ${home}`;
  const host = await new SpokenHost(home, programs).start();
  try {
    for (const request of scene.first) await host.ask(request);
    const hasEnded = (work: string) => (response: unknown) =>
      /^(?:undefined|succeeded|failed)$/.test(`${at(response, `${work}.phase`)}`);
    const tool = { kind: "pg_basebackup", directory: join(home, "backups"), walDirectory: null };
    const answers = [await host.askUntil({ kind: "describe-rehearsal" }, hasEnded("rehearsal"))];
    if ("data.guacamole/copy.json" in files)
      answers.push(await host.askUntil({ kind: "describe-look-back" }, hasEnded("report")));
    for (const kind of ["describe-restore", "list-unarchived-wal", "list-forks", "list-inherited-wal"])
      answers.push(await host.ask({ kind }));
    if ("backups" in files) answers.push(await host.ask({ kind: "list-backups", tool }));
    answers.push(await host.ask({ kind: "list-local-access", told: [] }));
    const left = Object.keys(filesOf(home));
    const said = JSON.stringify(Object.assign({}, ...answers), (name, value: unknown) => {
      // It covers the host's directory.
      if (name === "settingsHash") return value !== null;
      // The supervisor tests rejected rules again, and then describes the problem anew.
      if (name === "access" && at(value, "isPartial") === true)
        return { ...(value as object), problem: true };
      if (name === "dataId" && !Object.values(files).join().includes(`${value}`)) return "a new one";
      return OF_THE_VISIT.has(name) ? undefined : value;
    });
    return {
      ...JSON.parse(said.replaceAll(home, HOME)),
      directories: left.filter((path) => path === basename(path)).toSorted(),
      areLeft: Object.fromEntries(
        Object.keys(files).flatMap((path) => (path.endsWith(".json") ? [[path, left.includes(path)]] : [])),
      ),
    };
  } finally {
    await host.endSupervisor("SIGTERM");
  }
}
