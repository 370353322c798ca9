/** What a route has set up, in the same form for hosts, containers and pods. The laws know nothing else about the route. */
import type { ClusterStory } from "../cluster-story.ts";
import { bareEnvironment, type Run } from "../tested-binary.ts";

/** A place in the network. */
export interface Endpoint {
  readonly address: string;
  /** Put before a program of this machine, it runs that program in the place's network namespace. */
  readonly enter: readonly string[];
}

export interface DeployedHost extends Endpoint {
  /** The member's name. */
  readonly name: string;
  /** The DNS name that the member advertises. Absent if it advertises its address. */
  readonly dnsName?: string;
  /** Runs a script beside PostgreSQL, as its system user. There `guacamole` and `psql` reach this host's member and server. */
  shell(script: string): Promise<Run>;
}

export interface Deployment {
  readonly hosts: readonly DeployedHost[];
  /** Where the applications run. No partition separates it from a host. */
  readonly outside: Endpoint;
  /** The directory that all hosts share. Its subdirectory `base` is their `backup-dir`, and `wal` is empty. */
  readonly storage: string;
  /** Set if the cluster has kept the `pg_hba.conf` rules of an adopted server, which admit plain text. */
  readonly hasAdoptedRules?: true;
}

/**
 * A way to a cluster that the manual describes. It chooses nothing that has a default. Besides names, addresses and paths it only turns the poolers on,
 * and supplies storage for backups, because neither exists otherwise.
 */
export interface Route<Story extends ClusterStory> {
  readonly title: string;
  /** Why the route cannot be taken on this machine, or null. */
  readonly refusal: string | null;
  make(): Story;
  setUp(story: Story): Promise<Deployment>;
}

/** Returns what a command has printed. @throws {Error} if it has failed. */
export function outputOf(what: string, { exitCode, stdout, stderr }: Run): string {
  if (exitCode !== 0) throw new Error(`${what} ended with ${exitCode}: ${stdout}${stderr}`);
  return stdout.trim();
}

export async function succeedOn(host: DeployedHost, script: string): Promise<string> {
  return outputOf(`${host.name}: ${script}`, await host.shell(script));
}

/** Runs a program of this machine to its end. */
export async function runCommand(command: readonly string[]): Promise<Run> {
  const env = bareEnvironment();
  const child = Bun.spawn([...command], { cwd: "/", env, stdin: "ignore", stdout: "pipe", stderr: "pipe" });
  const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { exitCode: await child.exited, stdout, stderr };
}
