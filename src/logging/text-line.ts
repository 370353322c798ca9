/** A line of the log for people: what the JSON line says, without its punctuation. */
export function textLine(json: string): string {
  const { level, time, event, ...fields } = JSON.parse(json) as Readonly<Record<string, unknown>>;
  const shown = Object.entries(fields).map(([name, value]) => `${name}=${textOf(value)}`);
  return `${[time, String(level).toUpperCase().padEnd(5), event, ...shown].join(" ")}\n`;
}

/** Quoted if it could be read otherwise, or would control a terminal. */
function textOf(value: unknown): string {
  return typeof value === "string" && /^[^\s"=\p{Cc}]+$/u.test(value) ? value : JSON.stringify(value);
}
