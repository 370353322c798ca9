import { Command } from "@commander-js/extra-typings";
import { createSecretKey, publicKeyOf } from "../../api/backup/encrypted-state.ts";
import { keyIdOf } from "../../cluster/backup/state-keys.ts";
import { clientCommand, openClient, printResult, requestAndPrint } from "../client/client-command.ts";
import { YES_TO_DISABLING_PROTECTION } from "../client/confirm-consequences.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderLines, renderTable } from "../client/render-table.ts";
import type { Client } from "../client/typed-client.ts";
import { readKeyFile, writeKeyFile, writeKeyPair } from "./key-file.ts";

/** The use of each backup key: the keys in the spec, and the keys that only existing backups have. */
interface BackupKeyUsage {
  readonly keys: readonly {
    readonly id: string;
    readonly isInSpec: boolean;
    /** The backups whose cluster state this key decrypts, oldest first. */
    readonly backups: readonly string[];
    /** The backups whose cluster state this key decrypts, and that no key in the spec can decrypt. */
    readonly stranded: readonly string[];
  }[];
  /** The reasons why the list of backups may be incomplete. */
  readonly problems: readonly string[];
}

/** Builds the command `guacamole backup key`. */
export function keyCommand(ports: CliPorts) {
  return new Command("key")
    .summary("manage the keys that encrypt the cluster state in backups")
    .description(
      "When a key is set, each backup includes the encrypted cluster state: spec, tokens and CA. 'guacamole recover from-backup' needs the key after the loss of all hosts.",
    )
    .addCommand(createCommand(ports))
    .addCommand(listCommand(ports))
    .addCommand(checkCommand(ports))
    .addCommand(removeCommand(ports));
}

function createCommand(ports: CliPorts) {
  return clientCommand("create")
    .summary("create a key, and encrypt the cluster state in future backups for it")
    .description(
      "Writes a new secret key to a file and adds its public key to the spec. The cluster never receives the secret key. Keys that are already in the spec are kept.",
    )
    .argument("<file>", "the file to write; it must not exist, and only its owner can read it")
    .option(
      "--public-key-file <file>",
      "do not contact a cluster; write the public key to this file, for use in a spec",
    )
    .addHelpText(
      "after",
      "\nExamples:\n  guacamole backup key create orders.key\n  guacamole backup key create orders.key --public-key-file orders.pub",
    )
    .action(async (file, options) => {
      const { publicKeyFile } = options;
      if (file === "-" || publicKeyFile === "-")
        throw new CliError(EXIT.usage, "give a file name: the secret key is not written to standard output");
      if (publicKeyFile !== undefined) {
        const publicKey = await writeKeyPair(file, publicKeyFile);
        const id = keyIdOf(publicKey);
        return printResult(ports, options.output, { id, publicKey, file }, () =>
          renderLines([
            `${file} has the secret key ${id}. Keep it away from the hosts and the backups: it cannot be recreated.`,
            `No cluster uses this key yet. ${publicKeyFile} has the public key, for backups.publicKeys of a spec.`,
          ]),
        );
      }
      const client = await openClient(ports, options);
      const { name } = await client.get("/v1/cluster");
      const secretKey = await createSecretKey();
      const publicKey = publicKeyOf(secretKey);
      const id = keyIdOf(publicKey);
      await writeKeyFile(file, secretKey, name);
      await client.post("/v1/backups/keys", { body: { publicKey } }).catch((error: unknown) => {
        // The key file is retained, because the change may have been committed despite the error.
        ports.terminal.err(`${file} is kept. Remove it unless 'guacamole backup key list' shows ${id}.\n`);
        throw error;
      });
      printResult(ports, options.output, { id, publicKey, file }, () =>
        renderLines([
          `${file} has the secret key ${id}. Move it away from the hosts and the backups: it cannot be recreated.`,
          "This key decrypts the cluster state only in future backups. Take one with 'guacamole backup create'.",
          "If you keep the spec in a file, add this to backups.publicKeys there:",
          `  ${publicKey}`,
        ]),
      );
    });
}

function listCommand(ports: CliPorts) {
  return clientCommand("list")
    .summary("list keys and the backups that each one decrypts")
    .description("Lists the keys in the spec, and removed keys that existing backups still need.")
    .addHelpText("after", "\nExample:\n  guacamole backup key list")
    .action((options) => requestAndPrint(ports, options, readKeyUse, renderKeyUse));
}

function checkCommand(ports: CliPorts) {
  return clientCommand("check")
    .summary("check that a key file matches the newest backup")
    .description(
      "Checks that a key file is intact, and that the cluster state in the newest backup is encrypted for its key. The file is not sent anywhere. Exit code 5 means that the key does not match.",
    )
    .argument("<file>", "the key file; - for standard input")
    .addHelpText("after", "\nExample:\n  guacamole backup key check orders.key")
    .action(async (file, options) => {
      const ids = (await readKeyFile(file)).map((key) => keyIdOf(publicKeyOf(key)));
      const newest = (await (await openClient(ports, options)).get("/v1/backups")).backups.at(-1);
      const id = ids.find((each) => newest?.stateKeys?.includes(each));
      if (newest === undefined || id === undefined)
        throw new CliError(
          EXIT.failed,
          `${newest === undefined ? "No backup" : `The newest backup, ${newest.name},`} has ${newest === undefined ? "the" : "no"} cluster state for the key ${ids.join(" or ")}.`,
          "'guacamole backup key list' shows the keys. If the spec has this one, run 'guacamole backup create'.",
        );
      const match = { id, backup: newest.name };
      printResult(
        ports,
        options.output,
        match,
        () => `The key ${id} is intact, and matches ${newest.name}.\n`,
      );
    });
}

function removeCommand(ports: CliPorts) {
  return clientCommand("remove")
    .summary("stop using a key for future backups")
    .description(
      "Removes a public key from the spec. Existing backups are not changed, and the key still decrypts them.",
    )
    .argument("<id>", "the key's id, as 'guacamole backup key list' shows it")
    .option(...YES_TO_DISABLING_PROTECTION)
    .addHelpText("after", "\nExample:\n  guacamole backup key remove 3f9c2a71be04")
    .action(async (id, options) => {
      const client = await openClient(ports, options);
      await client.delete("/v1/backups/keys/:id", { params: { id } });
      printResult(ports, options.output, await readKeyUse(client), renderKeyUse);
    });
}

async function readKeyUse(client: Client): Promise<BackupKeyUsage> {
  const specKeyIds = (await client.get("/v1/backups/keys")).map(({ id }) => id);
  const { backups, problems } = await client.get("/v1/backups");
  const ids = new Set([...specKeyIds, ...backups.flatMap(({ stateKeys = [] }) => stateKeys)]);
  const keys = [...ids].map((id) => {
    const decryptable = backups.filter(({ stateKeys }) => stateKeys?.includes(id));
    const stranded = decryptable.filter(
      ({ stateKeys }) => !stateKeys?.some((each) => specKeyIds.includes(each)),
    );
    return {
      id,
      isInSpec: specKeyIds.includes(id),
      backups: decryptable.map(({ name }) => name),
      stranded: stranded.map(({ name }) => name),
    };
  });
  return { keys, problems: problems.map(({ member, problem }) => `${member}: ${problem}`) };
}

function renderKeyUse({ keys, problems }: BackupKeyUsage): string {
  const rows = keys.map(({ id, isInSpec, backups }) => [
    id,
    isInSpec ? "yes" : "no",
    String(backups.length),
    backups.at(-1) ?? "",
  ]);
  const notes = [
    ...keys.flatMap(({ id, stranded }) =>
      stranded.length === 0
        ? []
        : [
            `Keep the file of ${id}: no key in the spec can decrypt ${stranded.length} of its backups. The newest of them is ${stranded.at(-1)}.`,
          ],
    ),
    ...(keys.some(({ isInSpec }) => isInSpec)
      ? []
      : ["No key is set, so new backups lack the cluster state: run 'guacamole backup key create FILE'."]),
    ...problems,
  ];
  const table = rows.length === 0 ? "" : renderTable(["key", "in spec", "backups", "newest"], rows);
  return `${table}${renderLines(notes)}`;
}
