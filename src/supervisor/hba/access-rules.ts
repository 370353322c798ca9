import { createHash } from "node:crypto";
import type { Log } from "../../base/log.ts";
import { type AccessTrial, describeFault } from "../../cluster/hba/access-trial.ts";
import { SECRET_OPTIONS } from "../../cluster/hba/hba-rule.ts";
import type { AccessLines } from "../../cluster/managed-settings.ts";
import type { AccessStatus } from "../../cluster/observation.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { removeLeftOverTrials, tryAccess, tryAccessUnconfigured } from "../../postgres/hba/access-trial.ts";
import { renderHba, renderIdent } from "../../postgres/hba/render-hba.ts";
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
interface Kept {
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
const PROVEN_MAX = 5_000;
/** An empty list of rules, with which no application can connect. */
const NOBODY: AccessLines = { revision: 0, hba: [], identMaps: [] };

/**
 * Decides which `pg_hba.conf` rules for applications PostgreSQL gets. It gets the desired rules once this
 * host's PostgreSQL has accepted them in a test, and the previous rules until then, because PostgreSQL does
 * not start with a file that it cannot parse.
 */
export class AccessRules {
  readonly #options: AccessRulesOptions;
  #kept: Kept;
  #isOwed = false;
  #trials: Promise<unknown> = Promise.resolve();

  constructor(options: AccessRulesOptions) {
    this.#options = options;
    const kept = readJson(options.paths.accessFile);
    const { version } = options.installation;
    const none: Kept = { version, proven: [], inForce: null, askedRevision: null, problem: null };
    // guacamole writes this file atomically, so its content is not validated.
    this.#kept = (kept.ok ? (kept.value as Kept | null) : null) ?? none;
    if (!kept.ok) {
      const taken = "applications are refused until the member sends the pg_hba.conf rules again";
      options.log.warn("supervisor.file.damaged", { message: kept.error, taken });
      this.#kept = { ...none, inForce: NOBODY, problem: `${kept.error}: ${taken}` };
      this.#isOwed = true;
    }
    removeLeftOverTrials(options.paths.stateDirectory);
  }

  /** True if the stored rules were lost to a damaged file, so that the member must send the rules again. */
  get isOwed(): boolean {
    return this.#isOwed;
  }

  get inForce(): AccessLines | null {
    return this.#kept.inForce;
  }

  get status(): AccessStatus {
    const { inForce, askedRevision, problem } = this.#kept;
    return { revision: inForce?.revision ?? null, askedRevision, problem };
  }

  /**
   * Switches to these rules if PostgreSQL accepts them. Otherwise the previous rules stay in effect, and
   * `status` reports the problem.
   */
  async settle(wanted: AccessLines | null): Promise<void> {
    const { inForce, problem } = this.#kept;
    if (problem === null && JSON.stringify(inForce) === JSON.stringify(wanted)) return;
    const isProven = wanted === null || this.#isProven(wanted);
    const why = isProven ? null : whyNot(await this.try(wanted));
    const askedRevision = wanted?.revision ?? null;
    this.#keep({ ...this.#kept, askedRevision, problem: why, ...(why === null ? { inForce: wanted } : {}) });
    this.#isOwed = false;
  }

  /**
   * Tests the rules in effect again unless this PostgreSQL version has accepted them, and falls back to the
   * default rules if it rejects them. Call this before PostgreSQL starts, because its version may have
   * changed.
   */
  async recheck(): Promise<void> {
    const { inForce } = this.#kept;
    if (inForce === null || this.#isProven(inForce)) return;
    const trial = await this.try(inForce);
    // If the test cannot run, the rules stay. They were accepted earlier, so they are most likely still
    // valid.
    if (trial.kind === "bad") this.#keep({ ...this.#kept, inForce: null, problem: whyNot(trial) });
  }

  /**
   * Replaces the secrets in the stored rules with a dummy value. The rules themselves stay, because without
   * them a later rule might admit more clients.
   */
  eraseSecrets(): void {
    const { inForce } = this.#kept;
    const erased = inForce && { ...inForce, hba: inForce.hba.map(withoutSecretOptions) };
    this.#keep({ ...this.#kept, proven: [], inForce: erased });
  }

  /** Lets PostgreSQL test the rules, without applying them. Tests run one at a time. */
  try(lines: AccessLines, isUnconfigured = false): Promise<AccessTrial> {
    const trial = this.#trials.then(() => this.#try(lines, isUnconfigured));
    this.#trials = trial.catch(() => undefined);
    return trial;
  }

  async #try(lines: AccessLines, isUnconfigured: boolean): Promise<AccessTrial> {
    const { paths, installation, superuserSystemUsers } = this.#options;
    const { version, binDirectory } = installation;
    const trial = await (isUnconfigured ? tryAccessUnconfigured : tryAccess)({
      ...paths,
      binDirectory,
      version,
      workDirectory: paths.stateDirectory,
      hba: renderHba(lines),
      ident: renderIdent(superuserSystemUsers, [], lines),
    });
    if (trial.kind === "good") {
      const before = this.#kept.version === version ? this.#kept.proven : [];
      const proven = [...new Set([...hashesOf(lines), ...before])].slice(0, PROVEN_MAX);
      this.#keep({ ...this.#kept, version, proven });
    }
    return trial;
  }

  /**
   * Checks whether this PostgreSQL version has accepted every line before. Lines are independent, so a line
   * that was accepted in one file is valid in any other.
   */
  #isProven(lines: AccessLines): boolean {
    const { version, proven } = this.#kept;
    return (
      version === this.#options.installation.version && hashesOf(lines).every((hash) => proven.includes(hash))
    );
  }

  #keep(kept: Kept): void {
    if (JSON.stringify(kept) === JSON.stringify(this.#kept)) return;
    this.#kept = kept;
    writeDurably(this.#options.paths.accessFile, `${JSON.stringify(kept)}\n`);
  }
}

function whyNot(trial: AccessTrial): string | null {
  if (trial.kind === "good") return null;
  if (trial.kind === "untried")
    return `the new pg_hba.conf rules could not be checked on this host, so the old ones stay in effect: ${trial.why}`;
  const [first] = trial.faults;
  const what = first === undefined ? "" : `: ${describeFault(first)}`;
  return `PostgreSQL ${trial.version} rejects the new pg_hba.conf rules, so the old ones stay in effect${what}`;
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
