import { Command } from "@commander-js/extra-typings";

/**
 * Declares `guacamole wal` for the help and for shell completion only. `main/wal-command.ts` runs its two
 * subcommands, before the rest of the command line is loaded.
 */
export function walCommand() {
  return new Command("wal")
    .summary("archive or fetch a WAL file; PostgreSQL runs this")
    .description(
      "The archive_command and restore_command that 'guacamole backup set --archive-dir' configures. They need no configuration file and no running member.",
    )
    .addCommand(
      new Command("archive")
        .summary("copy a WAL file to an archive, complete and synced to disk")
        .description(
          "Copies a file into the directory, which must exist. Exit code 0: the file is archived and survives a power failure. 1: it is not archived. An existing file with the same contents counts as archived, an incomplete copy is replaced, and a file with different contents is never overwritten.",
        )
        .argument("<file>", "the WAL file: %p")
        .argument("<directory>", "the archive")
        .addHelpText(
          "after",
          "\nExample:\n  guacamole wal archive pg_wal/000000010000000000000007 /backup/wal",
        ),
    )
    .addCommand(
      new Command("fetch")
        .summary("copy a WAL file out of an archive")
        .description(
          "Copies a file out of the archive. Exit code 0: the file was copied. 1: it is not in the archive. 200: the archive cannot be read or the copy cannot be written; this fails a recovery, which would otherwise end early. A standby's own fetch gets 1 in that case, and retries.",
        )
        .argument("<directory>", "the archive")
        .argument("<name>", "the name of the WAL file: %f")
        .argument("<file>", "the destination: %p")
        .addHelpText(
          "after",
          "\nExample:\n  guacamole wal fetch /backup/wal 000000010000000000000007 /tmp/segment",
        ),
    );
}
