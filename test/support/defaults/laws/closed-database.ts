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
    // In a URI, the parameters override the user and the path.
    const asBlog = (dsn: string, database: string) =>
      application.attempt(
        `${dsn.trim()}&user=blog&dbname=${database}`,
        "SELECT session_user, current_database()",
      );
    const [direct, pooled] = [await cluster.dsn(), await untilPoolerServes(cluster)];
    const expectEnters = async (database: string) => {
      const row = `blog|${database}`;
      expect(await asBlog(direct, database)).toMatchObject({ stdout: `${row}\n` });
      await story.until(
        `a pooler admits blog to ${database}`,
        async () => (await asBlog(pooled, database)).stdout.trim() === row,
      );
    };

    await expectEnters("blog");
    // An adopted server keeps its open template.
    if (cluster.hasAdoptedRules) expect((await asBlog(direct, "template1")).exitCode).toBe(0);
    for (const database of cluster.hasAdoptedRules ? [APP.database] : [APP.database, "template1"]) {
      expect((await asBlog(direct, database)).stderr).toContain("does not have CONNECT privilege");
      expect((await asBlog(pooled, database)).stderr).toContain("FATAL");
    }

    await cluster.operate(`guacamole database grant ${APP.database} usage --on schema --in public --to blog`);
    await expectEnters(APP.database);
  });
};
