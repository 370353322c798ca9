/**
 * Finds the roles whose logins to the pooler have failed. PgBouncer has no counter for failed logins, so they
 * are read from its log.
 */
import { open, stat } from "node:fs/promises";
import type { Pool } from "../../cluster/pooler/pooler.ts";

/**
 * The most bytes that one call reads, from the end of the log. Skipping the rest is harmless, because a
 * client that keeps trying shows up in one of the next calls.
 */
const READ_BYTES_MAX = 256 * 1024;
const FAILED_LOGIN_LINE =
  / C-0x[0-9a-f]+: (.*)@[^@ ]+ pooler error: (?:SASL|password) authentication failed$/gm;

export class FailedLogins {
  readonly #logFile: string;
  #readOffset = 0;
  /**
   * The pools (`database/role`) whose failures the previous call found. They are matched once more, because
   * that call's list of pools may have been older than the log.
   */
  #previousFailures: readonly (string | undefined)[] = [];

  constructor(logFile: string) {
    this.#logFile = logFile;
  }

  /**
   * Returns the roles of those pools that have had a failed login in the lines read by this call or the
   * previous one. A role that exists has a pool from its first login attempt on.
   * @throws {Error} if the log cannot be read.
   */
  async rolesAmong(pools: readonly Pool[]): Promise<readonly string[]> {
    if (pools.length === 0) return [];
    const newFailures = [...(await this.#readNewText()).matchAll(FAILED_LOGIN_LINE)].map(([, pool]) => pool);
    const failedPools = new Set([...this.#previousFailures, ...newFailures]);
    this.#previousFailures = newFailures;
    return pools
      .filter(({ database, role }) => failedPools.has(`${database}/${role}`))
      .map(({ role }) => role);
  }

  async #readNewText(): Promise<string> {
    const size = await stat(this.#logFile).then(
      (stats) => stats.size,
      (error: NodeJS.ErrnoException) => (error.code === "ENOENT" ? 0 : Promise.reject(error)),
    );
    // A log that has shrunk was rotated.
    const from = Math.max(this.#readOffset > size ? 0 : this.#readOffset, size - READ_BYTES_MAX);
    this.#readOffset = size;
    if (from === size) return "";
    await using file = await open(this.#logFile);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(size - from), 0, size - from, from);
    return buffer.toString("utf8", 0, bytesRead);
  }
}
