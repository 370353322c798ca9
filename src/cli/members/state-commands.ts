import { constants } from "node:fs";
import { type FileHandle, open, rename, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { renderBytes } from "../../base/byte-size.ts";
import { messageOf } from "../../base/message-of.ts";
import { clientCommand, LINEARIZABLE_OPTION, openClient, printResult } from "../client/client-command.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderConsensus } from "./render-members.ts";

/** `guacamole consensus` */
export function consensusCommand(ports: CliPorts) {
  return clientCommand("consensus")
    .summary("show the Raft group: leader, log, voters, learners")
    .description(
      "Shows the Raft group as one member sees it. Only the Raft leader knows how far the others have caught up.",
    )
    .option(...LINEARIZABLE_OPTION)
    .addHelpText("after", "\nExample:\n  guacamole consensus --output json | jq .group.voters")
    .action(async (options) => {
      const client = await openClient(ports, options);
      const consistency = options.linearizable && "linearizable";
      const consensus = await client.get("/v1/consensus", { query: { consistency } });
      printResult(ports, options.output, consensus, renderConsensus);
    });
}

interface BackupResult {
  readonly file: string;
  readonly index: number;
  readonly bytes: number;
  /** The ids of the recovery keys that decrypt the file. Empty if the file is not encrypted. */
  readonly recoveryKeys: readonly string[];
}

/** `guacamole backup-state` */
export function backupStateCommand(ports: CliPorts) {
  return clientCommand("backup-state")
    .summary("back up guacamole's cluster state to a file")
    .description(
      "Writes the cluster state to a file: members, settings, the primary, hashes of tokens. It does not contain PostgreSQL's data. It contains the key of the cluster's CA, so it is encrypted for the recovery keys of 'guacamole backup key', if there are any.",
    )
    .argument("<file>", "the file to write; only its owner can read it")
    .option("--force", "replace an existing file")
    .addHelpText(
      "after",
      "\nExample:\n  guacamole backup-state /backup/guacamole-$(date +%F).state\n\nIf every member's data-dir is lost, 'guacamole recover restore' makes a new cluster from this file.",
    )
    .action(async (file, options) => {
      const client = await openClient(ports, options);
      // The temporary file has an unpredictable name, because it contains the CA's private key.
      const partialPath = `${file}.${ports.newId()}.partial`;
      // The file is created before the transfer, so that a directory without write permission is reported at
      // once.
      const handle = await createPartialFile(partialPath, file, options.force === true);
      let result: BackupResult;
      try {
        const { body, headers } = await client.transport.stream("/v1/backup", ports.interrupted);
        const bytes = await writeStreamTo(body, handle);
        const recoveryKeys = headers.get("x-guacamole-recovery-keys")?.split(",") ?? [];
        result = { file, index: Number(headers.get("x-guacamole-index") ?? 0), bytes, recoveryKeys };
        await handle.sync();
        await handle.close();
        await rename(partialPath, file);
        await syncDirectory(dirname(file));
      } catch (error) {
        await handle.close();
        await rm(partialPath, { force: true });
        throw error;
      }
      printResult(ports, options.output, result, renderBackup);
    });
}

function renderBackup({ file, index, bytes, recoveryKeys }: BackupResult): string {
  const protection =
    recoveryKeys.length === 0
      ? "It is not encrypted, and contains the key of the cluster's CA. After 'guacamole backup key create', such files are encrypted."
      : `It is encrypted for the recovery key ${recoveryKeys.join(" or ")}, which 'guacamole recover restore' needs as --key.`;
  return `${file}: the cluster state up to entry ${index}, ${renderBytes(bytes)}.\n${protection}\n`;
}

async function createPartialFile(partialPath: string, file: string, isForced: boolean): Promise<FileHandle> {
  try {
    if (!isForced && (await Bun.file(file).exists())) {
      throw new CliError(EXIT.usage, `${file} already exists`, "Choose another file, or add --force.");
    }
    return await open(partialPath, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL, 0o600);
  } catch (error) {
    if (error instanceof CliError) throw error;
    throw new CliError(EXIT.usage, `${file} cannot be written: ${messageOf(error)}`);
  }
}

async function writeStreamTo(body: ReadableStream<Uint8Array>, to: FileHandle): Promise<number> {
  let bytes = 0;
  for await (const chunk of body) {
    await to.writeFile(chunk);
    bytes += chunk.byteLength;
  }
  return bytes;
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
