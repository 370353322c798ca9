/** Removes a directory that lies outside every enclosure, once this process has ended, even by kill -9. */

import { spawn } from "node:child_process";

/** The kernel closes the pipe that the janitor reads. In a session of its own, it gets no Ctrl-C. */
export function removeAfterExit(directory: string): void {
  const janitor = spawn("sh", ["-c", 'cat; rm -rf -- "$1"', "janitor", directory], {
    cwd: "/",
    detached: true,
    stdio: ["pipe", "ignore", "inherit"],
  });
  janitor.unref();
}
