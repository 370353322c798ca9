/** Real ActiveRecord loses a commit through transaction pooling. guacamole says so, and session pooling ends it. */
import { expect } from "bun:test";
import { join } from "node:path";
import { INSTALLED, whyNoApplications } from "../../support/applications/install.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, makePooledCluster, through } from "../../support/pooler/pooled-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";

/** `reset_column_information` frees the connection's statements. The program then stays connected until its input ends, as an application does. */
const COMMITS = `$LOAD_PATH.reject! { |path| path.start_with?("/usr/lib/", "/usr/local/lib/") }
  require "active_record"
  ActiveRecord::Base.establish_connection(ARGV[0])
  class Order < ActiveRecord::Base; end
  Order.transaction { Order.find(Order.create!.id); Order.reset_column_information }
  print "committed"; STDOUT.flush; STDIN.read`;

/** @returns how many rows the reported commit has left. */
async function commit(life: ClusterLife, options: string, meanwhile = async () => {}): Promise<string> {
  const [primary, { host, poolerPort }] = [await life.primary(), life.cluster.member("m2")];
  await life.sql(primary, "TRUNCATE orders", APP.database);
  const url = `postgresql://${APP.user}:${APP.password}@${host.address}:${poolerPort}/${APP.database}?${options}`;
  const rails = Bun.spawn([join(INSTALLED, "ruby"), "-e", COMMITS, url], {
    env: bareEnvironment(),
    stdin: "pipe",
  });
  expect(new TextDecoder().decode((await rails.stdout.getReader().read()).value)).toBe("committed");
  await meanwhile();
  await rails.stdin.end();
  await rails.exited;
  return life.sql(primary, "SELECT count(*) FROM orders", APP.database);
}

async function warnings(life: ClusterLife): Promise<string> {
  const { warnings = [] } = (await life.seenByAny()) ?? {};
  return warnings.flatMap(({ code, text }) => (code === "commits-lost" ? text : [])).join("\n");
}

describeLife(
  "Rails behind transaction pooling",
  () => makePooledCluster(),
  (part) => {
    part("with its workaround, the commit is there", async (life) => {
      await bringUpPooled(life);
      await life.command("config", "set", "log_line_prefix=%m [%p] %q%u@%d ", "--yes");
      await through(life, life.cluster.member("m2"), "CREATE TABLE orders (id bigserial PRIMARY KEY)");
      expect(await commit(life, "prepared_statements=false")).toBe("1");
    });

    part(
      "without it, the lost commit is found under Debian's log prefix, and session pooling keeps the next",
      async (life) => {
        const untilWarned = () =>
          life.until("the role is warned of", async () =>
            /DEALLOCATE a\d+ of .* app has failed/.test(await warnings(life)),
          );
        expect(await commit(life, "prepared_statements=true", untilWarned)).toBe("0");
        await life.command("pooler", "set", "--role", APP.user, "--mode", "session");
        expect(await commit(life, "prepared_statements=true")).toBe("1");
      },
    );
  },
  whyNoPgBouncer() ?? whyNoApplications(),
);
