/** A standby's new directory, from a bundle and its own files. */

import { afterAll, expect, test } from "bun:test";
import {
  existsSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { ControlData } from "../../../src/postgres/control-data.ts";
import { buildManifest, writeBundle } from "../../../src/postgres/major-upgrade/bundle.ts";
import {
  linkCarriedOverEntries,
  moveCarriedOverEntries,
  removeCarriedOverLinks,
} from "../../../src/postgres/major-upgrade/carried-over-entries.ts";
import { relink } from "../../../src/postgres/major-upgrade/relink.ts";
import { wording } from "../../support/wording/wording.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-bundle-"));
afterAll(() => rmSync(root, { recursive: true }));

const pages = (...fills: readonly number[]) => Buffer.concat(fills.map((fill) => Buffer.alloc(8_192, fill)));
const SEGMENT = "pg_wal/000000010000000000000001";
const CONTROL = { timeline: 1, checkpointLsn: 2 ** 20 + 40, walSegmentBytes: 2 ** 20, walPageBytes: 8_192 };
/** Larger than a frame, and not a multiple of it. */
const CATALOG = Buffer.from(crypto.getRandomValues(new Uint8Array(5 * 2 ** 20 + 1)));

function lay(name: string, files: Readonly<Record<string, Buffer | string>>): string {
  for (const [path, contents] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name, path)), { recursive: true });
    writeFileSync(join(root, name, path), contents);
  }
  return join(root, name);
}

const TABLES = {
  "base/5/100": pages(1, 2, 0, 0),
  "base/5/100_fsm": pages(3),
  "base/5/101": pages(4, 5),
  "base/5/102": pages(6),
};
const old = lay("old", { PG_VERSION: "15", ...TABLES });
const made = lay("made", {
  PG_VERSION: "18",
  "base/5/1259": CATALOG,
  "base/5/1260": "",
  "base/5/102_init": "",
  "pg_replslot/feed/state": "the primary's own",
  [SEGMENT]: Buffer.alloc(2 ** 20, 7),
});
for (const path of Object.keys(TABLES)) linkSync(join(old, path), join(made, path));
const standby = lay("standby", {
  PG_VERSION: "15",
  "base/5/100": pages(1, 2),
  "base/5/101": pages(4, 9),
  "conf.d/own.conf": "work_mem = 8MB",
  "postmaster.opts": "",
});
const { manifest, synced } = await buildManifest(old, made, CONTROL as ControlData, 2n ** 62n);
await synced;
const bundle = join(root, "bundle");
const bundleHash = await writeBundle(bundle, made, manifest);

function relinkTo(name: string, hash = bundleHash) {
  async function* read(path: string) {
    const all = readFileSync(path === "" ? bundle : join(made, path));
    for (let at = 0; at < all.length; at += 100_000) yield all.subarray(at, at + 100_000);
  }
  const places = { oldDirectory: standby, newDirectory: join(root, name), walDirectory: null };
  return relink({ ...places, bundleHash: hash, read, signal: new AbortController().signal });
}

test("equal files are linked, others are the primary's, and a server's own are left out", async () => {
  expect(await relinkTo("new")).toEqual({ linked: 1, fetched: 1 });
  const there = (path: string) => join(root, "new", path);
  expect(statSync(there("base/5/100")).ino).toBe(statSync(join(standby, "base/5/100")).ino);
  for (const path of ["PG_VERSION", "base/5/101", "base/5/1259", "base/5/1260", "base/5/102_init"])
    expect(readFileSync(there(path)).equals(readFileSync(join(made, path)))).toBe(true);
  expect(readFileSync(there(SEGMENT)).equals(Buffer.alloc(2 ** 20).fill(7, 0, 2 * 8_192))).toBe(true);
  const absent = ["base/5/100_fsm", "base/5/102", "pg_replslot/feed", "postmaster.opts"];
  expect(absent.filter((path) => existsSync(there(path)))).toEqual([]);
});

test("a bundle with another checksum is refused", async () => {
  await expect(relinkTo("refused", "0".repeat(64))).rejects.toThrow(wording("another-checksum"));
});

test("a file that was written after the shutdown is no standby's to link", async () => {
  const later = await buildManifest(old, made, CONTROL as ControlData, 0n);
  await later.synced;
  expect(new Set(later.manifest.links.map(({ mark }) => mark))).toEqual(new Set([wording("written-since")]));
});

test("new WAL inside the old WAL directory is copied, and not linked", async () => {
  const before = lay("nested-old", { PG_VERSION: "15", [SEGMENT.replace("/", "/wal.upgrade/")]: "new" });
  const after = lay("nested-made", { PG_VERSION: "18" });
  symlinkSync(join(before, "pg_wal", "wal.upgrade"), join(after, "pg_wal"));
  const nested = await buildManifest(before, after, CONTROL as ControlData, 2n ** 62n);
  await nested.synced;
  expect(nested.manifest.links).toEqual([]);
  expect(nested.manifest.copies.map(({ path }) => path)).toEqual(["PG_VERSION", SEGMENT]);
});

test("people's own entries are lent, and then moved as they are at last", () => {
  const from = lay("from", {
    PG_VERSION: "15",
    "postgresql.conf": "before",
    gone: "",
    "log/audit.log": "",
    "postmaster.pid": "",
  });
  const to = lay("to", { PG_VERSION: "18", "postgresql.conf": "of initdb" });
  linkCarriedOverEntries(from, to);
  expect(readFileSync(join(to, "postgresql.conf"), "utf8")).toBe("before");
  lay("from", { "postgresql.conf": "at last", "backup_key.pem": "" });
  rmSync(join(from, "gone"));
  removeCarriedOverLinks(to);
  for (const _time of [1, 2]) moveCarriedOverEntries(from, to);
  expect(readdirSync(to, { recursive: true }).sort()).toEqual([
    "PG_VERSION",
    "backup_key.pem",
    "log",
    "log/audit.log",
    "postgresql.conf",
  ]);
  expect(readFileSync(join(to, "postgresql.conf"), "utf8")).toBe("at last");
});
