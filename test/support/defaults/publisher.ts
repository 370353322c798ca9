/** A plain PostgreSQL on the applications' host, whose publication `feed` has the table `published`. */
import type { Application } from "./application.ts";
import type { DefaultCluster } from "./default-cluster.ts";
import { startPlainServer } from "./plain-server.ts";

const PORT = 5499;

export class Publisher {
  readonly conninfo: string;
  readonly #application: Application;

  private constructor(application: Application, conninfo: string) {
    this.#application = application;
    this.conninfo = conninfo;
  }

  /** It runs until the applications' host is removed. */
  static async start(cluster: DefaultCluster): Promise<Publisher> {
    const { application } = cluster;
    const publisher = new Publisher(application, await startPlainServer(cluster, PORT));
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
