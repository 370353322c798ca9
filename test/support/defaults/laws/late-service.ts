/** The primary's Service follows a failover late, and its client has a plain `DATABASE_URL`. Only the chart has such a Service. */
import { expect } from "bun:test";
import { ChartCluster } from "../../kubernetes/chart-cluster.ts";
import { APP } from "../application.ts";
import type { Laws } from "./law.ts";

const IS_STANDBY = "SELECT pg_is_in_recovery()";

export const lateServiceLaws: Laws = (law) => {
  law("no writer of the primary's Service stays on a former primary", async (cluster) => {
    const { application, story } = cluster;
    if (!(story instanceof ChartCluster)) throw new Error("this cluster has no Services");
    const [service, former] = [story.service("orders-primary"), await cluster.primary()];
    const url = `postgresql://${APP.user}@127.0.0.1:${service.port}/${APP.database}`;
    await story.until("the Service has the primary", async () => service.names.includes(former.name));

    // Without the API, the Service keeps its endpoint.
    story.api.freezeApi(true);
    await story.pod(former.name).crash("postgres");
    await story.seen("another member is the primary", ({ reign }) => reign?.primary !== former.name);
    await story.untilWhole();
    const session = application.connect(url);
    expect(await session.ask(IS_STANDBY)).toBe("t");

    story.api.freezeApi(false);
    await story.until("the session has ended", async () => (await session.ask(IS_STANDBY)) instanceof Error);
    await story.until("the Service has followed", async () =>
      service.names.some((name) => name !== former.name),
    );
    expect(await application.query(url, IS_STANDBY)).toBe("f");
    await cluster.untilSettled();
  });
};
