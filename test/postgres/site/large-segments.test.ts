/** A copy of another site does not keep that site's `postgresql.conf`, and PostgreSQL's built-in sizes do not fit all data. */
import { expect, test } from "bun:test";
import { LINK_ROLE } from "../../../src/cluster/site/link.ts";
import { memberVerifierOf } from "../../../src/postgres/member-password.ts";
import { CLUSTER_ID, epoch, PostgresFarm } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const SECRET = "of the link";
const FIRST = { epoch: epoch(1), timelines: [] };

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d starts on a copy of a site with WAL segments of 64 MB",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    try {
      const [source, head] = [await farm.add("a1"), await farm.add("b1")];
      for (const server of [source, head]) await farm.installCertificates(server);
      const options = { encoding: "UTF8", locale: "C.UTF-8", walSegmentMb: 64 };
      await source.ask({ kind: "initdb", clusterId: CLUSTER_ID, options });
      await source.ask({ kind: "configure", ...FIRST, settings: source.settings({ admitsLink: true }) });
      await source.ask({ kind: "start", epoch: epoch(1) });
      await source.probed("standby");
      await source.ask({ kind: "promote", ...FIRST, needsLease: false });
      await source.probed("primary");
      source.sql(`CREATE ROLE ${LINK_ROLE} LOGIN REPLICATION PASSWORD '${await memberVerifierOf(SECRET)}'`);

      const outside = { name: "guacamole-site:b", user: LINK_ROLE, password: SECRET, tls: "bound" } as const;
      const upstream = { ...source.upstream, outside };
      await head.ask({ kind: "clone", clusterId: CLUSTER_ID, ...FIRST, source: upstream, replace: null });
      await head.ask({ kind: "configure", ...FIRST, settings: head.settings({ upstream }) });
      await head.ask({ kind: "start", epoch: epoch(1) });
      await head.isStreaming();
      const sizes = "SELECT current_setting('min_wal_size'), current_setting('max_wal_size')";
      expect(head.sql(sizes)).toBe("320MB|4GB");
    } finally {
      await farm.remove();
    }
  },
);
