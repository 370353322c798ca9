/**
 * Converts a JSON log line into a line for people, which has the same contents without JSON's punctuation.
 */
export function jsonLogLineToText(json: string): string {
  const { level, time, event, ...fields } = JSON.parse(json) as Readonly<Record<string, unknown>>;
  const pairs = Object.entries(fields).map(([name, value]) => `${name}=${formatFieldValue(value)}`);
  return `${[time, String(level).toUpperCase().padEnd(5), event, ...pairs].join(" ")}\n`;
}

/**
 * Formats a field's value. The value is quoted if it would be ambiguous otherwise, or if it has characters
 * that would control a terminal.
 */
function formatFieldValue(value: unknown): string {
  return typeof value === "string" && /^[^\s"=\p{Cc}]+$/u.test(value) ? value : JSON.stringify(value);
}
