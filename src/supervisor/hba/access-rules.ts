import { createHash } from "node:crypto";
import type { Log } from "../../base/log.ts";
import { type AccessTestResult, describeFault } from "../../cluster/hba/access-test-result.ts";
import { SECRET_OPTIONS } from "../../cluster/hba/hba-rule.ts";
import type { AccessLines } from "../../cluster/managed-settings.ts";
import type { AccessStatus } from "../../cluster/observation.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { renderHba, renderIdent } from "../../postgres/hba/render-hba.ts";
import {
  removeLeftoverTestDirectories,
  testAccessRules,
  testAccessRulesUnconfigured,
} from "../../postgres/hba/validate-access.ts";
import type { Installation } from "../../postgres/versions.ts";
import { readJson } from "../json-file.ts";
import type { StatePaths } from "../state-directory.ts";

export interface AccessRulesOptions {
  readonly paths: StatePaths;
  readonly installation: Installation;
  readonly superuserSystemUsers: readonly string[];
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
  /** The revision of the rules that the member requested last, whether or not they were accepted. */
  readonly askedRevision: number | null;
  /** The reason why the desired rules are not in effect, or null if they are. */
  readonly problem: string | null;
}

/** The maximum number of accepted lines that are remembered, and therefore not tested again. */
const ACCEPTED_LINES_MAX = 5_000;
/** An empty list of rules, with which no application can connect. */
const NO_RULES: AccessLines = { revision: 0, hba: [], identMaps: [] };

/**
 * Decides which `pg_hba.conf` rules for applications PostgreSQL gets. It gets the desired rules once this
 * host's PostgreSQL has accepted them in a test, and the previous rules until then, because PostgreSQL does
 * not start with a file that it cannot parse.
 */
export class AccessRules {
  readonly #options: AccessRulesOptions;
  #stored: StoredAccess;
  #needsResend = false;
  #testQueue: Promise<unknown> = Promise.resolve();

  constructor(options: AccessRulesOptions) {
    this.#options = options;
    const stored = readJson(options.paths.accessFile);
    const { version } = options.installation;
    const initialState: StoredAccess = {
      version,
      proven: [],
      inForce: null,
      askedRevision: null,
      problem: null,
    };
    // guacamole writes this file atomically, so its content is not validated.
    this.#stored = (stored.ok ? (stored.value as StoredAccess | null) : null) ?? initialState;
    if (!stored.ok) {
      const taken = "applications are refused until the member sends the pg_hba.conf rules again";
      options.log.warn("supervisor.file.damaged", { message: stored.error, taken });
      this.#stored = { ...initialState, inForce: NO_RULES, problem: `${stored.error}: ${taken}` };
      this.#needsResend = true;
    }
    removeLeftoverTestDirectories(options.paths.stateDirectory);
  }

  /** True if the stored rules were lost to a damaged file, so that the member must send the rules again. */
  get needsResend(): boolean {
    return this.#needsResend;
  }

  get inForce(): AccessLines | null {
    return this.#stored.inForce;
  }

  get status(): AccessStatus {
    const { inForce, askedRevision, problem } = this.#stored;
    return { revision: inForce?.revision ?? null, askedRevision, problem };
  }

  /**
   * Switches to these rules if PostgreSQL accepts them. Otherwise the previous rules stay in effect, and
   * `status` reports the problem.
   */
  async applyIfAccepted(wanted: AccessLines | null): Promise<void> {
    const { inForce, problem } = this.#stored;
    if (problem === null && JSON.stringify(inForce) === JSON.stringify(wanted)) return;
    const isKnownValid = wanted === null || this.#wereAllLinesAccepted(wanted);
    const why = isKnownValid ? null : whyNotApplied(await this.test(wanted), inForce);
    const askedRevision = wanted?.revision ?? null;
    this.#store({
      ...this.#stored,
      askedRevision,
      problem: why,
      ...(why === null ? { inForce: wanted } : {}),
    });
    this.#needsResend = false;
  }

  /**
   * Tests the rules in effect again unless this PostgreSQL version has accepted them, and falls back to the
   * default rules if it rejects them. Call this before PostgreSQL starts, because its version may have
   * changed.
   */
  async recheck(): Promise<void> {
    const { inForce } = this.#stored;
    if (inForce === null || this.#wereAllLinesAccepted(inForce)) return;
    const result = await this.test(inForce);
    // If the test cannot run, the rules stay. They were accepted earlier, so they are most likely still
    // valid.
    if (result.kind === "bad")
      this.#store({ ...this.#stored, inForce: null, problem: whyNotApplied(result, null) });
  }

  /**
   * Replaces the secrets in the stored rules with a dummy value. The rules themselves stay, because without
   * them a later rule might admit more clients.
   */
  eraseSecrets(): void {
    const { inForce } = this.#stored;
    const erased = inForce && { ...inForce, hba: inForce.hba.map(withoutSecretOptions) };
    this.#store({ ...this.#stored, proven: [], inForce: erased });
  }

  /** Lets PostgreSQL test the rules, without applying them. Tests run one at a time. */
  test(lines: AccessLines, isUnconfigured = false): Promise<AccessTestResult> {
    const result = this.#testQueue.then(() => this.#runTest(lines, isUnconfigured));
    this.#testQueue = result.catch(() => undefined);
    return result;
  }

  async #runTest(lines: AccessLines, isUnconfigured: boolean): Promise<AccessTestResult> {
    const { paths, installation, superuserSystemUsers } = this.#options;
    const { version, binDirectory } = installation;
    const result = await (isUnconfigured ? testAccessRulesUnconfigured : testAccessRules)({
      ...paths,
      binDirectory,
      version,
      workDirectory: paths.stateDirectory,
      hba: renderHba(lines),
      ident: renderIdent(superuserSystemUsers, [], lines),
    });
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

/** @param inForce the rules that PostgreSQL gets instead, or null for the default rules. */
function whyNotApplied(result: AccessTestResult, inForce: AccessLines | null): string | null {
  if (result.kind === "good") return null;
  const consequence = inForce === null ? "the default rules are in effect" : "the old ones stay in effect";
  if (result.kind === "untried")
    return `the new pg_hba.conf rules could not be checked on this host, so ${consequence}: ${result.why}`;
  const [first] = result.faults;
  const faultText = first === undefined ? "" : `: ${describeFault(first)}`;
  return `PostgreSQL ${result.version} rejects the new pg_hba.conf rules, so ${consequence}${faultText}`;
}

function hashesOf({ hba, identMaps }: AccessLines): readonly string[] {
  const isRule = (line: string) => line !== "" && !line.startsWith("#");
  const lines = [...hba.filter(isRule), ...identMaps.map((line) => `ident ${line}`)];
  return lines.map((line) => createHash("sha256").update(line).digest("base64").slice(0, 16));
}

function withoutSecretOptions(line: string): string {
  return line.replace(/(?:"[^"]*"|[^\s"])+/g, (token) => {
    const name = /^"?(\w+)=/.exec(token)?.[1] ?? "";
    return SECRET_OPTIONS.has(name) ? `${name}=erased` : token;
  });
}
