import type { SpecForm } from "../../api/spec/spec-form.ts";
import type { Clock } from "../../base/clock.ts";
import type { Result } from "../../base/result.ts";
import type { MemberFiles } from "../../cluster/monitoring/support-files.ts";
import type { Released } from "../adopt/released.ts";
import type { HostFinding } from "../members/host-finding.ts";
import type { RecoverPorts } from "../members/recover-ports.ts";
import type { Terminal } from "../program/terminal.ts";

/** Everything that the command line needs from the rest of the program. `main` supplies it. */
export interface CliPorts {
  readonly version: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly terminal: Terminal;
  readonly clock: Clock;
  /** Aborted by Ctrl-C. Ends `--watch` and `--follow`. */
  readonly interrupted: AbortSignal;
  /**
   * Aborted when the reader of standard output has ended, like `head`. Called by commands that print until they are
   * stopped.
   */
  readerGone(): AbortSignal;
  /** Told of each change that the command makes. `runCommandLine` supplies it, for the exit code. */
  readonly onChange?: () => void;
  /** Keeps words for standard error until the command has succeeded. `runCommandLine` supplies it. */
  readonly tellOnSuccess?: (words: string) => void;
  /** A new UUID, for an Idempotency-Key. */
  newId(): string;
  /** Path of the API's Unix socket, from a member's configuration file. */
  socketPathOf(configPath: string): Promise<Result<string, string>>;
  /** The user's file with several clusters. */
  readClusters(): Promise<Result<ClustersFile, string>>;
  /** The form of a spec file. It comes with the API's libraries, which other commands do not wait for. */
  specForm(): Promise<SpecForm>;
  /** Asks a question on the terminal. Null: the input has ended. */
  readLine(question: string): Promise<string | null>;
  /** The same, without showing the answer. */
  readSecret(question: string): Promise<string | null>;
  /** Asks for a new secret. On a terminal it asks twice. */
  readNewSecret(question: string): Promise<string | null>;
  /**
   * Resolves when Enter is pressed on the terminal, or when the signal is aborted. Consumes no input that was typed
   * for others.
   */
  enterPressed(until: AbortSignal): Promise<void>;
  /** Opens a text in the user's editor. Null: the editor failed. */
  edit(text: string): Promise<string | null>;
  /** Creates a certificate request for a key; `presentKeyPem` null: for a new key. @throws for an invalid key. */
  certificateRequest(
    commonName: string,
    presentKeyPem: string | null,
  ): Promise<{ readonly privateKeyPem: string; readonly csrPem: string }>;
  /** The offline tools. */
  readonly recover: RecoverPorts;
  /** Checks whether a member can run on this host. Changes nothing. `configPath` null: the default. */
  examineHost(configPath: string | null): Promise<readonly HostFinding[]>;
  /** This host's files for a support bundle. `configPath` null: the default. Null: no member is set up here. */
  readHostFiles(configPath: string | null): Promise<MemberFiles | null>;
  /** Makes this host's PostgreSQL a plain one. `configPath` null: the default. */
  release(configPath: string | null, onChange?: () => void): Promise<Result<Released, string>>;
  /** Ends this host's PgBouncer. `configPath` null: the default. */
  stopPooler(configPath: string | null): Promise<Result<{ readonly wasRunning: boolean }, string>>;
  /** The orderly end of this host. `cancel` tells whether there was one. */
  readonly shutdown: {
    run(request: ShutdownRequest): Promise<ShutdownOutcome>;
    cancel(host: HostToEnd): Promise<Result<boolean, string>>;
  };
  /** These resolve with the process's exit code. */
  accessLocally(options: LocalAccessOptions): Promise<number>;
  run(options: RunOptions): Promise<number>;
  supervise(options: SuperviseOptions): Promise<number>;
  demo(options: DemoOptions): Promise<number>;
}

export interface ClustersFile {
  readonly path: string;
  /** The file's content: one table for each cluster. */
  readonly clusters: Readonly<Record<string, unknown>>;
}

/** Superuser access on this host, without a member. */
export interface LocalAccessOptions {
  /** Null: the default configuration. */
  readonly configPath: string | null;
  readonly reason: string;
  /** Null: the name of the system user. */
  readonly who: string | null;
  /** If PostgreSQL is stopped, it may be started as a standby. */
  readonly mayStart: boolean;
  /** Arguments for psql. */
  readonly arguments: readonly string[];
}

export interface HostToEnd {
  /** Null: the default configuration. */
  readonly configPath: string | null;
  /** Null: the configuration names it. */
  readonly supervisorSocket: string | null;
}

export interface ShutdownRequest extends HostToEnd {
  readonly withinMs: number;
  readonly drainMs: number | undefined;
  readonly isFinal: boolean;
  /** Gets a sentence for each wait. */
  readonly tell: (sentence: string) => void;
}

/** `older`: the supervisor knows no such end. */
export type ShutdownOutcome =
  | { readonly kind: "done" | "usage" | "unreachable" | "failed" | "unknown"; readonly text: string }
  | { readonly kind: "older" };

export interface RunOptions {
  /** Null: the default configuration. */
  readonly configPath: string | null;
}

export interface SuperviseOptions {
  readonly socketPath: string;
  readonly dataDir: string;
  /** Null: searched in the usual places. */
  readonly binDir: string | null;
  /** The supervisor is the entry point of a container, which ends together with it. */
  readonly isContainer: boolean;
  readonly stopSeconds: number;
  readonly watchdog: { readonly mode: string; readonly device: string };
  /** Replaces a supervisor of another release. */
  readonly isReplacement: boolean;
}

export interface DemoOptions {
  readonly isKept: boolean;
  /** Prints lines instead of a live table. */
  readonly isPlain: boolean;
  /** How long the write load runs between the two failures. */
  readonly seconds: number;
  /** The directory of PostgreSQL's programs. Null: searched in the usual places. */
  readonly binDir: string | null;
  /** PgBouncer's program. Null: searched in the usual places, and done without if there is none. */
  readonly pgbouncer: string | null;
}
