/** A member's host is lost with its disks, and a new machine takes its name and its place. */
import { expect } from "bun:test";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { OUTDATED_HAPROXY_NOTICE } from "../../../src/cluster/status/haproxy-notice.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, socketOf, stateDirectoryOf } from "../cluster-life.ts";
import { guacamole } from "../tested-binary.ts";

/** As an operator does it: with the command that `member replace` prints on another member. */
export async function replaceMachine(
  life: ClusterLife,
  lost: LocalMember,
  asked: LocalMember,
): Promise<void> {
  await life.cluster.killEverything(lost);
  wipe(lost);
  const made = await life.ask(asked, "member", "replace", lost.name);
  expect(made).toMatchObject({ exitCode: 0 });
  const [, token = "", address = ""] =
    /GUACAMOLE_JOIN_TOKEN=(\S+) guacamole join (\S+)/.exec(made.stdout) ?? [];
  await life.cluster.start(lost);
  const joined = await guacamole("join", address, "--token", token, "--socket", socketOf(lost));
  expect([joined.exitCode, joined.stderr.replace(`${OUTDATED_HAPROXY_NOTICE}\n`, "")]).toEqual([0, ""]);
}

/** What is left is a host on which nothing of guacamole or PostgreSQL was ever stored. */
function wipe(member: LocalMember): void {
  const store = join(member.directory, "member");
  for (const path of [member.dataDirectory, stateDirectoryOf(member), store])
    rmSync(path, { recursive: true });
  mkdirSync(store, { mode: 0o700 });
}
