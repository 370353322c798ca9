import { Command, Option } from "@commander-js/extra-typings";
import type { PoolerDocument } from "../../api/pooler/pooler-documents.ts";
import {
  describeModeChange,
  isModeNotice,
  KEEP_PREPARED_PRICE,
  TRANSACTION_POOLING_CAVEATS,
} from "../../cluster/pooler/mode-notices.ts";
import {
  DEFAULT_POOLER,
  POOL_MODES,
  type PoolerSpec,
  type PoolMode,
} from "../../cluster/pooler/pooler-spec.ts";
import { RESET_OFF_NOTICE } from "../../cluster/pooler/reset-default.ts";
import { OUTDATED_HAPROXY_NOTICE } from "../../cluster/status/haproxy-notice.ts";
import { checkNames } from "../client/check-names.ts";
import {
  clientCommand,
  openClient,
  outputOption,
  printResult,
  requestAndPrint,
} from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { MEMBER_CONFIG_OPTION } from "../client/member-config.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import { positiveInteger, requireChange, wholeNumber } from "../client/typed-values.ts";
import { CHANGE_IS_COMMITTED, waitUntil, withWaitOptions } from "../client/wait.ts";
import { warnWithCountdown, YES_OPTION } from "../client/warn-first.ts";
import { admitCommand } from "./admit-command.ts";
import { reconnectCommand } from "./connection-commands.ts";
import {
  keepPreparedOption,
  lacksConnectionReset,
  readFallbackOption,
  renderSafeguards,
  resetOption,
  safeguardChangesOf,
  warnOfDisabledSafeguards,
} from "./pooler-guards.ts";

type Settings = PoolerDocument["settings"];

/**
 * A pool mode for the cluster or, if `role` is set, for that role. A null mode removes the role's own mode.
 */
type ModeChoice =
  | { readonly mode: PoolMode; readonly role?: undefined }
  | { readonly mode: PoolMode | null; readonly role: string };

type Host = PoolerDocument["hosts"][number];

/** How long `pooler set` waits for the poolers to apply a change. A healthy pooler needs about a second. */
const APPLY_WAIT_MS_MAX = 15_000;

export const NO_POOLER_HINT = `To run one, add the section [pooler] to the host's guacamole.toml, and restart guacamole there: see docs/guide/pooling.md. ${OUTDATED_HAPROXY_NOTICE}`;

/** `guacamole pooler` */
export function poolerCommand(ports: CliPorts) {
  return new Command("pooler")
    .summary("manage the connection pooler (PgBouncer), which holds clients while the primary changes")
    .description(
      "Each host with [pooler] in its guacamole.toml runs PgBouncer as a connection pooler. It routes a database's name to the primary, and NAME_ro to a standby. 'guacamole dsn --pooler' prints the connection string.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports))
    .addCommand(admitCommand(ports))
    .addCommand(reconnectCommand(ports))
    .addCommand(stopCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the settings, each host's pooler, and its pools")
    .description("Shows the pooler settings and, for each host, its pooler's state, routing and clients.")
    .addHelpText("after", "\nExample:\n  guacamole pooler show")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/pooler"), renderPoolers),
    );
}

function setCommand(ports: CliPorts) {
  const command = clientCommand("set")
    .summary("set the pool mode, for all roles or one, and the pool sizes")
    .description(
      "Changes the given options on all hosts, without restarting a pooler. Session pooling works with every driver, but a switchover ends its sessions. Transaction pooling keeps clients connected, but breaks some drivers. Changing the mode disconnects the clients that could not continue in the new mode.",
    )
    .addOption(
      new Option(
        "--mode <mode>",
        "the pool mode; 'default' removes a role's own mode (initially session)",
      ).choices([...POOL_MODES, "default"] as const),
    )
    .addOption(
      new Option("--role <name>", "set the mode for this role only").conflicts([
        "poolSize",
        "reserve",
        "maxClients",
        "pauseTimeout",
      ]),
    )
    .option(
      "--pool-size <count>",
      "with transaction pooling: server connections per host, for each pair of database and role (initially 20)",
      positiveInteger,
    )
    .option(
      "--reserve <count>",
      "connections reserved for direct clients and members, or 'default': a tenth of max_connections, usually at least 10",
      reserveOption,
    )
    .option(
      "--max-clients <count>",
      "the maximum number of clients per host (initially 1000)",
      positiveInteger,
    )
    .option(
      "--pause-timeout <duration>",
      "how long a planned change waits for running transactions: 100ms to 30s (initially 2s)",
    )
    .addOption(resetOption())
    .addOption(keepPreparedOption())
    .addOption(readFallbackOption());
  return withWaitOptions(command, "every running pooler has applied it", CHANGE_IS_COMMITTED)
    .option(...YES_OPTION)
    .addHelpText(
      "after",
      `
Examples:
  guacamole pooler set --mode session
  guacamole pooler set --role web --mode transaction
  guacamole pooler set --pool-size 30 --pause-timeout 5s`,
    )
    .action(async (options) => {
      const { mode, poolSize, maxClients, pauseTimeout } = options;
      const reserve = options.reserve === "default" ? null : options.reserve;
      const sizes = { poolSize, reserve, maxClients, pauseTimeout, ...safeguardChangesOf(options) };
      requireChange({ mode, ...sizes }, "See 'guacamole pooler set --help'.");
      const choice = mode === undefined ? null : choiceOf(mode, options.role);
      const client = await openClient(ports, options);
      if (choice?.role !== undefined)
        await checkNames(ports, client, options, [
          choice.mode === null ? "tell" : "need",
          "role",
          choice.role,
        ]);
      const read = () => client.get("/v1/pooler");
      const modeFields =
        choice === null ? {} : await announceModeChoice(ports, options, choice, await read());
      await warnOfDisabledSafeguards(ports, options, () => client.get("/v1/pooler"));
      const committed = await client.patch("/v1/pooler", { body: { ...modeFields, ...sizes } });
      const isApplied = ({ hosts }: PoolerDocument) => !hosts.some(hasUnappliedSettings);
      const latest = options.wait ? await waitUntil(ports, APPLY_WAIT_MS_MAX, read, isApplied) : committed;
      const notices = [...new Set([...committed.notices, ...latest.notices])];
      const unprintedNotices = notices.filter((each) => !isModeNotice(each) && each !== KEEP_PREPARED_PRICE);
      printResult(ports, options.output, { ...latest, notices }, () =>
        renderPoolers({ ...latest, notices: unprintedNotices }),
      );
      if (!options.wait || isApplied(latest)) return;
      const laggingMembers = latest.hosts.filter(hasUnappliedSettings).map(({ member }) => member);
      throw new CliError(
        EXIT.unknown,
        `The change is committed, but the pooler has not applied it on ${laggingMembers.join(", ")}.`,
        "guacamole retries automatically. 'guacamole pooler show' shows the cause.",
      );
    });
}

function choiceOf(mode: PoolMode | "default", role: string | undefined): ModeChoice {
  if (role !== undefined) return { role, mode: mode === "default" ? null : mode };
  if (mode !== "default") return { mode };
  throw new CliError(EXIT.usage, "--mode default removes the pool mode of one role.", "Name it with --role.");
}

/**
 * Prints what the choice of a mode does, and on a terminal leaves time to cancel.
 * @returns the fields of the request that make the choice.
 */
async function announceModeChoice(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
  choice: ModeChoice,
  current: PoolerDocument,
) {
  const notices = predictModeNotices(choice, current);
  if (notices.length > 0) await warnWithCountdown(ports, options, "", renderLines(notices).trimEnd());
  return bodyOfChoice(choice, current.settings);
}

function stopCommand(ports: CliPorts) {
  return new Command("stop")
    .summary("stop this host's PgBouncer after guacamole has been stopped")
    .description(
      "PgBouncer keeps running when guacamole stops. This command stops it and closes its client connections, until guacamole starts again. PostgreSQL keeps running. To remove the pooler permanently, delete [pooler] from guacamole.toml and restart guacamole.",
    )
    .addOption(outputOption())
    .option(...MEMBER_CONFIG_OPTION)
    .addHelpText("after", "\nExample:\n  systemctl stop guacamole\n  guacamole pooler stop")
    .action(async ({ config, output }) => {
      const stopped = await ports.stopPooler(config ?? null);
      if (!stopped.ok) throw new CliError(EXIT.refused, stopped.error);
      printResult(ports, output, stopped.value, ({ wasRunning }) =>
        wasRunning ? "The pooler has stopped.\n" : "No pooler was found running on this host.\n",
      );
    });
}

/**
 * Checks whether a running pooler has not applied the settings yet. A pooler that does not run or is
 * unreachable is not waited for, but the command's output names it.
 */
function hasUnappliedSettings({ hasSettings, version }: Host): boolean {
  return !hasSettings && version !== null;
}

function renderPoolers(document: PoolerDocument): string {
  const { settings, hosts, unheard, notices } = document;
  const { poolSize, maxClients, pauseTimeout } = settings;
  const cell = (value: string | number | null) => String(value ?? "-");
  const pools = hosts.flatMap(({ member, pools }) =>
    (pools ?? []).map(({ database, role, activeClients, waitingClients, activeServers, idleServers }) =>
      [
        member,
        database,
        role,
        activeClients + waitingClients,
        waitingClients,
        activeServers,
        idleServers,
      ].map(cell),
    ),
  );
  const rows = hosts.map(({ member, state, address, version, primary, standby, clients, waiting }) =>
    [member, state, address, version, primary, standby, clients, waiting].map(cell),
  );
  const unconfirmedMembers = hosts.filter(({ hasSettings }) => !hasSettings).map(({ member }) => member);
  const notes = [
    ...(hosts.length === 0 ? [`No host is known to have a pooler. ${NO_POOLER_HINT}`] : []),
    ...hosts.flatMap(({ member, problem }) => (problem === null ? [] : `${member}: ${problem}`)),
    ...(unconfirmedMembers.length === 0
      ? []
      : [`These poolers have not confirmed the settings yet: ${unconfirmedMembers.join(", ")}.`]),
    ...unheard.map((member) => `${member} is not responding, and may have a pooler too.`),
    ...(lacksConnectionReset(settings) ? [RESET_OFF_NOTICE] : []),
    ...notices,
  ];
  return [
    renderLines([
      `${renderMode(settings)} · pool size ${poolSize} · max clients ${maxClients} · pause timeout ${pauseTimeout}${renderSafeguards(settings)}`,
      ...renderOwnModes(settings),
      ...budgetLines(document),
    ]),
    rows.length > 0 &&
      renderTable(
        ["member", "state", "address", "version", "writes to", "reads from", "clients", "waiting"],
        rows,
      ),
    pools.length > 0 &&
      renderTable(
        ["member", "database", "role", "clients", "waiting", "busy servers", "idle servers"],
        pools,
      ),
    notes.length > 0 && renderLines(notes),
  ]
    .filter(Boolean)
    .join("\n");
}

/**
 * Returns the request's fields that set the chosen pool mode. `isModeChosen` is sent only to a member that
 * has shown that field, because other members do not know it.
 */
function bodyOfChoice({ mode, role }: ModeChoice, { isModeChosen }: Settings) {
  if (role !== undefined) return { roles: { [role]: { mode } } };
  return { mode, ...(isModeChosen === false ? { isModeChosen: true } : {}) };
}

/**
 * Predicts the notices for a change of the pool mode before the request is sent. The API's response has the
 * same notices, computed from the cluster as it is then.
 */
function predictModeNotices({ mode, role }: ModeChoice, { settings, hosts }: PoolerDocument): string[] {
  const before = modesOf(settings);
  const after: PoolerSpec =
    role === undefined
      ? { ...before, mode }
      : { ...before, roles: { ...before.roles, [role]: mode === null ? {} : { mode } } };
  const notices = describeModeChange(
    before,
    after,
    hosts.flatMap(({ pools }) => pools ?? []),
  );
  return [...new Set([...notices, ...(mode === "transaction" ? [TRANSACTION_POOLING_CAVEATS] : [])])];
}

/** Renders the cluster's pool mode for the first line of `pooler show`. */
function renderMode({ mode, isModeChosen }: Settings): string {
  return `${mode} pooling${isModeChosen === false ? " (not chosen)" : ""}`;
}

/** Renders one line for each pool mode that some roles have as their own, with the names of those roles. */
function renderOwnModes(settings: Settings): string[] {
  const rolesWithMode = Object.entries(settings.roles ?? {}).filter(([, { mode }]) => mode !== undefined);
  return [...Map.groupBy(rolesWithMode, ([, { mode }]) => mode)].map(
    ([mode, roles]) =>
      `${mode} pooling for ${roles
        .map(([role]) => role)
        .toSorted()
        .join(", ")}`,
  );
}

function modesOf({ mode, isModeChosen, roles = {} }: Settings): PoolerSpec {
  const rolesWithMode = Object.entries(roles).flatMap(([role, { mode }]) =>
    mode === undefined ? [] : [[role, { mode }]],
  );
  return {
    ...DEFAULT_POOLER,
    mode,
    ...(isModeChosen === true ? { isChosen: true } : {}),
    roles: Object.fromEntries(rolesWithMode),
  };
}

/** Parses the value of `--reserve`. @throws {InvalidArgumentError} */
function reserveOption(text: string): number | "default" {
  return text === "default" ? text : wholeNumber(text);
}

/**
 * Renders the line about the connection budget for `pooler show`. Without a budget and a pooler there is no
 * such line.
 */
function budgetLines({ budget, hosts }: PoolerDocument): readonly string[] {
  if (budget === null)
    return hosts.length === 0 ? [] : ["connection budget: no pooler has counted the primary's connections"];
  const { used, connections, available, maxConnections, privileged, reserve, own: rolesWithMode } = budget;
  const directClientsClause =
    available < connections ? `, ${connections - available} taken by direct clients` : "";
  const formula = `max_connections ${maxConnections} - privileged ${privileged} - reserve ${reserve} - poolers' own ${rolesWithMode}`;
  return [
    `connection budget: ${used} of ${connections} connections in use${directClientsClause} (${formula})`,
  ];
}
