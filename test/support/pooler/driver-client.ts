/** One driver on one way to the primary, with a table of its own. It remembers each commit that it was told of. */
import type { ClusterLife } from "../cluster-life.ts";
import { Application, type Driver, type Printed } from "../status/drivers.ts";
import { APP } from "./pooled-life.ts";

/** Each is also the name of its role. `uncured`: in transaction pooling, with the string and the options of session pooling. */
export const WAYS = ["direct", "session", "transaction", "uncured"] as const;
export type Way = (typeof WAYS)[number];

/** psycopg prepares a statement at its sixth execution, and pgJDBC at its fifth. */
const EXECUTIONS = 7;

export class DriverClient {
  readonly driver: Driver;
  readonly way: Way;
  readonly table: string;
  application: Application;
  /** By step, in the manual's words. */
  readonly results = new Map<string, string>();
  /** The answers that were errors. */
  readonly errors: string[] = [];
  readonly #reported: number[] = [];
  readonly #start: () => Application;
  #serial = 0;

  constructor(driver: Driver, way: Way, root: string, authority: string) {
    this.driver = driver;
    this.way = way;
    this.table = `${driver.name}_${way}`.toLowerCase().replaceAll(/\W+/g, "_");
    this.#start = () => new Application(driver.command(root), { PGPASSWORD: APP.password, CA: authority });
    this.application = this.#start();
  }

  async connect(printed: Printed): Promise<boolean> {
    // A driver may take its process with it when a session ends.
    if (this.application.hasEnded) this.application = this.#start();
    return this.#isGood(await this.application.connect(this.driver, printed));
  }

  /**
   * @param variant each is another statement.
   * @returns the number of the table's columns; null after an error.
   */
  async commit(variant = 0): Promise<number | null> {
    this.#serial += 1;
    const sql = `INSERT INTO ${this.table} VALUES ($1, '${variant}') RETURNING *`;
    const answer = await this.application.ask("commit", sql, this.#serial, EXECUTIONS);
    if (!this.#isGood(answer)) return null;
    this.#reported.push(this.#serial);
    return Number(answer);
  }

  /** The number of reported commits that lack rows on the primary, or have too many. */
  async lostCommits(life: ClusterLife): Promise<number> {
    const whole = `SELECT serial FROM ${this.table} GROUP BY 1 HAVING count(*) = ${EXECUTIONS}`;
    const found = new Set(
      (await life.sql(await life.primary(), whole, APP.database)).split("\n").map(Number),
    );
    return this.#reported.filter((serial) => !found.has(serial)).length;
  }

  #isGood(answer: string): boolean {
    if (answer.startsWith("failed:")) this.errors.push(answer);
    return !answer.startsWith("failed:");
  }
}
