/** Quotes a name as an SQL identifier, whatever characters the name contains. */
export function sqlName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}
