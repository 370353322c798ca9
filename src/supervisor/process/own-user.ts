import { userInfo } from "node:os";

export interface OwnUser {
  readonly uid: number;
  readonly username: string;
}

/**
 * This process's user by the system's database, because PostgreSQL compares the names of clients. Bun's `userInfo()` uses `$USER`,
 * which a service, a container or `setpriv` may not set, or set wrongly.
 *
 * @throws {Error} if the system does not know the user: then PostgreSQL would not run either.
 */
export function ownUser(): OwnUser {
  const { uid } = userInfo();
  const asked = Bun.spawnSync(["id", "-un"], { stderr: "ignore" });
  const username = asked.stdout.toString().trim();
  if (asked.success && username !== "") return { uid, username };
  throw new Error(
    `this system knows no user with the id ${uid}, as which this process runs; PostgreSQL needs one with a name (an entry in /etc/passwd)`,
  );
}
