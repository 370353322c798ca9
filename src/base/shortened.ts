/** Above every message of guacamole's own, and above a stack trace. */
export const MESSAGE_CHARACTERS_MAX = 4_000;

/**
 * A message that may quote a value of any size, on its way into an answer, a terminal or the log. The middle is left out: the beginning
 * says what is wrong, and the end why, or what to do.
 */
export function shortened(message: string): string {
  if (message.length <= MESSAGE_CHARACTERS_MAX) return message;
  const left = message.length - 2 * KEPT;
  return `${message.slice(0, KEPT)}…(${left} more characters)…${message.slice(-KEPT)}`.toWellFormed();
}

const KEPT = 500;
