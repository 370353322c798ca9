/** A plain PostgreSQL on the applications' host, whose publication `feed` has the table `published`. */
import { chownSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { newestPostgres } from "../cluster-life.ts";
import type { Application } from "./application.ts";
import type { DefaultCluster } from "./default-cluster.ts";
import { outputOf } from "./deployment.ts";

const PORT = 5499;

export class Publisher {
  readonly conninfo: string;
  readonly #application: Application;

  private constructor(application: Application) {
    this.#application = application;
    this.conninfo = `host=${application.address} port=${PORT} user=postgres dbname=postgres`;
  }

  /** It runs until the applications' host is removed. */
  static async start({ application, story }: DefaultCluster): Promise<Publisher> {
    const { uid, gid } = postgresUser();
    const data = join(application.directory, "publisher");
    mkdirSync(data);
    chownSync(data, uid, gid);
    const asOwner = ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
    const program = (name: string) => [...asOwner, join(newestPostgres().binDirectory, name), "-D", data];
    outputOf("initdb", await application.run(...program("initdb"), "--no-sync", "-Atrust", "-Upostgres"));
    const rules = application.write("publisher-rules", "host all all all trust\n");
    const options = ["-h", application.address, "-p", `${PORT}`, "-k", data, "--wal_level=logical"];
    application.start(...program("postgres"), ...options, `--hba_file=${rules}`);

    const publisher = new Publisher(application);
    const answers = async () => (await application.attempt(publisher.conninfo, "SELECT")).exitCode === 0;
    await story.until("the publisher runs", answers);
    const schema = "CREATE TABLE published (id int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE published";
    await application.query(publisher.conninfo, schema);
    return publisher;
  }

  async publish(firstId: number, lastId: number): Promise<void> {
    await this.#application.query(
      this.conninfo,
      `INSERT INTO published SELECT generate_series(${firstId}, ${lastId})`,
    );
  }
}
