/** Those of clients and of the WAL receiver, which do not end a server. */
const OF_OTHERS = /the database system is|terminating|could not (?:connect|receive|start WAL)/;

/** The last error in a log that may have ended the server. Absent: there is none. */
export function fatalIn(log: string): { readonly fatal?: string } {
  const errors = log.match(/\b(?:FATAL|PANIC): .*/g) ?? [];
  const fatal = errors.findLast((line) => !OF_OTHERS.test(line));
  return fatal === undefined ? {} : { fatal: fatal.replace(/\s+/g, " ") };
}
