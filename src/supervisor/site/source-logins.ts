/**
 * Manages the files from which libpq reads the password and the CA certificates of a server outside the
 * cluster. The password is in no other file of the supervisor.
 */
import { createHmac, randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Epoch } from "../../base/ids.ts";
import type { ManagedSettings, Upstream } from "../../cluster/managed-settings.ts";
import type { SourceLogin } from "../../cluster/site/standby-cluster.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { type CredentialFiles, externalServerFiles } from "../../postgres/conninfo.ts";

const RECEIVER_FILE_PATTERN = /^upstream-\d+\.(?:pass|crt)$/;
const PROGRAM_FILE_PATTERN = /^source-[0-9a-f]+\.(?:pass|crt)$/;
const PGPASS_WILDCARD_PREFIX = "*:*:*:*:";

export class SourceLogins {
  readonly #directory: string;
  /** A random key for the hash in file names, so that a name reveals nothing about the password. */
  readonly #nameKey = randomBytes(16);
  /** How many programs use each password file. */
  readonly #userCounts = new Map<string, number>();

  /** Removes the files that the programs of an earlier supervisor have left behind. */
  constructor(stateDirectory: string) {
    this.#directory = stateDirectory;
    this.#removeAll(PROGRAM_FILE_PATTERN, []);
  }

  /**
   * Returns the paths of the WAL receiver's files. Their names contain the epoch, so that a WAL receiver with
   * an old connection string finds no password after a pledge.
   */
  receiverFiles(epoch: Epoch): CredentialFiles {
    return this.#filesNamed(`upstream-${epoch}`);
  }

  /**
   * Writes the WAL receiver's files for this epoch, and removes all its other files.
   * @param login undefined if the WAL receiver has no such login. The call then needs no disk space.
   */
  updateReceiverFiles(login: SourceLogin | undefined, epoch: Epoch): void {
    const wantedFiles = login === undefined ? [] : loginFileContentsOf(login, this.receiverFiles(epoch));
    this.#removeAll(
      RECEIVER_FILE_PATTERN,
      wantedFiles.map(([file]) => file),
    );
    for (const [file, text] of wantedFiles)
      if (!existsSync(file) || readFileSync(file, "utf8") !== text) writeDurably(file, text);
  }

  /**
   * Puts the password back into settings that were stored by `withoutPassword`. If the password file is gone,
   * the result differs from the desired settings, and the member sends those again.
   */
  withPassword(settings: ManagedSettings, epoch: Epoch): ManagedSettings {
    const { passwordFile } = this.receiverFiles(epoch);
    if (!existsSync(passwordFile)) return settings;
    const escaped = readFileSync(passwordFile, "utf8").slice(PGPASS_WILDCARD_PREFIX.length, -1);
    return withPasswordReplaced(settings, escaped.replace(/\\(.)/g, "$1"));
  }

  /**
   * Returns the paths of the files for a program such as `psql` or `pg_rewind`. The files exist only within
   * `withLoginFiles`.
   */
  programFiles({ password, caPem }: SourceLogin): CredentialFiles {
    const name = createHmac("sha256", this.#nameKey).update(JSON.stringify([password, caPem]));
    return this.#filesNamed(`source-${name.digest("hex").slice(0, 16)}`);
  }

  /**
   * Runs `work` while the login files for this server exist. If the server is a member of the cluster, no
   * files are needed.
   */
  async withLoginFiles<T>({ outside }: Pick<Upstream, "outside">, work: () => Promise<T>): Promise<T> {
    if (outside === undefined) return work();
    const files = this.programFiles(outside);
    const key = files.passwordFile;
    const otherUsers = this.#userCounts.get(key) ?? 0;
    this.#userCounts.set(key, otherUsers + 1);
    try {
      if (otherUsers === 0)
        for (const [file, text] of loginFileContentsOf(outside, files))
          writeFileSync(file, text, { mode: 0o600 });
      return await work();
    } finally {
      this.#userCounts.set(key, (this.#userCounts.get(key) ?? 1) - 1);
      if (this.#userCounts.get(key) === 0) {
        this.#userCounts.delete(key);
        for (const file of [files.passwordFile, files.caFile]) rmSync(file, { force: true });
      }
    }
  }

  #filesNamed(name: string): CredentialFiles {
    return externalServerFiles(join(this.#directory, `${name}.crt`), join(this.#directory, `${name}.pass`));
  }

  #removeAll(pattern: RegExp, retainedFiles: readonly string[]): void {
    for (const name of existsSync(this.#directory) ? readdirSync(this.#directory) : []) {
      const file = join(this.#directory, name);
      if (pattern.test(name) && !retainedFiles.includes(file)) rmSync(file, { force: true });
    }
  }
}

/** Returns the settings as they are stored, with an empty string in place of the source's password. */
export function withoutPassword(settings: ManagedSettings): ManagedSettings {
  return withPasswordReplaced(settings, "");
}

function withPasswordReplaced(settings: ManagedSettings, password: string): ManagedSettings {
  const { upstream } = settings;
  if (upstream?.outside?.password == null) return settings;
  return { ...settings, upstream: { ...upstream, outside: { ...upstream.outside, password } } };
}

function loginFileContentsOf(
  { password, caPem }: SourceLogin,
  { passwordFile, caFile }: CredentialFiles,
): readonly (readonly [file: string, text: string])[] {
  const line = `${PGPASS_WILDCARD_PREFIX}${password?.replace(/[\\:]/g, "\\$&")}\n`;
  return [
    ...(password === null ? [] : [[passwordFile, line] as const]),
    ...(caPem === undefined ? [] : [[caFile, caPem] as const]),
  ];
}
