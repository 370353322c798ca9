/**
 * The polynomial of CRC-32C (Castagnoli), the checksum with which PostgreSQL protects each WAL record. The
 * checksum is implemented in this file because the runtime has only zlib's CRC-32.
 */

const POLYNOMIAL = 0x82f63b78;
const LOOKUP_TABLE_COUNT = 8;

let cachedTables: Int32Array | null = null;

/**
 * Builds the lookup tables for the slicing-by-8 algorithm, which processes eight bytes in one step. Table n
 * holds the contribution to the CRC of a byte that is followed by n more bytes.
 */
function buildTables(): Int32Array {
  const tables = new Int32Array(LOOKUP_TABLE_COUNT * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let slice = 0; slice < LOOKUP_TABLE_COUNT; slice += 1) {
      for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0);
      tables[slice * 256 + byte] = crc;
    }
  }
  return tables;
}

/**
 * Returns the checksum of the bytes from offset `from` up to, but not including, offset `to`.
 * @param previousCrc the checksum of the preceding bytes, to continue a checksum over several ranges.
 */
export function crc32c(bytes: DataView, from: number, to: number, previousCrc = 0): number {
  cachedTables ??= buildTables();
  const tables = cachedTables;
  const tableEntry = (slice: number, byte: number) => tables[slice * 256 + (byte & 0xff)] ?? 0;
  let crc = ~previousCrc;
  let offset = from;
  for (; offset + LOOKUP_TABLE_COUNT <= to; offset += LOOKUP_TABLE_COUNT) {
    const low = crc ^ bytes.getInt32(offset, true);
    const high = bytes.getInt32(offset + 4, true);
    crc =
      tableEntry(7, low) ^ tableEntry(6, low >>> 8) ^ tableEntry(5, low >>> 16) ^ tableEntry(4, low >>> 24);
    crc ^=
      tableEntry(3, high) ^
      tableEntry(2, high >>> 8) ^
      tableEntry(1, high >>> 16) ^
      tableEntry(0, high >>> 24);
  }
  for (; offset < to; offset += 1) crc = (crc >>> 8) ^ tableEntry(0, crc ^ bytes.getUint8(offset));
  return ~crc >>> 0;
}
