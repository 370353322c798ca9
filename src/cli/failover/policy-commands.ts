/** The commands `guacamole topology`, `guacamole pause` and `guacamole resume`. */
import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type {
  PausesDocument,
  TopologyChange,
  TopologyDocument,
} from "../../api/failover/policy-documents.ts";
import type { RequestValue } from "../../api/server/typed-request.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { formatDuration, parseDuration } from "../../base/duration.ts";
import {
  clientCommand,
  openClient,
  printResult,
  requestAndPrint,
  yesOrNoOption,
} from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import {
  areAllFieldsUndefined,
  bytes,
  emptyAsNull,
  parseMilliseconds,
  requireChange,
} from "../client/typed-values.ts";
import { waitUntil } from "../client/wait.ts";
import { renderTags } from "../members/render-members.ts";

/** `guacamole topology` */
export function topologyCommand(ports: CliPorts) {
  // The parent command declares no options, because it would consume the options that are meant for its
  // subcommands.
  return new Command("topology")
    .summary("replication mode, synchronous standbys, cascading replication and failover settings")
    .description(
      "Shows and changes the replication mode (durability), the synchronous standbys, cascading and delayed standbys, and when a failover happens.",
    )
    .addCommand(showCommand(ports), { isDefault: true })
    .addCommand(setCommand(ports));
}

function showCommand(ports: CliPorts) {
  return clientCommand("show")
    .summary("show the replication topology and its settings")
    .description("Shows which server each standby streams from, and all settings with their defaults.")
    .addHelpText("after", "\nExample:\n  guacamole topology show --output yaml")
    .action((options) =>
      requestAndPrint(ports, options, (client) => client.get("/v1/topology"), renderTopology),
    );
}

/**
 * Builds the command `topology set` without its action, so that `topologyChangeOf` can derive the types of the
 * options from it.
 */
function setCommandWithOptions() {
  return clientCommand("set")
    .summary("change the replication mode, the topology and failover settings")
    .description(
      "Changes the replication mode (durability) and failover settings. Only the given options change. With 'quorum' a failover loses no acknowledged commit. With 'async' it can lose the latest commits.",
    )
    .addOption(
      new Option(
        "--durability <mode>",
        "replication mode: with quorum, commits wait for synchronous standbys; with async they do not",
      ).choices(["quorum", "async"] as const),
    )
    .option(
      "--synchronous-standbys <k>",
      "quorum: the number of standbys that must acknowledge each commit",
      parseWholeNumber,
    )
    .addOption(
      new Option(
        "--on-quorum-loss <policy>",
        "quorum: block commits when too few standbys are left, or degrade to fewer",
      ).choices(["block", "degrade"] as const),
    )
    .addOption(
      new Option(
        "--stale-reads <policy>",
        "quorum: allow or refuse reads on a primary that is isolated by a network partition",
      ).choices(["allow", "refuse"] as const),
    )
    .addOption(
      yesOrNoOption(
        "--across-zones <yes|no>",
        "quorum: prefer synchronous standbys outside the primary's zone",
      ),
    )
    .option("--preferred-zone <zone>", "the zone in which the primary should run; '' removes it")
    .option(
      "--return-after <duration>",
      "automatic failback to that zone once a member there has been healthy for this long: 5m; or never",
      parseReturnAfter,
    )
    .option(
      "--max-lag <size>",
      "async: do not promote a standby that lags by more than this: 16MB, 1GB",
      bytes,
    )
    .addOption(
      new Option("--on-crash <policy>", "when PostgreSQL crashes: restart it, or fail over").choices([
        "auto",
        "failover",
        "restart",
      ] as const),
    )
    .option(
      "--restart-max <duration>",
      "how long to wait for a crashed primary to restart before a failover",
      parseMilliseconds,
    )
    .option(
      "--calm <duration>",
      "for this long after a failover, wait twice as long for an unresponsive host",
      parseMilliseconds,
    )
    .option(
      "--crash-loop-count <n>",
      "once this many primaries have crashed in a row, delay each further failover, by 5 minutes at most",
      parseWholeNumber,
    )
    .option(
      "--crash-loop <duration>",
      "a primary that crashes within this time of its promotion counts for --crash-loop-count",
      parseMilliseconds,
    )
    .option(
      "--patience <duration>",
      "heartbeat timeout: how long to wait for an unresponsive host, disk or network, from 1s to 1m; a crash is handled immediately",
      parseHeartbeatTimeout,
    )
    .option(
      "--disk-stall <duration>",
      "fail over once a stalled or full disk has kept PostgreSQL from working for this long (default: the heartbeat timeout)",
      parseMilliseconds,
    )
    .addOption(
      new Option(
        "--timing <profile>",
        "a fixed timing profile instead of --patience: with lan, a pause of 1 s causes a failover",
      ).choices(["lan-fast", "lan", "wan"] as const),
    )
    .option(
      "--lease <duration>",
      "async: how long a primary runs without contact to the Raft leader before it is fenced; at least twice the heartbeat timeout in 'guacamole topology show'",
      parseMilliseconds,
    )
    .option(
      "--upstream <standby=upstream>",
      "cascading replication: the server that a standby streams from, as a member's name, nearest (in its zone) or primary; can be repeated",
      parseUpstream,
    )
    .option(
      "--apply-delay <standby=duration>",
      "delayed standby: replay WAL this much later, so that deleted data can be recovered: m4=4h; m4=0 removes the delay; can be repeated",
      parseApplyDelay,
    )
    .option(
      "--clone-rate-max <size>",
      "the maximum transfer rate of a clone, per second: 50MB; 0 for no limit",
      bytes,
    )
    .addOption(
      new Option(
        "--member-slots <choice>",
        "auto: keep WAL for members that run or are stopped on purpose; yes: also for lost ones, up to max_slot_wal_keep_size; no: only wal_keep_size",
      ).choices(["yes", "no", "auto"]),
    )
    .addOption(
      yesOrNoOption(
        "--hold-cancels <yes|no>",
        "a query timeout does not end a commit's wait for a standby; with no, a failover can lose such a commit; a change needs a restart",
      ),
    )
    .addOption(yesOrNoOption("--warm-standbys <yes|no>", "standbys keep the primary's hot blocks in memory"))
    .option("--yes", "do not ask for confirmation")
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole topology set --synchronous-standbys 2\n  guacamole topology set --on-quorum-loss degrade\n  guacamole topology set --durability async --max-lag 16MB\n  guacamole topology set --patience 15s\n  guacamole topology set --on-crash restart --restart-max 20s\n  guacamole topology set --crash-loop-count 3 --crash-loop 10s\n  guacamole topology set --preferred-zone a --return-after 5m\n  guacamole topology set --upstream m4=m3 --upstream m5=nearest\n  guacamole topology set --apply-delay m4=4h\n\nDurations: 500ms, 10s, 2m; a number without a unit must be 0 or at least 500, and is in milliseconds. 'guacamole topology show' shows the current settings.",
    );
}

function setCommand(ports: CliPorts) {
  return setCommandWithOptions().action(async (options) => {
    const client = await openClient(ports, options);
    const present = await client.get("/v1/topology");
    const change = topologyChangeOf(options, present);
    const isSwitchToAsync = change.durability?.mode === "async" && present.durability.mode === "quorum";
    if (isSwitchToAsync && options.yes !== true) await confirmAsyncMode(ports);
    const changed = await client.patch("/v1/topology", { body: change });
    const isSafer = configuredSyncCountOf(changed) > configuredSyncCountOf(present);
    const finalTopology =
      isSafer && !isModeInEffect(changed) ? await awaitModeInEffect(ports, client) : changed;
    printResult(ports, options.output, finalTopology, renderTopology);
  });
}

const MODE_CHANGE_WAIT_MS_MAX = 20_000;

/** Returns how many standbys must acknowledge each commit by the configured replication mode. */
function configuredSyncCountOf({ durability }: TopologyDocument): number {
  return durability.mode === "async" ? 0 : durability.synchronousStandbys;
}

/**
 * Checks whether the replication mode is in effect: no change is in progress, and commits wait for as many
 * standbys as are configured, or for all eligible standbys that stream from the primary if those are fewer.
 */
function isModeInEffect(topology: TopologyDocument): boolean {
  const { primary, cohort, members, isChanging } = topology;
  if (cohort === null) return true;
  const eligibleStandbys = members.filter(
    ({ follows, isNoSync, delay }) => follows === primary && !isNoSync && delay === null,
  );
  return (
    isChanging !== true && cohort.k >= Math.min(configuredSyncCountOf(topology), eligibleStandbys.length)
  );
}

/**
 * Waits until a safer replication mode is in effect. Until then a failover may lose commits, and the primary
 * may still hold a lease.
 *
 * @throws {CliError} `unknown` if the mode is not in effect in time.
 */
async function awaitModeInEffect(ports: CliPorts, client: Client): Promise<TopologyDocument> {
  const topology = await waitUntil(
    ports,
    MODE_CHANGE_WAIT_MS_MAX,
    () => client.get("/v1/topology"),
    isModeInEffect,
  );
  const { cohort, durability, isChanging } = topology;
  const mayDegrade = durability.mode === "quorum" && durability.onQuorumLoss === "degrade";
  // With `degrade` it is correct that commits do not wait for a slow standby, and the printed topology shows
  // that.
  if (isModeInEffect(topology) || (mayDegrade && isChanging !== true && !ports.interrupted.aborted))
    return topology;
  throw new CliError(
    EXIT.unknown,
    `The change is committed, but commits still wait for ${cohort?.k} of the standbys, not for ${configuredSyncCountOf(topology)}.`,
    "The change takes effect automatically. 'guacamole status' shows what the cluster is waiting for.",
  );
}

type SetOptions = ReturnType<ReturnType<typeof setCommandWithOptions>["opts"]>;

type Delays = NonNullable<TopologyChange["delays"]>;

/** Parses one `--apply-delay` value such as `m4=4h`, and adds it to the earlier values of the option. */
function parseApplyDelay(text: string, earlierValues: Delays = {}): Delays {
  const [, standby, duration = ""] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
  if (standby === undefined) throw new InvalidArgumentError("Must be STANDBY=DURATION, such as m4=4h.");
  if (duration === "0") return { ...earlierValues, [standby]: null };
  const ms = parseDuration(duration);
  if (!ms.ok) throw new InvalidArgumentError(`${ms.error}.`);
  return { ...earlierValues, [standby]: { ms: ms.value } };
}

/**
 * Parses `--patience`, the heartbeat timeout. The value is limited because replication connections close
 * after two minutes of silence, whatever the heartbeat timeout is.
 */
function parseHeartbeatTimeout(text: string): number {
  const ms = parseMilliseconds(text);
  if (ms < 1_000 || ms > 60_000) throw new InvalidArgumentError("Must be from 1s to 1m, such as 10s.");
  return ms;
}

/**
 * Parses `--return-after`. The value `never` stays a string, because Commander does not accept null from a
 * parser.
 */
function parseReturnAfter(text: string): number | "never" {
  if (text === "never") return text;
  const ms = parseDuration(text);
  if (!ms.ok) throw new InvalidArgumentError(`${ms.error}; or 'never'.`);
  return ms.value;
}

/** Parses one `--upstream` value such as `m4=m3`, and adds it to the earlier values of the option. */
function parseUpstream(
  text: string,
  earlierValues: Record<string, string | null> = {},
): Record<string, string | null> {
  const [, standby, upstreamName] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
  if (standby === undefined || upstreamName === undefined)
    throw new InvalidArgumentError("Must be STANDBY=UPSTREAM, such as m4=m3.");
  return { ...earlierValues, [standby]: upstreamName === "primary" ? null : upstreamName };
}

function topologyChangeOf(
  options: SetOptions,
  { durability }: TopologyDocument,
): RequestValue<TopologyChange> {
  const { maxLag, synchronousStandbys, onQuorumLoss, staleReads, acrossZones, memberSlots } = options;
  const quorumSettings = {
    synchronousStandbys,
    onQuorumLoss,
    staleReads,
    acrossZones: acrossZones && acrossZones === "yes",
  };
  const hasQuorumOptions = !areAllFieldsUndefined(quorumSettings);
  const mode = options.durability ?? durability.mode;
  if (mode === "async" && hasQuorumOptions)
    throw new CliError(
      EXIT.usage,
      "--synchronous-standbys, --on-quorum-loss, --stale-reads and --across-zones belong to --durability quorum",
    );
  if (mode === "quorum" && maxLag !== undefined)
    throw new CliError(EXIT.usage, "--max-lag belongs to --durability async");
  const timingSettings = {
    suspectMs: options.patience,
    isPatient: options.patience === undefined ? undefined : true,
    leaseMs: options.lease,
  };
  if (options.timing !== undefined && !areAllFieldsUndefined(timingSettings)) {
    const [flag, what] = options.lease === undefined ? ["--patience", "all times"] : ["--lease", "a lease"];
    throw new CliError(
      EXIT.usage,
      `--timing and ${flag} cannot be combined, because --timing sets ${what}`,
      `Set --timing first, then ${flag} with a second command.`,
    );
  }
  const changesDurability = options.durability !== undefined || hasQuorumOptions || maxLag !== undefined;
  const failover: RequestValue<NonNullable<TopologyChange["failover"]>> = {
    onCrash: options.onCrash,
    restartMsMax: options.restartMax,
    calmMs: options.calm,
    crashLoopCount: options.crashLoopCount,
    crashLoopMs: options.crashLoop,
    diskStallMs: options.diskStall,
  };
  const change: RequestValue<TopologyChange> = {
    ...(changesDurability
      ? { durability: mode === "async" ? { mode, maxLagBytes: maxLag } : { mode, ...quorumSettings } }
      : {}),
    failover: areAllFieldsUndefined(failover) ? undefined : failover,
    timing: areAllFieldsUndefined(timingSettings)
      ? options.timing && { profile: options.timing }
      : timingSettings,
    preferredZone: emptyAsNull(options.preferredZone),
    returnAfterMs: options.returnAfter === "never" ? null : options.returnAfter,
    upstreams: options.upstream,
    delays: options.applyDelay,
    cloneRateMax: options.cloneRateMax === 0 ? null : options.cloneRateMax,
    memberSlots: memberSlots === "auto" ? null : memberSlots && memberSlots === "yes",
    holdCancels: options.holdCancels && options.holdCancels === "yes",
    warmStandbys: options.warmStandbys && options.warmStandbys === "yes",
  };
  requireChange(change, "See 'guacamole topology set --help'.");
  return change;
}

async function confirmAsyncMode(ports: CliPorts): Promise<void> {
  const { terminal } = ports;
  const why = "with asynchronous replication a failover may lose acknowledged commits";
  if (!terminal.isInteractive)
    throw new CliError(EXIT.usage, `${why}; nothing was changed`, "Add --yes if you want that.");
  const answer = await ports.readLine(`Careful: ${why}.\nType 'async' to continue: `);
  if (answer !== "async") throw new CliError(EXIT.refused, "Nothing was changed.");
}

function renderTopology(topology: TopologyDocument): string {
  const { durability, failover, placement, timing, notice } = topology;
  const commitsText =
    durability.mode === "async"
      ? `asynchronous; a standby that is more than ${renderBytes(durability.maxLagBytes)} behind is not promoted`
      : [
          `synchronous: acknowledged when ${durability.synchronousStandbys} standby${durability.synchronousStandbys === 1 ? " has" : "s have"} them`,
          durability.onQuorumLoss === "block"
            ? "with too few standbys they wait"
            : "with too few standbys they continue with fewer copies",
          ...(durability.staleReads === "refuse" ? ["an isolated primary stops"] : []),
          ...(durability.acrossZones === true ? ["standbys in other zones first"] : []),
        ].join("; ");
  const isRestarted =
    failover.onCrash === "restart" || (failover.onCrash === "auto" && durability.mode === "async");
  const onCrash = isRestarted
    ? `PostgreSQL is restarted; failover if that takes more than ${renderDuration(failover.restartMsMax)}`
    : "failover";
  const lines = [
    `commits    ${commitsText}`,
    ...(topology.holdCancels === undefined || durability.mode === "async"
      ? []
      : [`cancels    ${topology.holdCancels ? "do not end" : "end"} a commit's wait for a standby`]),
    `on crash   ${onCrash} (${failover.onCrash})`,
    `failovers  for ${renderDuration(failover.calmMs)} after one, the heartbeat timeout is doubled; delayed if ${failover.crashLoopCount} primaries in a row crash within ${renderDuration(failover.crashLoopMs)}`,
    ...(placement === undefined ? [] : [`zone       ${renderPlacement(placement)}`]),
    ...(timing.isPatient === true
      ? [`timeout    an unresponsive host, disk or network is given ${renderDuration(timing.suspectMs)}`]
      : []),
    `disks      stalled if a test fsync takes ${renderDuration(failover.diskStallMs)}`,
    `timing     heartbeat timeout ${renderDuration(timing.suspectMs)}, lease ${renderDuration(timing.leaseMs)}, Raft heartbeat interval ${renderDuration(timing.heartbeatMs)}, Raft election after ${renderDuration(timing.electionMsMin)} to ${renderDuration(timing.electionMsMax)}`,
    ...(topology.cloneRateMax === null
      ? []
      : [`clones     at most ${renderBytes(topology.cloneRateMax)} a second`]),
    ...(topology.memberSlots
      ? ["slots      keep WAL for members that are unreachable, up to max_slot_wal_keep_size"]
      : []),
    ...(topology.warmStandbys ? ["caches     standbys keep the primary's hot blocks in memory"] : []),
    ...(topology.keepsWal ? [] : ["WAL        only wal_keep_size is kept for members (--member-slots no)"]),
    ...(notice === null ? [] : ["", notice]),
  ];
  const table = renderTable(
    ["member", "role", "follows", "synchronous", "priority", "tags"],
    orderAsTree(topology.members).map(({ member, depth }) => [
      `${"  ".repeat(depth)}${member.name}`,
      member.role,
      renderUpstream(member),
      member.isInCohort ? "yes" : "",
      String(member.failoverPriority),
      renderTags(member).join(", "),
    ]),
  );
  return `${lines.map(withoutControls).join("\n")}\n\n${table}`;
}

function renderPlacement({
  preferredZone,
  returnAfterMs,
}: NonNullable<TopologyDocument["placement"]>): string {
  const failbackText =
    returnAfterMs === undefined
      ? "only on request"
      : `once a member there has been healthy for ${formatDuration(returnAfterMs)}`;
  return `the primary should be in ${preferredZone}; it returns ${failbackText}`;
}

type ShownMember = TopologyDocument["members"][number];

/** Orders the members as a tree, in which each member is listed below its upstream. */
function orderAsTree(
  members: readonly ShownMember[],
): readonly { readonly member: ShownMember; readonly depth: number }[] {
  const isChildOf = (member: ShownMember, name: string | null) =>
    (members.some((each) => each.name === member.follows) ? member.follows : null) === name;
  const subtreeOf = (
    name: string | null,
    depth: number,
  ): readonly { member: ShownMember; depth: number }[] =>
    depth > members.length
      ? []
      : members
          .filter((member) => isChildOf(member, name))
          .flatMap((member) => [{ member, depth }, ...subtreeOf(member.name, depth + 1)]);
  const treeRows = subtreeOf(null, 0);
  // Two members can briefly stream from each other. The tree does not reach them, so they are appended.
  const unreachedMembers = members.filter((member) => !treeRows.some((each) => each.member === member));
  return [...treeRows, ...unreachedMembers.map((member) => ({ member, depth: 0 }))];
}

/**
 * Renders a member's present upstream, followed by the configured upstream if that differs. For a delayed
 * standby it renders the delay instead.
 */
function renderUpstream({
  follows,
  upstream: upstreamAddress,
  configuredUpstream,
  delay = null,
}: ShownMember): string {
  if (delay !== null)
    return delay.until === undefined ? `${formatDuration(delay.ms)} late` : `until ${delay.until}`;
  const presentUpstream = follows ?? upstreamAddress ?? "-";
  const differsFromConfigured = configuredUpstream !== "primary" && configuredUpstream !== presentUpstream;
  return differsFromConfigured ? `${presentUpstream} (${configuredUpstream})` : presentUpstream;
}

/** `guacamole pause` */
export function pauseCommand(ports: CliPorts) {
  return clientCommand("pause")
    .summary("pause automatic failover")
    .description(
      "Pauses automatic failover until 'guacamole resume'. If it was paused for several reasons, it stays paused until all of them are removed. 'guacamole switchover' and 'guacamole failover' still work.",
    )
    .requiredOption("--reason <text>", "the reason, shown in 'guacamole status'")
    .addHelpText("after", '\nExample:\n  guacamole pause --reason "moving the storage of m2"')
    .action(async (options) => {
      const client = await openClient(ports, options);
      const pauses = await client.post("/v1/pause", { body: { reason: options.reason } });
      printResult(ports, options.output, pauses, renderPauses);
    });
}

/** `guacamole resume` */
export function resumeCommand(ports: CliPorts) {
  return clientCommand("resume")
    .summary("resume automatic failover")
    .description(
      "Resumes automatic failover. With --reason only that reason is removed: failover stays paused if there are others.",
    )
    .option("--reason <text>", "remove only this reason")
    .addHelpText("after", '\nExample:\n  guacamole resume --reason "moving the storage of m2"')
    .action(async (options) => {
      const client = await openClient(ports, options);
      const pauses = await client.delete("/v1/pause", { query: { reason: options.reason } });
      printResult(ports, options.output, pauses, renderPauses);
    });
}

function renderPauses(pauses: PausesDocument): string {
  if (pauses.length === 0) return "Automatic failover is on.\n";
  const rows = pauses.map(({ reason, by, since }) => [reason, by, since]);
  return `Automatic failover is paused:\n\n${renderTable(["reason", "by", "since"], rows)}`;
}

function parseWholeNumber(text: string): number {
  const value = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(value))
    throw new InvalidArgumentError("Must be a whole number.");
  return value;
}

function renderDuration(durationMs: number): string {
  return durationMs >= 1_000 ? `${durationMs / 1_000} s` : `${durationMs} ms`;
}
