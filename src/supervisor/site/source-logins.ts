/**
 * Manages the files from which libpq reads the password and the CA certificates of a server outside the
 * cluster. The password is in no other file of the supervisor.
 */
import { createHmac, randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Epoch } from "../../base/ids.ts";
import type { ManagedSettings, Upstream } from "../../cluster/managed-settings.ts";
import type { SourceLogin } from "../../cluster/site/following.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { type MemberFiles, outsideFiles } from "../../postgres/conninfo.ts";

const OF_RECEIVER = /^upstream-\d+\.(?:pass|crt)$/;
const OF_PROGRAM = /^source-[0-9a-f]+\.(?:pass|crt)$/;
const ANY_SERVER = "*:*:*:*:";

export class SourceLogins {
  readonly #directory: string;
  /** A random key for the hash in file names, so that a name reveals nothing about the password. */
  readonly #nameKey = randomBytes(16);
  /** How many programs use each password file. */
  readonly #users = new Map<string, number>();

  /** Removes the files that the programs of an earlier supervisor have left behind. */
  constructor(stateDirectory: string) {
    this.#directory = stateDirectory;
    this.#removeAll(OF_PROGRAM, []);
  }

  /**
   * Returns the paths of the WAL receiver's files. Their names contain the epoch, so that a WAL receiver with
   * an old connection string finds no password after a pledge.
   */
  ofReceiver(epoch: Epoch): MemberFiles {
    return this.#named(`upstream-${epoch}`);
  }

  /**
   * Writes the WAL receiver's files for this epoch, and removes all its other files.
   * @param login undefined if the WAL receiver has no such login. The call then needs no disk space.
   */
  arrangeReceiver(login: SourceLogin | undefined, epoch: Epoch): void {
    const wanted = login === undefined ? [] : contentsOf(login, this.ofReceiver(epoch));
    this.#removeAll(
      OF_RECEIVER,
      wanted.map(([file]) => file),
    );
    for (const [file, text] of wanted)
      if (!existsSync(file) || readFileSync(file, "utf8") !== text) writeDurably(file, text);
  }

  /**
   * Puts the password back into settings that were stored by `withoutPassword`. If the password file is gone,
   * the result differs from the desired settings, and the member sends those again.
   */
  withPassword(settings: ManagedSettings, epoch: Epoch): ManagedSettings {
    const { passwordFile } = this.ofReceiver(epoch);
    if (!existsSync(passwordFile)) return settings;
    const escaped = readFileSync(passwordFile, "utf8").slice(ANY_SERVER.length, -1);
    return withOtherPassword(settings, escaped.replace(/\\(.)/g, "$1"));
  }

  /**
   * Returns the paths of the files for a program such as `psql` or `pg_rewind`. The files exist only within
   * `during`.
   */
  ofProgram({ password, caPem }: SourceLogin): MemberFiles {
    const name = createHmac("sha256", this.#nameKey).update(JSON.stringify([password, caPem]));
    return this.#named(`source-${name.digest("hex").slice(0, 16)}`);
  }

  /**
   * Runs `work` while the login files for this server exist. If the server is a member of the cluster, no
   * files are needed.
   */
  async during<T>({ outside }: Pick<Upstream, "outside">, work: () => Promise<T>): Promise<T> {
    if (outside === undefined) return work();
    const files = this.ofProgram(outside);
    const key = files.passwordFile;
    const others = this.#users.get(key) ?? 0;
    this.#users.set(key, others + 1);
    try {
      if (others === 0)
        for (const [file, text] of contentsOf(outside, files)) writeFileSync(file, text, { mode: 0o600 });
      return await work();
    } finally {
      this.#users.set(key, (this.#users.get(key) ?? 1) - 1);
      if (this.#users.get(key) === 0) {
        this.#users.delete(key);
        for (const file of [files.passwordFile, files.caFile]) rmSync(file, { force: true });
      }
    }
  }

  #named(name: string): MemberFiles {
    return outsideFiles(join(this.#directory, `${name}.crt`), join(this.#directory, `${name}.pass`));
  }

  #removeAll(pattern: RegExp, kept: readonly string[]): void {
    for (const name of existsSync(this.#directory) ? readdirSync(this.#directory) : []) {
      const file = join(this.#directory, name);
      if (pattern.test(name) && !kept.includes(file)) rmSync(file, { force: true });
    }
  }
}

/** Returns the settings as they are stored, with an empty string in place of the source's password. */
export function withoutPassword(settings: ManagedSettings): ManagedSettings {
  return withOtherPassword(settings, "");
}

function withOtherPassword(settings: ManagedSettings, password: string): ManagedSettings {
  const { upstream } = settings;
  if (upstream?.outside?.password == null) return settings;
  return { ...settings, upstream: { ...upstream, outside: { ...upstream.outside, password } } };
}

function contentsOf(
  { password, caPem }: SourceLogin,
  { passwordFile, caFile }: MemberFiles,
): readonly (readonly [file: string, text: string])[] {
  const line = `${ANY_SERVER}${password?.replace(/[\\:]/g, "\\$&")}\n`;
  return [
    ...(password === null ? [] : [[passwordFile, line] as const]),
    ...(caPem === undefined ? [] : [[caFile, caPem] as const]),
  ];
}
