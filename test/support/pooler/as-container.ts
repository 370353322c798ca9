import { statSync } from "node:fs";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { type ClusterLife, stateDirectoryOf } from "../cluster-life.ts";
import { bareEnvironment, testedBinary } from "../tested-binary.ts";

/** Kills a host, and starts it again with a supervisor as in a container. @returns that supervisor. */
export async function asContainer(life: ClusterLife, member: LocalMember): Promise<Bun.Subprocess> {
  const { dataDirectory, host } = member;
  const { uid, gid } = statSync(dataDirectory);
  await life.cluster.killEverything(member);
  const user =
    process.getuid?.() === uid ? [] : ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
  const { socketFile } = statePaths(dataDirectory);
  const places = ["--socket", socketFile, "--data-dir", dataDirectory, "--bin-dir", life.binDirectory];
  const supervisor = Bun.spawn(
    [...host.enter, ...user, testedBinary(), "supervise", "--container", ...places],
    {
      env: bareEnvironment(),
      cwd: stateDirectoryOf(member),
      stdout: "ignore",
    },
  );
  await life.until("it has the directory", async () => life.cluster.supervisorPid(member) === supervisor.pid);
  await life.cluster.start(member);
  return supervisor;
}
