import { Command } from "@commander-js/extra-typings";

/** `guacamole wal`, for the help and the completion. `main/backup/wal-command.ts` runs the two commands, before any of this is loaded. */
export function walCommand() {
  return new Command("wal")
    .summary("copy a WAL file into a directory, or out of it; PostgreSQL runs this")
    .description(
      "The archive_command and the restore_command that 'guacamole backup set --archive-dir' sets. They need no configuration and no member.",
    )
    .addCommand(
      new Command("archive")
        .summary("put a WAL file into an archive, whole and synced")
        .description(
          "Copies a file into the directory, which must exist. Exit code 0: it is there, also after a power cut. 1: it is not. A file with the same contents counts as archived, an incomplete copy is replaced, and other contents are never overwritten.",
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
          "Exit code 0: the file is copied. 1: the archive lacks it. 200: the archive cannot be read, or the copy cannot be written; that fails a recovery, which would otherwise end early. A standby's own fetch gets 1 then, and tries again.",
        )
        .argument("<directory>", "the archive")
        .argument("<name>", "the name of the WAL file: %f")
        .argument("<file>", "where the copy goes: %p")
        .addHelpText(
          "after",
          "\nExample:\n  guacamole wal fetch /backup/wal 000000010000000000000007 /tmp/segment",
        ),
    );
}
