/**
 * The length above which a message is shortened. The limit is longer than any of guacamole's own messages,
 * and longer than a stack trace.
 */
export const MESSAGE_CHARACTERS_MAX = 4_000;

/**
 * Shortens a message that may quote a value of any size, before the message goes into a response, a terminal
 * or the log. The middle is omitted, because the start says what is wrong, and the end says why or what to
 * do.
 */
export function shortenMessage(message: string): string {
  if (message.length <= MESSAGE_CHARACTERS_MAX) return message;
  const omittedCount = message.length - 2 * CHARACTERS_AT_EACH_END;
  return `${message.slice(0, CHARACTERS_AT_EACH_END)}…(${omittedCount} more characters)…${message.slice(-CHARACTERS_AT_EACH_END)}`.toWellFormed();
}

const CHARACTERS_AT_EACH_END = 500;
