/** The role of one application enters neither the database of another, nor the template of later ones. */
import { expect } from "bun:test";
import { APP } from "../application.ts";
import type { Laws } from "./law.ts";
import { untilPoolerServes } from "./pooled-session.ts";

export const closedDatabaseLaws: Laws = (law) => {
  law("another application's role stays outside of a database until it gets a grant", async (cluster) => {
    const { application, story } = cluster;
    await cluster.operate(`guacamole role set blog --login &&
      echo ${APP.password} | guacamole role password blog --stdin &&
      guacamole database set blog --owner blog`);
    // libpq takes the last value of a keyword.
    const asBlog = (dsn: string, database: string) =>
      application.attempt(`${dsn.trim()} user=blog dbname=${database}`, "SELECT");
    const [direct, pooled] = [await cluster.dsn(), await untilPoolerServes(cluster)];
    const untilEnters = async (database: string) => {
      for (const dsn of [direct, pooled])
        await story.until(
          `blog enters ${database}`,
          async () => (await asBlog(dsn, database)).exitCode === 0,
        );
    };

    await untilEnters("blog");
    for (const database of [APP.database, "template1"]) {
      expect((await asBlog(direct, database)).stderr).toContain("does not have CONNECT privilege");
      expect((await asBlog(pooled, database)).exitCode).toBe(2);
    }
    expect(await cluster.operate("guacamole database list")).not.toContain("Every role can enter");

    await cluster.operate(`guacamole database grant ${APP.database} usage --on schema --in public --to blog`);
    await untilEnters(APP.database);
  });
};
