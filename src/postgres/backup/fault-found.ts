/**
 * The evidence that a backup's data is bad, in the words of PostgreSQL and of pgBackRest 2.45 to 2.60. Only that marks a backup: an error
 * that is not listed here may be of the storage, the network or the host, and fails one rehearsal.
 */
import type { FaultKind } from "../../cluster/backup/job-records.ts";

export class FaultFound extends Error {
  readonly kind: FaultKind;

  constructor(kind: FaultKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

const anyOf = (...patterns: readonly RegExp[]) => new RegExp(patterns.map(({ source }) => source).join("|"));

const UNDECODABLE = anyOf(
  // pgBackRest has these for a lack of memory, too.
  /(?:lz4|zst) error: \[-?\d+\] (?!.*(?:[Aa]lloc|memory))/,
  /(?:zlib threw|bz2) error: \[-?\d+\] data error/,
  /unexpected eof in compressed data/,
  // gzip and zstd. Their "unexpected end of file" may be of a pipe that has broken.
  /invalid compressed data--|Decoding error \(\d+\) : (?!.*(?:[Aa]lloc|memory))/,
);

/** Whether a program says that a file does not decompress. */
export function isUndecodable(said: string): boolean {
  return UNDECODABLE.test(said);
}

/** pgBackRest's exit codes. It ends with that of its first error, and also prints those of the retries. */
const [CHECKSUM, FORMAT, FILE_MISSING, CRYPTO] = [26, 29, 55, 95];

/** It has tried the copy, too. A garbled answer of an object store is also a `FormatError`, but has no line. */
const UNPARSED_MANIFEST = /unable to load backup manifest file .*FormatError: [^']* at line \d/s;

/**
 * What the failure of pgBackRest's `restore` shows of a file of the backup. Null: nothing. `missing` is also said of a repository that has
 * gone away as a whole.
 */
export function pgbackrestEvidence(output: string): "damaged" | "missing" | null {
  // `backup.info` is the repository's. It is also the file at which a wrong passphrase fails.
  if (output.includes("backup.info")) return null;
  const code = Number(/ended with exit code (\d+):/.exec(output)?.[1]);
  if (code === FILE_MISSING)
    return /unable to open missing file '[^']*\/\d{8}-\d{6}F/.test(output) ? "missing" : null;
  const isDamaged =
    code === CHECKSUM ||
    (code === FORMAT && (isUndecodable(output) || UNPARSED_MANIFEST.test(output))) ||
    (code === CRYPTO && /cipher header (?:invalid|missing)|unable to flush/.test(output));
  return isDamaged ? "damaged" : null;
}

const CHANGED_FILE = anyOf(
  /checksum mismatch|invalid manifest checksum/,
  /has size \d+ on disk but size|is present in the manifest but not on disk/,
  /could not parse backup manifest: (?!.*version)|backup_manifest": No such file/,
);

/** Whether an error of `pg_verifybackup` is of a file that has changed or is gone, and not of one that it could not read. */
export function isChangedFile(words: string): boolean {
  return CHANGED_FILE.test(words);
}

const UNREPLAYABLE =
  /(?:FATAL|PANIC): {2}(?:WAL contains references to invalid pages|invalid page in block|WAL was generated with .?wal_level)/;

/** Whether the log of a recovery shows that whole WAL cannot be replayed on the backup. */
export function isUnreplayable(log: string): boolean {
  return UNREPLAYABLE.test(log);
}

/**
 * Whether an error of the server is of damaged data: corruption, or a lost file of a relation or of the transactions' status. The code for
 * a missing file is also that of a library which this host lacks, and any failure without a code of its own has XX000.
 */
export function isDamage(code: string, words: string): boolean {
  if (code === "XX001" || code === "XX002") return true;
  const isLost = /could not open file "(?:base|global|pg_tblspc)\/|could not access status of transaction/;
  return (code === "58P01" || code === "XX000") && isLost.test(words);
}
