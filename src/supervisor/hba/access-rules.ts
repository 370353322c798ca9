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

interface Kept {
  /** The PostgreSQL version that accepted the lines of `proven`. */
  readonly version: string;
  /** Hashes of accepted lines. */
  readonly proven: readonly string[];
  /** Null: guacamole's defaults. */
  readonly inForce: AccessLines | null;
  /** The revision of the last request. */
  readonly askedRevision: number | null;
  /** Why the desired rules are not in force. Null: they are. */
  readonly problem: string | null;
}

/** Accepted lines are not checked again. Beyond this number they are forgotten. */
const PROVEN_MAX = 5_000;
const NOBODY: AccessLines = { revision: 0, hba: [], identMaps: [] };

/**
 * Decides which rules for applications PostgreSQL gets: the desired ones once this host's PostgreSQL has accepted them, and until then
 * the old ones. With a file that it cannot read, PostgreSQL would not start.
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
    // Written atomically by guacamole.
    this.#kept = (kept.ok ? (kept.value as Kept | null) : null) ?? none;
    if (!kept.ok) {
      const taken = "applications are refused until the member sends the pg_hba.conf rules again";
      options.log.warn("supervisor.file.damaged", { message: kept.error, taken });
      this.#kept = { ...none, inForce: NOBODY, problem: `${kept.error}: ${taken}` };
      this.#isOwed = true;
    }
    removeLeftOverTrials(options.paths.stateDirectory);
  }

  /** The rules in force are unknown, so the member must send them again. */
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

  /** Uses these rules if PostgreSQL accepts them. Otherwise the old ones stay, and the problem is reported. */
  async settle(wanted: AccessLines | null): Promise<void> {
    const { inForce, problem } = this.#kept;
    if (problem === null && JSON.stringify(inForce) === JSON.stringify(wanted)) return;
    const isProven = wanted === null || this.#isProven(wanted);
    const why = isProven ? null : whyNot(await this.try(wanted));
    const askedRevision = wanted?.revision ?? null;
    this.#keep({ ...this.#kept, askedRevision, problem: why, ...(why === null ? { inForce: wanted } : {}) });
    this.#isOwed = false;
  }

  /** Call it before PostgreSQL starts: it may have another version than the one that accepted the rules. */
  async recheck(): Promise<void> {
    const { inForce } = this.#kept;
    if (inForce === null || this.#isProven(inForce)) return;
    const trial = await this.try(inForce);
    // Rules that cannot be checked now were accepted earlier, and most likely are again.
    if (trial.kind === "bad") this.#keep({ ...this.#kept, inForce: null, problem: whyNot(trial) });
  }

  /** A rule that has a password stays, with a wrong one: without the rule, a later one might let more in. */
  eraseSecrets(): void {
    const { inForce } = this.#kept;
    const erased = inForce && { ...inForce, hba: inForce.hba.map(withoutSecretOptions) };
    this.#keep({ ...this.#kept, proven: [], inForce: erased });
  }

  /** Lets PostgreSQL check the rules, without using them. One check at a time. */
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

  /** Each line stands alone: a line that was accepted in one file is accepted in another. */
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
