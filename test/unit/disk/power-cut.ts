/**
 * Watches the calls of `node:fs`, and tells what a power failure could leave of a file. Only two things are certain then: the contents of a file as of its
 * last sync, and the names in a directory as of its last sync. Whatever has changed since may have reached the disk or not, in any order.
 */

import { mock, spyOn } from "bun:test";
import * as fs from "node:fs";
import * as promises from "node:fs/promises";
import { join } from "node:path";

export const MISSING = "(missing)";
export const DAMAGED = "(damaged)";

const CHANGES = ["openSync", "writeSync", "writeFileSync", "ftruncateSync", "renameSync", "rmSync"] as const;
const REAL = { ...fs };
const { openSync, readFileSync } = REAL;
const { open } = { ...promises };

export class PowerCut implements Disposable {
  /** By inode. */
  readonly #syncedContents = new Map<number, string>();
  /** The inode of each synced name, by its path. */
  readonly #syncedNames = new Map<string, number>();
  /** Each synced file stays open, so that it can be read without a name, and no new file gets its inode. */
  readonly #descriptors = new Map<number, number>();
  readonly #path: string;
  /** Everything that a failure at any moment so far could have left under the path. */
  readonly meanwhile = new Set<string>();

  /** Whatever lies below `root` now counts as synced. */
  constructor(root: string, path: string) {
    this.#path = path;
    this.#sync(root);
    for (const name of fs.readdirSync(root, { recursive: true, encoding: "utf8" }))
      this.#sync(join(root, name));
    for (const name of CHANGES) {
      const real = REAL[name] as (...parameters: unknown[]) => unknown;
      spyOn(fs, name).mockImplementation(((...parameters: unknown[]) => {
        const result = real(...parameters);
        for (const each of this.now()) this.meanwhile.add(each);
        return result;
      }) as never);
    }
    spyOn(fs, "fsyncSync").mockImplementation((file) => this.#sync(pathOf(file)));
    spyOn(promises, "open").mockImplementation(async (...parameters) => {
      const opened = await open(...parameters);
      return Object.assign(opened, { sync: async () => this.#sync(pathOf(opened.fd)) });
    });
  }

  /** What a failure at this moment could leave under a path: contents, `MISSING` or `DAMAGED`. */
  now(path = this.#path): readonly string[] {
    const inodes = [this.#syncedNames.get(path), fs.statSync(path, { throwIfNoEntry: false })?.ino];
    return [
      ...new Set(inodes.map((inode) => (inode === undefined ? MISSING : this.#certainContentsOf(inode)))),
    ];
  }

  /** Whether the name is certain to be there after a failure at this moment. */
  keepsName(path: string): boolean {
    return this.#syncedNames.has(path);
  }

  [Symbol.dispose](): void {
    mock.restore();
    for (const descriptor of this.#descriptors.values()) fs.closeSync(descriptor);
  }

  #certainContentsOf(inode: number): string {
    const synced = this.#syncedContents.get(inode);
    return synced !== undefined && synced === this.#contentsOf(inode) ? synced : DAMAGED;
  }

  #contentsOf(inode: number): string {
    return readFileSync(`/proc/self/fd/${this.#descriptors.get(inode)}`, "utf8");
  }

  #sync(path: string): void {
    const found = fs.statSync(path);
    if (found.isFile()) {
      if (!this.#descriptors.has(found.ino)) this.#descriptors.set(found.ino, openSync(path, "r"));
      this.#syncedContents.set(found.ino, this.#contentsOf(found.ino));
      return;
    }
    for (const name of this.#syncedNames.keys())
      if (join(name, "..") === path) this.#syncedNames.delete(name);
    for (const name of fs.readdirSync(path))
      this.#syncedNames.set(join(path, name), fs.statSync(join(path, name)).ino);
  }
}

function pathOf(descriptor: number): string {
  return fs.readlinkSync(`/proc/self/fd/${descriptor}`);
}
