/** What an operator does in an upgrade and on the way back: the binary is replaced, and one member after the other is started again. */
import { expect } from "bun:test";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { LocalMember, MemberHost } from "../../../src/demo/local-cluster.ts";
import { sendSignal } from "../../../src/system/own-processes.ts";
import { type ClusterLife, socketOf } from "../cluster-life.ts";
import { bareEnvironment, type Run, runBinary, testedBinary } from "../tested-binary.ts";
import { wording } from "../wording/wording.ts";
import { type InstalledBinary, releaseOf, testedRelease } from "./installed-binary.ts";
import { releasedBinary } from "./released-binary.ts";
import type { Release } from "./releases.ts";

export function postmastersOf({ cluster }: ClusterLife): readonly (number | null)[] {
  return cluster.members.map((member) => cluster.postmasterPid(member));
}

export async function stopMember(member: LocalMember): Promise<void> {
  member.process?.kill("SIGTERM");
  await member.process?.exited;
}

/** These members and their supervisors go over to a release, one after another, and no PostgreSQL restarts. Null: to this build. */
export async function moveMembers(
  life: ClusterLife,
  installed: InstalledBinary,
  release: Release | null,
  members: readonly LocalMember[],
  untilSound: () => Promise<unknown> = () => life.untilWhole(),
): Promise<void> {
  const binary = release === null ? testedBinary() : releasedBinary(release);
  await moveMembersTo(life, installed, binary, members, untilSound);
}

/** The same for any binary. */
export async function moveMembersTo(
  life: ClusterLife,
  installed: InstalledBinary,
  binary: string,
  members: readonly LocalMember[],
  untilSound: () => Promise<unknown> = () => life.untilWhole(),
): Promise<void> {
  const postmasters = postmastersOf(life);
  expect(postmasters).not.toContain(null);
  installed.replace(binary);
  const name = await releaseOf(binary);
  for (const member of members) {
    await stopMember(member);
    await life.cluster.start(member);
    await life.untilOfRelease(member, name);
    await untilSound();
  }
  expect(postmastersOf(life)).toEqual(postmasters);
}

/** A command of the release's own command line on the primary's host, where it must succeed. @returns what it printed. */
export async function commandOf(
  release: Release,
  life: ClusterLife,
  ...args: readonly string[]
): Promise<string> {
  const socket = socketOf(await life.primary());
  const { exitCode, stdout, stderr } = await runBinary(releasedBinary(release), ...args, "--socket", socket);
  if (exitCode !== 0)
    throw new Error(`'guacamole ${args.join(" ")}' of ${release.version} ended with ${exitCode}: ${stderr}`);
  return stdout;
}

/** Finishes the upgrade, and shows on one member that there is no way back any more. It runs this build again afterwards. */
export async function finishUpgrade(
  life: ClusterLife,
  installed: InstalledBinary,
  from: Release,
  member: LocalMember,
): Promise<void> {
  await life.until("the status says that the way back is open", async () =>
    (await life.ask(member, "status")).stdout.includes(
      wording("every-member-is-upgraded-downgrade-is-possible"),
    ),
  );
  const finished = await life.ask(member, "upgrade", "finish", "--output", "json");
  expect(JSON.parse(finished.stdout)).toMatchObject({ featureLevel: FEATURE_LEVEL, finishesAt: null });
  await life.untilWhole();
  installed.replace(releasedBinary(from));
  await stopMember(member);
  const old = Bun.spawn([...member.host.enter, installed.path, "run", "--config", member.configPath], {
    env: bareEnvironment(),
    stdout: "ignore",
    stderr: "pipe",
  });
  expect(await old.stderr.text()).toContain(`feature level ${FEATURE_LEVEL}`);
  expect(await old.exited).not.toBe(0);
  installed.replace(testedBinary());
  await life.cluster.start(member);
  await life.untilWhole();
}

/** Stops the member, its supervisor and PostgreSQL, as `upgrade migrate` demands. A pooler is left running. */
export async function stopHost(life: ClusterLife, member: LocalMember): Promise<void> {
  await stopMember(member);
  await endProcess(life, `the supervisor of ${member.name}`, "SIGTERM", () =>
    life.cluster.supervisorPid(member),
  );
  await endProcess(life, `the PostgreSQL of ${member.name}`, "SIGINT", () =>
    life.cluster.postmasterPid(member),
  );
}

async function endProcess(
  life: ClusterLife,
  name: string,
  signal: NodeJS.Signals,
  pidOf: () => number | null,
): Promise<void> {
  const pid = pidOf();
  if (pid !== null) sendSignal(pid, signal);
  await life.until(`${name} has ended`, async () => pidOf() === null);
}

/** A command that works on the member's own files, on its host. */
export function runOnHost(
  binary: string,
  { host, configPath }: LocalMember,
  ...args: readonly string[]
): Promise<Run> {
  const [program = binary, ...rest] = [...host.enter, binary, ...args, "--config", configPath];
  return runBinary(program, ...rest);
}

/** These stopped members get this build, are migrated, and start together. */
export async function migrateAndStart(
  life: ClusterLife,
  installed: InstalledBinary,
  members: readonly LocalMember[] = life.cluster.members,
): Promise<void> {
  installed.replace(testedBinary());
  for (const member of members)
    expect(await runOnHost(installed.path, member, "upgrade", "migrate")).toMatchObject({
      exitCode: 0,
      stderr: "",
    });
  await Promise.all(members.map((member) => life.cluster.start(member)));
  const release = await testedRelease();
  for (const member of members) await life.untilOfRelease(member, release);
}

/**
 * Linux divides the cores among sessions, and each process of PostgreSQL has its own. Six members in the
 * test's one session would starve, so that their checks time out and healthy primaries are replaced.
 */
export function inOwnSession(host: MemberHost): MemberHost {
  return { ...host, enter: [...host.enter, "setsid", "--wait"] };
}
