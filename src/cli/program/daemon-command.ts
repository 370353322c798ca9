/**
 * Checks whether the command line is `run` or `supervise`, and should therefore go to `runDaemonCommandLine`.
 */
export function isDaemonCommand([command]: readonly string[]): boolean {
  return command === "run" || command === "supervise";
}
