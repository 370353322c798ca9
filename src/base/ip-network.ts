/** Parses, formats and compares IPv4 and IPv6 addresses and networks. */
import { err, ok, type Result } from "./result.ts";

/** A range of IP addresses. The bits after the prefix are zero. */
export interface IpNetwork {
  readonly bytes: readonly number[];
  readonly prefixLength: number;
}

/**
 * Parses a network in CIDR notation, such as `10.0.0.0/8` or `2001:db8::/32`. A text without a prefix length
 * stands for a single address. Bits after the prefix are set to zero.
 */
export function parseIpNetwork(text: string): Result<IpNetwork, string> {
  const [host = "", prefix, ...rest] = text.split("/");
  const bytes = parseIpAddress(host);
  if (bytes === null || rest.length > 0) return err(`'${text}' is no IP address`);
  const bits = bytes.length * 8;
  if (prefix === undefined) return ok({ bytes, prefixLength: bits });
  if (!/^(0|[1-9]\d{0,2})$/.test(prefix) || Number(prefix) > bits)
    return err(`'${text}' has a prefix that is not between 0 and ${bits}`);
  return ok(clearHostBits({ bytes, prefixLength: Number(prefix) }));
}

/**
 * Parses the address of one client, as PostgreSQL sees it. Some programs log an IPv4 client with an
 * IPv4-mapped IPv6 address (`::ffff:10.0.0.7`). PostgreSQL never sees a client by such an address, so it is
 * converted to IPv4. Returns null if the text is not an address, or is a range of several addresses.
 */
export function parseClientAddress(text: string): IpNetwork | null {
  const network = parseIpNetwork(text.trim());
  if (!network.ok || network.value.prefixLength !== network.value.bytes.length * 8) return null;
  const { bytes } = network.value;
  return isMappedIpv4(network.value) ? { bytes: bytes.slice(12), prefixLength: 32 } : network.value;
}

/**
 * Checks whether the network lies within `::ffff:0:0/96`, the IPv4-mapped IPv6 addresses. PostgreSQL never
 * sees a client with such an address.
 */
export function isMappedIpv4({ bytes, prefixLength }: IpNetwork): boolean {
  const isMapped = bytes.slice(0, 12).every((byte, index) => byte === (index < 10 ? 0 : 0xff));
  return bytes.length === 16 && prefixLength >= 96 && isMapped;
}

/**
 * Parses an IP address into its 4 or 16 bytes, or returns null if the text is invalid. An IPv4 address needs
 * all four numbers.
 */
export function parseIpAddress(text: string): readonly number[] | null {
  return text.includes(":") ? parseIpv6(text) : parseIpv4(text);
}

/**
 * Converts a netmask such as `255.255.0.0` to a prefix length. `bits` is the length of the whole mask (32 or
 * 128). Returns null if the mask is invalid, or if its set bits are not all at its start.
 */
export function prefixOfMask(text: string): { readonly prefixLength: number; readonly bits: number } | null {
  const bytes = parseIpAddress(text);
  if (bytes === null) return null;
  const digits = bytes.map((byte) => byte.toString(2).padStart(8, "0")).join("");
  const match = /^(1*)0*$/.exec(digits);
  return match === null ? null : { prefixLength: match[1]?.length ?? 0, bits: digits.length };
}

/** Formats a network as PostgreSQL shows it, always with the prefix length. */
export function formatIpNetwork({ bytes, prefixLength }: IpNetwork): string {
  return `${formatIpAddress(bytes)}/${prefixLength}`;
}

/** Checks whether every address of `inner` belongs to `outer`. An IPv4 network contains no IPv6 address. */
export function containsNetwork(outer: IpNetwork, inner: IpNetwork): boolean {
  if (outer.bytes.length !== inner.bytes.length || inner.prefixLength < outer.prefixLength) return false;
  const masked = clearHostBits({ bytes: inner.bytes, prefixLength: outer.prefixLength });
  return masked.bytes.every((byte, index) => byte === outer.bytes[index]);
}

function clearHostBits({ bytes, prefixLength }: IpNetwork): IpNetwork {
  const masked = bytes.map((byte, index) => {
    const bits = Math.min(8, Math.max(0, prefixLength - index * 8));
    return byte & (0xff << (8 - bits)) & 0xff;
  });
  return { bytes: masked, prefixLength };
}

function parseIpv4(text: string): readonly number[] | null {
  const parts = text.split(".");
  const hasFourNumbers = parts.length === 4 && parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part));
  const bytes = parts.map(Number);
  return hasFourNumbers && bytes.every((byte) => byte <= 255) ? bytes : null;
}

function parseIpv6(text: string): readonly number[] | null {
  const halves = text.split("::");
  if (halves.length > 2) return null;
  const [head, tail] = halves.map((half) => (half === "" ? [] : parseIpv6Groups(half)));
  if (head === undefined || head === null || tail === null) return null;
  if (tail === undefined) return head.length === 16 ? head : null;
  const omittedBytes = 16 - head.length - tail.length;
  return omittedBytes < 2 ? null : [...head, ...Array.from({ length: omittedBytes }, () => 0), ...tail];
}

/**
 * Parses colon-separated groups of an IPv6 address into bytes, or returns null if a group is invalid. The
 * last group can be an IPv4 address.
 */
function parseIpv6Groups(text: string): readonly number[] | null {
  const groups = text.split(":");
  const bytes: number[] = [];
  for (const [index, group] of groups.entries()) {
    const ipv4 = group.includes(".") && index === groups.length - 1 ? parseIpv4(group) : null;
    if (ipv4 !== null) bytes.push(...ipv4);
    else if (/^[0-9A-Fa-f]{1,4}$/.test(group))
      bytes.push(Number.parseInt(group, 16) >> 8, Number.parseInt(group, 16) & 0xff);
    else return null;
  }
  return bytes;
}

function formatIpAddress(bytes: readonly number[]): string {
  if (bytes.length === 4) return bytes.join(".");
  const groups = Array.from({ length: 8 }, (_, index) =>
    (((bytes[2 * index] ?? 0) << 8) | (bytes[2 * index + 1] ?? 0)).toString(16),
  );
  // The longest run of at least two zero groups is shortened (RFC 5952).
  const { at, length } = longestZeroRun(groups);
  if (length < 2) return groups.join(":");
  return `${groups.slice(0, at).join(":")}::${groups.slice(at + length).join(":")}`;
}

function longestZeroRun(groups: readonly string[]): { readonly at: number; readonly length: number } {
  let longest = { at: 0, length: 0 };
  for (const at of groups.keys()) {
    const zeros = groups.slice(at).findIndex((group) => group !== "0");
    const length = zeros === -1 ? groups.length - at : zeros;
    if (length > longest.length) longest = { at, length };
  }
  return longest;
}

export function isLoopback(address: string): boolean {
  return address.startsWith("127.") || address === "::1";
}
