/**
 * The polynomial of CRC-32C (Castagnoli), the checksum with which PostgreSQL protects each WAL record. The
 * checksum is implemented in this file because the runtime has only zlib's CRC-32.
 */

const POLYNOMIAL = 0x82f63b78;
const SLICES = 8;

let built: Int32Array | null = null;

/**
 * Builds the lookup tables for the slicing-by-8 algorithm, which processes eight bytes in one step. Table n
 * holds the contribution to the CRC of a byte that is followed by n more bytes.
 */
function buildTables(): Int32Array {
  const tables = new Int32Array(SLICES * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let slice = 0; slice < SLICES; slice += 1) {
      for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? POLYNOMIAL : 0);
      tables[slice * 256 + byte] = crc;
    }
  }
  return tables;
}

/**
 * Returns the checksum of the bytes from offset `from` up to, but not including, offset `to`.
 * @param before the checksum of the preceding bytes, to continue a checksum over several ranges.
 */
export function crc32c(bytes: DataView, from: number, to: number, before = 0): number {
  built ??= buildTables();
  const tables = built;
  const effect = (slice: number, byte: number) => tables[slice * 256 + (byte & 0xff)] ?? 0;
  let crc = ~before;
  let at = from;
  for (; at + SLICES <= to; at += SLICES) {
    const low = crc ^ bytes.getInt32(at, true);
    const high = bytes.getInt32(at + 4, true);
    crc = effect(7, low) ^ effect(6, low >>> 8) ^ effect(5, low >>> 16) ^ effect(4, low >>> 24);
    crc ^= effect(3, high) ^ effect(2, high >>> 8) ^ effect(1, high >>> 16) ^ effect(0, high >>> 24);
  }
  for (; at < to; at += 1) crc = (crc >>> 8) ^ effect(0, crc ^ bytes.getUint8(at));
  return ~crc >>> 0;
}
