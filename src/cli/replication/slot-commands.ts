import { Command } from "@commander-js/extra-typings";
import type { ConsumerDocument } from "../../api/replication/logical-documents.ts";
import type { SlotsDocument } from "../../api/replication/slot-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { clientCommand, openClient, printResult } from "../client/client-command.ts";
import { confirmDataLoss } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { CHANGE_IS_COMMITTED, waitUntil, withWaitOptions } from "../client/wait.ts";
import { YES_OPTION } from "../client/warn-first.ts";

const PATH = "/v1/replication/slots";
const CONSUMERS_PATH = "/v1/replication/consumers";
const CONSUMER_PATH = `${CONSUMERS_PATH}/:database/:name` as const;
/**
 * How long a command waits for the primary to create or drop a slot. The primary checks its slots every few
 * seconds.
 */
const SLOT_WAIT_MS_MAX = 15_000;

/** Builds the command `guacamole slot`. */
export function slotCommand(ports: CliPorts) {
  return new Command("slot")
    .summary("manage replication slots that survive a failover")
    .description(
      "Creates physical replication slots for programs that receive WAL, such as backup tools. They exist on every member, so such a program continues after a failover.",
    )
    .addCommand(listCommand(ports), { isDefault: true })
    .addCommand(addCommand(ports))
    .addCommand(removeCommand(ports));
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list the managed slots, with the WAL that each member keeps for them")
    .description(
      "Lists the managed slots and the members' own slots, with the WAL that each member retains for them.",
    )
    .addHelpText("after", "\nExample:\n  guacamole slot list")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const slots = await client.get(PATH);
      // Logical slots are listed only in the table. JSON and YAML output has only the physical slots.
      const consumers = options.output === "table" ? await client.get(CONSUMERS_PATH) : [];
      printResult(ports, options.output, slots, (all) => {
        if (consumers.length === 0) return renderSlots(all);
        return `${all.length === 0 ? "" : `${renderSlots(all)}\n`}${renderConsumers(consumers)}`;
      });
    });
}

function addCommand(ports: CliPorts) {
  const command = clientCommand("add")
    .summary("create a slot")
    .description(
      "Creates a physical replication slot. The primary keeps WAL for it from now on, up to max_slot_wal_keep_size. A physical slot of this name that exists on the primary is taken over.",
    )
    .argument("<name>", "lower-case letters, digits and underscores")
    .option("--database <database>", "create a logical replication slot in this database")
    .option("--plugin <name>", "its output plugin (default: pgoutput)");
  return withWaitOptions(command, "the primary has it", CHANGE_IS_COMMITTED)
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole slot add nightly_backup\n  guacamole slot add warehouse --database sales",
    )
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      const { database, plugin } = options;
      if (database === undefined && plugin !== undefined)
        throw new CliError(EXIT.usage, "--plugin is for logical replication: add --database");
      if (database !== undefined) {
        const all = await client.put(CONSUMER_PATH, { params: { database, name }, body: { plugin } });
        const consumers = options.wait ? await awaitConsumer(ports, client, database, name) : all;
        return printResult(ports, options.output, consumers, renderConsumers);
      }
      const declared = await client.put(`${PATH}/:name`, { params: { name } });
      const slots = options.wait ? await awaitSlot(ports, client, name) : declared;
      printResult(ports, options.output, slots, renderSlots);
    });
}

function removeCommand(ports: CliPorts) {
  return clientCommand("remove")
    .summary("drop a managed slot on every member")
    .description(
      "Drops a managed slot on every member, so that no WAL is retained for it. A member that is down drops it when it returns.",
    )
    .argument("<name>", "name of the slot")
    .option(...YES_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole slot remove nightly_backup")
    .action(async (name, options) => {
      const client = await openClient(ports, options);
      await confirmDataLoss(
        ports,
        options,
        `This drops the slot ${name}: its consumer loses the changes that it has not read.`,
      );
      const consumers = await client.get(CONSUMERS_PATH);
      const consumer = consumers.find(({ slot, isDeclared }) => slot === name && isDeclared);
      if (consumer !== undefined) {
        await client.delete(CONSUMER_PATH, { params: { database: consumer.database, name } });
        const problem = await awaitSlotProblem(ports, client, consumer.database, name);
        if (problem !== null)
          ports.terminal.err(`The slot ${name} is not dropped yet: ${withoutControls(problem)}\n`);
        printResult(ports, options.output, await client.get(CONSUMERS_PATH), renderConsumers);
        return;
      }
      const slots = await client.delete(`${PATH}/:name`, { params: { name } });
      printResult(ports, options.output, slots, renderSlots);
    });
}

/**
 * Waits until the primary has a physical slot.
 * @throws {CliError} `unknown`, with the reason, if the primary does not have the slot in time.
 */
async function awaitSlot(ports: CliPorts, client: Client, name: string): Promise<SlotsDocument> {
  const read = async () => {
    const { reign } = await client.get("/v1/cluster");
    const slots = await client.get(PATH);
    const members = slots.find((slot) => slot.name === name)?.members ?? [];
    return { slots, made: members.find(({ member }) => member === reign?.primary) };
  };
  const { slots, made } = await waitUntil(
    ports,
    SLOT_WAIT_MS_MAX,
    read,
    ({ made }) => made?.keptBytes != null || made?.problem != null,
  );
  if (made?.keptBytes != null && made.problem === null) return slots;
  throw new CliError(
    EXIT.unknown,
    `The slot ${name} is saved in the spec, but the primary does not have it yet: ${made?.problem ?? "it has not answered"}.`,
    `guacamole keeps retrying. 'guacamole slot list' shows its state, and 'guacamole slot remove ${name}' removes it.`,
  );
}

/**
 * Waits until the primary has a logical slot.
 * @throws {CliError} `unknown`, with the reason, if the primary does not have the slot in time.
 */
async function awaitConsumer(
  ports: CliPorts,
  client: Client,
  database: string,
  name: string,
): Promise<ConsumerDocument[]> {
  const problem = await awaitSlotProblem(ports, client, database, name);
  // A slot that the primary has is listed with its standbys. Without standbys, it at least has no problem
  // that says it is missing.
  const isCreated = (all: readonly ConsumerDocument[]) =>
    all.some(
      ({ slot, members, problem: why }) =>
        slot === name && (members.length > 0 || !/^the primary does not|^wal_level/.test(why ?? "")),
    );
  const consumers =
    problem === null
      ? await waitUntil(ports, SLOT_WAIT_MS_MAX, () => client.get(CONSUMERS_PATH), isCreated)
      : [];
  if (isCreated(consumers)) return consumers;
  throw new CliError(
    EXIT.unknown,
    `The slot ${name} is saved in the spec, but the primary does not have it yet: ${problem ?? consumers.find(({ slot }) => slot === name)?.problem}`,
    `guacamole keeps retrying. 'guacamole slot remove ${name}' removes it.`,
  );
}

/**
 * Waits until the primary has checked a declared logical slot, and returns the slot's problem. Null if the
 * slot is as declared.
 */
async function awaitSlotProblem(
  ports: CliPorts,
  client: Client,
  database: string,
  name: string,
): Promise<string | null> {
  const read = () => client.get(CONSUMER_PATH, { params: { database, name } });
  const { state, reason } = await waitUntil(
    ports,
    SLOT_WAIT_MS_MAX,
    read,
    (slotState) => slotState.state !== "pending",
  );
  return state === "in-force" ? null : (reason ?? "the primary has not answered.");
}

function renderConsumers(consumers: readonly ConsumerDocument[]): string {
  if (consumers.length === 0) return "No logical replication slot exists.\n";
  const rows = consumers.map(({ slot, database, isActive, members, problem }) => [
    slot,
    database,
    isActive ? "yes" : "",
    members.flatMap(({ member, canContinue }) => (canContinue ? [member] : [])).join(", ") || "-",
    problem ?? "",
  ]);
  return renderTable(["logical slot", "database", "in use", "failover-ready on", ""], rows);
}

function renderSlots(slots: SlotsDocument): string {
  if (slots.length === 0) return "guacamole manages no replication slots.\n";
  const rows = slots.flatMap(({ name, owner, isDeclared, members }) =>
    members.map(({ member, position, keptBytes, isActive, isReady, problem }) => [
      owner === null ? name : `(for ${owner})`,
      member,
      position ?? "-",
      keptBytes === null ? "-" : renderBytes(keptBytes),
      isActive ? "yes" : "",
      isReady ? "yes" : "",
      problem ?? (isDeclared ? "" : "is being dropped"),
    ]),
  );
  return renderTable(["slot", "member", "from", "keeps", "in use", "ready", "problem"], rows);
}
