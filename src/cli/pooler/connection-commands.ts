/** The commands that close connections on all hosts. */

import type { ClosedConnectionsDocument } from "../../api/pooler/connection-routes.ts";
import { checkNames } from "../client/check-names.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { nameCluster } from "../client/name-cluster.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";

/** The deadline is long, because the API calls first the poolers and then the servers. */
const DEADLINE_MS = 30_000;

/** `guacamole pooler reconnect` */
export function reconnectCommand(ports: CliPorts) {
  return clientCommand("reconnect")
    .summary("make all poolers replace their server connections")
    .description(
      "Closes the poolers' connections to PostgreSQL, each when its transaction or session has ended. Clients stay connected, and get new ones. It fails if a host does not answer.",
    )
    .argument("[database]", "only connections to this database, including NAME_ro")
    .addHelpText("after", "\nExample:\n  guacamole pooler reconnect orders")
    .action(async (database, options) => {
      const client = await openClient(ports, options);
      if (database !== undefined) await checkNames(ports, client, options, ["tell", "database", database]);
      const body = database === undefined ? {} : { database };
      const answer = await client.post("/v1/pooler/reconnect", {
        body,
        takesKey: false,
        deadlineMs: DEADLINE_MS,
      });
      printResult(ports, options.output, answer, ({ poolers }) => renderReconnected(poolers));
      requireNoProblems(
        answer.poolers.flatMap((each) => describeNoAnswer("pooler", each)),
        "Old connections may still be used",
      );
    });
}

/** `guacamole role disconnect` */
export function disconnectCommand(ports: CliPorts) {
  return clientCommand("disconnect")
    .summary("terminate a role's connections to all poolers and servers")
    .description(
      "Disconnects the role's clients from each pooler and terminates its sessions on each server, including those of its two logins if its password is rotated. Open transactions are rolled back. The role can log in again, so after a leak change its password first. It also works after 'role drop'. PostgreSQL forgets the names of dropped roles, so unless the latest 'role drop' itself has removed the role, the sessions of all dropped roles are terminated. The command fails if a host does not answer or a session does not end.",
    )
    .argument("<role>", "the role's name; it need not be managed by guacamole")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole role disconnect app")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      await nameCluster(ports, client, options);
      await checkNames(ports, client, options, ["hint", "role", name]);
      await warnWithCountdown(
        ports,
        options,
        `This ends all connections of ${name}, and rolls back their open transactions.`,
      );
      const answer = await client.post("/v1/access/roles/:name/disconnect", {
        params: { name },
        takesKey: false,
        deadlineMs: DEADLINE_MS,
      });
      const results = [
        ...answer.poolers.map((each) => ["pooler", each] as const),
        ...answer.servers.map((each) => ["server", each] as const),
      ];
      const rows = results.map(([kind, each]) => [each.member, kind, ...countCells(each)]);
      printResult(ports, options.output, answer, () =>
        renderTable(["member", "where", "ended", "left"], rows),
      );
      const problems = results.flatMap(([kind, each]) =>
        (each.left ?? 0) > 0
          ? [`the ${kind} on ${each.member} still has ${each.left}`]
          : describeNoAnswer(kind, each),
      );
      requireNoProblems(problems, `${name} may still have connections`);
    });
}

function renderReconnected(poolers: readonly ClosedConnectionsDocument[]): string {
  if (poolers.length === 0) return "No host has a pooler.\n";
  const rows = poolers.map((each) => [each.member, ...countCells(each)]);
  const table = renderTable(["member", "closed", "still in use"], rows);
  if (poolers.every(({ left }) => (left ?? 0) === 0)) return table;
  return `${table}\n${renderLines(["Those in use close when their transaction or session ends."])}`;
}

function countCells({ ended, left }: ClosedConnectionsDocument): string[] {
  return [ended, left].map((count) => String(count ?? "unknown"));
}

function describeNoAnswer(kind: string, { member, problem }: ClosedConnectionsDocument): string[] {
  return problem === null ? [] : [`the ${kind} on ${member} did not respond (${problem})`];
}

function requireNoProblems(problems: readonly string[], outcome: string): void {
  if (problems.length === 0) return;
  throw new CliError(
    EXIT.unknown,
    `${outcome}: ${problems.join("; ")}.`,
    "This is not retried automatically. Repeat the command when 'guacamole status' shows that those members are healthy.",
  );
}
