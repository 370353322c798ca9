/**
 * Dispatches the binary's command line, and supplies the commands with the real terminal, clock and files.
 *
 * Each command's code is imported only when that command runs. So a supervisor, which runs as long as its
 * PostgreSQL, does not hold code in memory that only a member needs.
 */

import { RELEASE } from "../base/version.ts";
import type { CliPorts } from "../cli/client/ports.ts";
import { isDaemonCommand } from "../cli/program/daemon-command.ts";
import { runDaemonCommandLine } from "../cli/program/process-program.ts";
import { waitForPendingOutput } from "../cli/program/terminal.ts";
import { RESTORE_TEST_JOB, selfCommand, shutdownSignal, terminal } from "../host/this-process.ts";
import { systemClock } from "../system/system-clock.ts";
import { newId } from "../system/system-random.ts";
import { stdoutClosedSignal } from "./process/reader-gone.ts";

const ports: CliPorts = {
  version: RELEASE,
  env: process.env,
  terminal,
  clock: systemClock,
  interrupted: shutdownSignal,
  newId,
  stdoutClosedSignal: stdoutClosedSignal,
  socketPathOf: async (configPath) => {
    const { socketPathIn } = await import("../config/config-file.ts");
    return socketPathIn(configPath, process.env);
  },
  readClusters: async () => (await import("../config/clusters-file.ts")).readClusters(process.env),
  lookUpName: async (name) => (await import("../cli/status/haproxy-lookup.ts")).lookUpName(name),
  loadSpecSchema: async () => (await import("../api/spec/spec-form.ts")).SPEC_FILE_VALIDATOR,
  readLine: async (question) => (await import("./process/read-line.ts")).readLine(question),
  readSecret: async (question) => (await import("./process/read-line.ts")).readSecret(question),
  readNewSecret: async (question) => (await import("./process/read-line.ts")).readNewSecret(question),
  enterPressed: async (until) => (await import("./process/read-line.ts")).enterPressed(until),
  edit: async (text) => (await import("./process/edit-text.ts")).editText(text, process.env),
  psql: async (...args) => (await import("./process/run-psql.ts")).runPsql(...args),
  certificateRequest: async (commonName, presentKey) =>
    (await import("../host/identity/certificate-request.ts")).certificateRequest(commonName, presentKey),
  recover: {
    dataDirOf: async (configPath) =>
      (await import("../config/config-file.ts")).dataDirIn(configPath, process.env),
    inspect: async (place) => (await import("../recovery/recover-command.ts")).inspect(place),
    plan: async (request) => (await import("../recovery/recover-command.ts")).plan(request),
    forceNewGroup: async (...args) => (await import("../recovery/recover-command.ts")).forceNewGroup(...args),
    restore: async (...args) => (await import("../recovery/recover-command.ts")).restore(...args),
    setAddresses: async (request) =>
      (await import("../recovery/set-address-command.ts")).setAddresses(request),
  },
  migration: {
    check: async (paths) => (await import("./migrate-command.ts")).checkMigration(paths),
    run: async (paths) => (await import("./migrate-command.ts")).migrate(paths),
  },
  examineHost: async (configPath) =>
    (await import("../doctor/examine-host.ts")).examineHost(configPath, process.env),
  readHostFiles: async (configPath) =>
    (await import("../host/monitoring/host-sources.ts")).readHostFiles(configPath, process.env, systemClock),
  release: async (...args) => (await import("../host/adopt/release-command.ts")).release(...args),
  clusterFiles: async () => (await import("../config/neighbours.ts")).clusterFiles(),
  stopPooler: async (configPath) => (await import("../host/pooler/stop-pooler.ts")).stopPooler(configPath),
  shutdown: {
    run: async (request) => (await import("../host/members/shutdown.ts")).runShutdown(request),
    cancel: async (host) => (await import("../host/members/shutdown.ts")).cancelShutdown(host),
  },
  accessLocally: async (options) =>
    (await import("../host/roles/local-access-command.ts")).runLocalBreakGlass(options),
  run: async (options) => (await import("./run-command.ts")).run(options),
  supervise: async (options) => (await import("./supervise-command.ts")).supervise(options),
  demo: async (options) => {
    const { runDemo } = await import("../demo/run-demo.ts");
    return runDemo(options, {
      selfCommand: selfCommand(),
      environment: process.env,
      clock: systemClock,
      terminal,
      interrupted: shutdownSignal,
    });
  },
};

/** Runs the command that `argv` names. @returns the exit code. */
export async function main(argv: readonly string[]): Promise<number> {
  if (argv[0] === RESTORE_TEST_JOB) {
    const { runRestoreTestJob } = await import("../supervisor/backup/restore-test-job.ts");
    await runRestoreTestJob(systemClock, shutdownSignal);
    return 0;
  }
  // The Helm chart's hooks run this command. It is not meant for users.
  if (argv[0] === "helm-hook") {
    const { runHelmHook } = await import("../host/kubernetes/helm-hook.ts");
    const exitCode = await runHelmHook(argv.slice(1), process.env, systemClock, (line) =>
      terminal.out(`${line}\n`),
    );
    await waitForPendingOutput();
    return exitCode;
  }
  if (isDaemonCommand(argv)) return runDaemonCommandLine(ports, argv);
  const { runProgram } = await import("../cli/program/program.ts");
  const exitCode = await runProgram(ports, argv);
  await waitForPendingOutput();
  return exitCode;
}
