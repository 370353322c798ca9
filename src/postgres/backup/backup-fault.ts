/**
 * Recognizes evidence that a backup's data is bad in the error messages of PostgreSQL and of pgBackRest 2.45
 * to 2.60.
 *
 * Only this evidence gets a backup recorded as faulty. An error that is not listed in this file may come from
 * the storage, the network or the host, and only fails one restore test.
 */
import type { FaultKind } from "../../cluster/backup/job-records.ts";

/** A failure of a restore test that proves the backup or its WAL to be bad. */
export class BackupFault extends Error {
  readonly kind: FaultKind;

  constructor(kind: FaultKind, message: string) {
    super(message);
    this.kind = kind;
  }
}

const anyOf = (...patterns: readonly RegExp[]) => new RegExp(patterns.map(({ source }) => source).join("|"));

const DECOMPRESSION_ERROR = anyOf(
  // pgBackRest also reports a lack of memory as an lz4 or zst error.
  /(?:lz4|zst) error: \[-?\d+\] (?!.*(?:[Aa]lloc|memory))/,
  /(?:zlib threw|bz2) error: \[-?\d+\] data error/,
  /unexpected eof in compressed data/,
  // These are the messages of gzip and zstd. Their "unexpected end of file" is not listed, because a broken
  // pipe can cause it.
  /invalid compressed data--|Decoding error \(\d+\) : (?!.*(?:[Aa]lloc|memory))/,
);

/** Checks whether a program's output reports that a file cannot be decompressed. */
export function isDecompressionError(output: string): boolean {
  return DECOMPRESSION_ERROR.test(output);
}

/**
 * pgBackRest's exit codes. pgBackRest exits with the code of its first error, and also prints the errors of
 * its retries.
 */
const [CHECKSUM_ERROR_CODE, FORMAT_ERROR_CODE, FILE_MISSING_CODE, CRYPTO_ERROR_CODE] = [26, 29, 55, 95];

/**
 * Matches the error for a manifest that cannot be parsed, which pgBackRest reports after it has also tried
 * the manifest's copy. A garbled response from an object store is a `FormatError` too, but has no line
 * number.
 */
const MANIFEST_PARSE_ERROR = /unable to load backup manifest file .*FormatError: [^']* at line \d/s;

/**
 * Returns what the output of a failed `pgbackrest restore` shows about a file of the backup, or null if it
 * shows nothing. The result is also `missing` if the entire repository has become unavailable.
 */
export function pgbackrestEvidence(output: string): "damaged" | "missing" | null {
  // `backup.info` belongs to the repository, not to one backup. A wrong passphrase also fails at that file.
  if (output.includes("backup.info")) return null;
  const code = Number(/ended with exit code (\d+):/.exec(output)?.[1]);
  if (code === FILE_MISSING_CODE)
    return /unable to open missing file '[^']*\/\d{8}-\d{6}F/.test(output) ? "missing" : null;
  const isDamaged =
    code === CHECKSUM_ERROR_CODE ||
    (code === FORMAT_ERROR_CODE && (isDecompressionError(output) || MANIFEST_PARSE_ERROR.test(output))) ||
    (code === CRYPTO_ERROR_CODE && /cipher header (?:invalid|missing)|unable to flush/.test(output));
  return isDamaged ? "damaged" : null;
}

const CHANGED_FILE = anyOf(
  /checksum mismatch|invalid manifest checksum/,
  /has size \d+ on disk but size|is present in the manifest but not on disk/,
  /could not parse backup manifest: (?!.*version)|backup_manifest": No such file/,
);

/**
 * Checks whether an error of `pg_verifybackup` is about a changed or missing file, as opposed to a file that
 * it could not read.
 */
export function isChangedFileError(message: string): boolean {
  return CHANGED_FILE.test(message);
}

const UNREPLAYABLE =
  /(?:FATAL|PANIC): {2}(?:WAL contains references to invalid pages|invalid page in block|WAL was generated with .?wal_level)/;

/**
 * Checks whether the log of a recovery shows that the WAL, although intact, cannot be replayed on the backup.
 */
export function isUnreplayable(log: string): boolean {
  return UNREPLAYABLE.test(log);
}

/**
 * Checks whether a server error indicates damaged data: corruption, or a lost relation file or transaction
 * status file. The SQLSTATE alone is not enough for a lost file, because 58P01 is also raised for a library
 * that this host lacks, and XX000 for any failure without a more specific code.
 */
export function isDataDamageError(code: string, message: string): boolean {
  if (code === "XX001" || code === "XX002") return true;
  const lostFilePattern =
    /could not open file "(?:base|global|pg_tblspc)\/|could not access status of transaction/;
  return (code === "58P01" || code === "XX000") && lostFilePattern.test(message);
}
