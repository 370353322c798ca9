import { createHash } from "node:crypto";
import type { Clock } from "../../base/clock.ts";
import { isSameJson } from "../../base/json-hash.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { type AccessTestResult, replaceSecretOptions } from "../../cluster/hba/access-test-result.ts";
import { chooseRules, closeRejectedLines } from "../../cluster/hba/choose-rules.ts";
import type { AccessLines } from "../../cluster/managed-settings.ts";
import type { AccessStatus } from "../../cluster/observation.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { renderHba, renderIdent } from "../../postgres/hba/render-hba.ts";
import {
  type AccessTestOptions,
  HURRIED_TEST_MS_MAX,
  removeLeftoverTestDirectories,
  testAccessRules,
  testAccessRulesUnconfigured,
} from "../../postgres/hba/validate-access.ts";
import type { Installation } from "../../postgres/versions.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";

export interface AccessRulesOptions {
  readonly paths: StatePaths;
  readonly installation: Installation;
  readonly superuserSystemUsers: readonly string[];
  /** Writes the rules in force into PostgreSQL's files and reloads them, after a test that was tried again. */
  readonly install: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** The state of `AccessRules`, which is stored in `accessFile`. */
interface StoredAccess {
  /** The PostgreSQL version that accepted the lines in `proven`. */
  readonly version: string;
  /** The hashes of the lines that PostgreSQL has accepted. */
  readonly proven: readonly string[];
  /** The rules that PostgreSQL is given, or null for guacamole's default rules. */
  readonly inForce: AccessLines | null;
  /** True if `inForce` is a narrower form of a list that PostgreSQL has rejected. */
  readonly isPartial?: boolean;
  /** The revision of the rules that the member requested last, whether or not they were accepted. */
  readonly askedRevision: number | null;
  /** The reason why the desired rules are not known to be in effect, or null if they are. */
  readonly problem: string | null;
}

/** The maximum number of accepted lines that are remembered, and therefore not tested again. */
const ACCEPTED_LINES_MAX = 5_000;
/** The pause before a test is tried again. It doubles each time, up to the maximum. */
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 30_000;

/**
 * Keeps the `pg_hba.conf` rules for applications that PostgreSQL gets. This host's PostgreSQL tests the desired
 * rules first, because it does not start with a file that it cannot parse. `chooseRules` says what it gets if
 * the test fails.
 */
export class AccessRules {
  readonly #options: AccessRulesOptions;
  #stored: StoredAccess;
  /** The desired rules, or null for the default rules. */
  #wanted: AccessLines | null = null;
  /** Aborts the retries. Null unless the test of the desired rules is being tried again. */
  #retries: AbortController | null = null;
  #testQueue: Promise<unknown> = Promise.resolve();

  constructor(options: AccessRulesOptions) {
    this.#options = options;
    const { paths, installation, log } = options;
    const assumption = "the pg_hba.conf rules are taken from the stored settings";
    // guacamole writes this file atomically, so its content is not validated.
    this.#stored = readJsonOrWarn<StoredAccess>(paths.accessFile, log, assumption) ?? {
      version: installation.version,
      proven: [],
      inForce: null,
      askedRevision: null,
      problem: null,
    };
    removeLeftoverTestDirectories(paths.stateDirectory);
  }

  get inForce(): AccessLines | null {
    return this.#stored.inForce;
  }

  get status(): AccessStatus {
    const { inForce, isPartial, askedRevision, problem } = this.#stored;
    return { revision: inForce?.revision ?? null, askedRevision, problem, ...(isPartial && { isPartial }) };
  }

  /**
   * Continues with the rules of the settings that an earlier supervisor process has stored. Call this before
   * the files are first written. It replaces default rules that were not asked for: `accessFile` may be lost, or
   * may record a fallback to them.
   */
  resume(configured: AccessLines | null): void {
    const { inForce, problem } = this.#stored;
    const wanted = problem === null ? (inForce ?? configured) : (configured ?? inForce);
    this.#wanted = wanted;
    if (wanted === null || (inForce !== null && problem === null)) return;
    if (inForce === null) {
      const untried = { kind: "untried", why: "the supervisor has just started" } as const;
      const chosen = chooseRules(wanted, untried, null, null);
      // This is not stored, so that a full disk cannot keep the supervisor from starting.
      this.#stored = { ...this.#stored, ...chosen, askedRevision: wanted.revision };
    }
    this.#startRetries(wanted);
  }

  /** Switches to these rules if PostgreSQL accepts them. Otherwise `status` reports the problem. */
  async applyIfAccepted(wanted: AccessLines | null): Promise<void> {
    const isSettled = this.#stored.problem === null && isSameJson(this.#stored.inForce, wanted);
    if (isSameJson(this.#wanted, wanted) && (isSettled || this.#retries !== null)) return;
    this.#stopRetries();
    this.#wanted = wanted;
    if (wanted === null)
      this.#store({ ...this.#stored, inForce: null, isPartial: false, askedRevision: null, problem: null });
    else await this.#testAndChoose(wanted, HURRIED_TEST_MS_MAX);
  }

  /**
   * Tests the desired rules unless this PostgreSQL version has accepted them. Call this before PostgreSQL
   * starts, because its version may have changed, or an earlier test may have lacked the data.
   */
  async recheck(): Promise<void> {
    if (this.#wanted !== null) await this.#testAndChoose(this.#wanted);
  }

  /** Ends the retries, and discards the result of a test that is still running. */
  close(): void {
    this.#stopRetries();
    this.#wanted = null;
  }

  /**
   * Replaces the secrets in the stored rules with a dummy value. The rules themselves stay, because without
   * them a later rule might admit more clients.
   */
  eraseSecrets(): void {
    const { inForce } = this.#stored;
    this.#stopRetries();
    const erase = (line: string) => replaceSecretOptions(line, "erased");
    this.#wanted = inForce && { ...inForce, hba: inForce.hba.map(erase) };
    this.#store({ ...this.#stored, proven: [], inForce: this.#wanted, problem: null });
  }

  /** Lets PostgreSQL test the rules, without applying them. These tests run one at a time. */
  test(lines: AccessLines, isUnconfigured: boolean): Promise<AccessTestResult> {
    const test = isUnconfigured ? testAccessRulesUnconfigured : testAccessRules;
    const result = this.#testQueue.then(() => this.#runTest(test, lines));
    this.#testQueue = result.catch(() => undefined);
    return result;
  }

  async #testAndChoose(wanted: AccessLines, deadlineMs?: number): Promise<void> {
    const result = await this.#verdictOn(wanted, deadlineMs);
    const { inForce, isPartial = false, problem } = this.#stored;
    const isSame = isSameJson(inForce, wanted);
    // Rules that an earlier version has accepted are most likely still valid.
    if (result.kind === "untried" && isSame && problem === null) return;
    const mayStay =
      inForce !== null &&
      !isSame &&
      (result.kind !== "bad" || (await this.#verdictOn(inForce, deadlineMs)).kind !== "bad");
    const closed = result.kind === "bad" ? closeRejectedLines(wanted, result.faults) : null;
    const isClosedValid = closed !== null && (await this.#verdictOn(closed, deadlineMs)).kind === "good";
    if (wanted !== this.#wanted) return;
    const previous = mayStay ? { inForce, isPartial } : null;
    const chosen = chooseRules(wanted, result, previous, isClosedValid ? closed : null);
    this.#store({ ...this.#stored, ...chosen, askedRevision: wanted.revision });
    if (result.kind === "untried") this.#startRetries(wanted);
    else this.#stopRetries();
  }

  #startRetries(wanted: AccessLines): void {
    if (this.#retries !== null) return;
    this.#retries = new AbortController();
    void this.#retry(wanted, this.#retries.signal);
  }

  #stopRetries(): void {
    this.#retries?.abort();
    this.#retries = null;
  }

  async #retry(wanted: AccessLines, signal: AbortSignal): Promise<void> {
    const { clock, install, log } = this.#options;
    for (let pauseMs = RETRY_MS_MIN; !signal.aborted; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
      try {
        await clock.sleep(pauseMs, signal);
        const before = this.#stored.inForce;
        // The choice takes effect even if it could not be stored.
        await this.#testAndChoose(wanted).finally(() => {
          if (!isSameJson(before, this.#stored.inForce)) install();
        });
      } catch (error) {
        if (error !== signal.reason) log.warn("supervisor.rules.not-installed", { why: messageOf(error) });
      }
    }
  }

  /** Returns PostgreSQL's verdict on the rules. It needs no test if it has accepted each line before. */
  async #verdictOn(lines: AccessLines, deadlineMs: number | undefined): Promise<AccessTestResult> {
    if (this.#wereAllLinesAccepted(lines)) return { kind: "good", version: this.#stored.version };
    return this.#runTest((options) => testAccessRules(options, deadlineMs), lines);
  }

  async #runTest(
    test: (options: AccessTestOptions) => Promise<AccessTestResult>,
    lines: AccessLines,
  ): Promise<AccessTestResult> {
    const { paths, installation, superuserSystemUsers } = this.#options;
    const { version, binDirectory } = installation;
    const result = await test({
      ...paths,
      binDirectory,
      version,
      workDirectory: paths.stateDirectory,
      hba: renderHba(lines),
      ident: renderIdent(superuserSystemUsers, [], lines),
    }).catch((error: unknown): AccessTestResult => ({ kind: "untried", why: messageOf(error) }));
    if (result.kind === "good") {
      const previouslyAccepted = this.#stored.version === version ? this.#stored.proven : [];
      const proven = [...new Set([...hashesOf(lines), ...previouslyAccepted])].slice(0, ACCEPTED_LINES_MAX);
      this.#store({ ...this.#stored, version, proven });
    }
    return result;
  }

  /**
   * Checks whether this PostgreSQL version has accepted every line before. Lines are independent, so a line
   * that was accepted in one file is valid in any other.
   */
  #wereAllLinesAccepted(lines: AccessLines): boolean {
    const { version, proven } = this.#stored;
    return (
      version === this.#options.installation.version && hashesOf(lines).every((hash) => proven.includes(hash))
    );
  }

  #store(stored: StoredAccess): void {
    if (JSON.stringify(stored) === JSON.stringify(this.#stored)) return;
    this.#stored = stored;
    writeDurably(this.#options.paths.accessFile, `${JSON.stringify(stored)}\n`);
  }
}

function hashesOf({ hba, identMaps }: AccessLines): readonly string[] {
  const isRule = (line: string) => line !== "" && !line.startsWith("#");
  const lines = [...hba.filter(isRule), ...identMaps.map((line) => `ident ${line}`)];
  return lines.map((line) => createHash("sha256").update(line).digest("base64").slice(0, 16));
}
