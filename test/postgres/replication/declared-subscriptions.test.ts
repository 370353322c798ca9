/** Declared subscriptions and logical slots, on real PostgreSQL: what is declared is made, and then there is nothing left to do. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import {
  changedDeclaration,
  contentsRequestsOf,
  type DatabaseSpec,
  type DeclaredSpec,
} from "../../../src/cluster/roles/declared.ts";
import { planCatalog } from "../../../src/decision/roles/plan-catalog.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

const declare = (databases: Readonly<Record<string, Omit<DatabaseSpec, "since">>>): DeclaredSpec => {
  const spec = changedDeclaration(undefined, { databases }, 1);
  if (spec === null) throw new Error("nothing is declared");
  return spec;
};

const subscriptions = { all: { source: { database: "shop" }, publications: ["all"] } };
const COPY = declare({ copy: { subscriptions } });

describePrimary(
  (primary) => {
    const sql = (database: string, text: string) => primary.sqlIn(database, text);
    const untilRows = (database: string, table: string, rows: string) =>
      until(
        `${table} has ${rows}`,
        async () =>
          sql(database, `SELECT string_agg(id::text, ',' ORDER BY id) FROM ${table}`) === rows || null,
      );
    const slots = () =>
      sql(
        "shop",
        "SELECT string_agg(slot_name || ' ' || database, ', ' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_name !~ '^pg_'",
      );
    const plan = async (spec: DeclaredSpec) =>
      planCatalog(spec, await primary.catalog.read(contentsRequestsOf(spec)));

    /** Carries the plan out until nothing is left. @returns why something cannot be done. */
    async function settle(spec: DeclaredSpec): Promise<string> {
      return until("nothing is left to do", async () => {
        const { steps, impossible } = await plan(spec);
        if (steps.length === 0) return impossible.map(({ reason }) => reason).join(" ");
        const failures = await primary.catalog.run(steps.map(({ statement }) => statement));
        expect(failures.filter((failure) => failure?.isPassing === false)).toEqual([]);
        return null;
      });
    }

    /** Runs a statement in a transaction that stays open. @param count gives 1 once it has run. */
    async function hold(statement: string, count: string): Promise<() => Promise<void>> {
      const { binDirectory, socketDirectory, port } = primary.server;
      const place = `host=${socketDirectory} port=${port} user=postgres dbname=shop`;
      const open = Bun.spawn([join(binDirectory, "psql"), "-X", place], { stdin: "pipe", stdout: "ignore" });
      await open.stdin.write(`BEGIN; ${statement};\n`);
      await open.stdin.flush();
      await until("it is open", async () => sql("shop", count) === "1" || null);
      return async () => {
        await open.stdin.end();
        await open.exited;
      };
    }

    test("a subscription copies another database, and says before what would not fit (L5)", async () => {
      for (const name of ["shop", "copy", "second"]) sql("postgres", `CREATE DATABASE ${name}`);
      for (const name of ["shop", "second"])
        sql(name, "CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE customers (id int PRIMARY KEY)");
      sql("shop", 'CREATE PUBLICATION "all" FOR TABLE orders, customers');
      sql("copy", "CREATE TABLE orders (id int PRIMARY KEY, extra int NOT NULL)");
      expect(await settle(COPY)).toBe(
        wording(
          "plan-subscriptions",
          wording("named-subscription", "all"),
          `${wording("table-is-missing-here", "public.customers")}; ${wording("column-of-must-have-value", "extra", "public.orders")}`,
        ),
      );
      sql("copy", "ALTER TABLE orders DROP extra; CREATE TABLE customers (id int PRIMARY KEY)");
      expect(await settle(COPY)).toBe("");
      sql("shop", "INSERT INTO orders VALUES (1)");
      await untilRows("copy", "orders", "1");
    });

    test("one of an earlier release becomes safe, and keeps people's comment (L7)", async () => {
      sql(
        "copy",
        `ALTER SUBSCRIPTION "all" SET (synchronous_commit = off); COMMENT ON SUBSCRIPTION "all" IS 'ask Ann'`,
      );
      expect(await settle(COPY)).toBe("");
      expect(sql("copy", "SELECT subsynccommit FROM pg_subscription")).toBe("on");
      expect(sql("copy", "SELECT obj_description(oid, 'pg_subscription') FROM pg_subscription")).toStartWith(
        "ask Ann\nguacamole: ",
      );
    });

    test("its lag is the publisher's WAL that it has not confirmed", async () => {
      await until(
        "it has copied",
        async () => sql("copy", "SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") === "t" || null,
      );
      const state = async () => (await primary.catalog.replication({ ...COPY.databases })).subscriptions[0];
      expect(await state()).toMatchObject({
        database: "copy",
        name: "all",
        slot: "all",
        tables: 2,
        copying: 0,
        errors: 0,
      });
      await settle(declare({ copy: { subscriptions: { all: { ...subscriptions.all, isEnabled: false } } } }));
      await until("it has stopped", async () => (await state())?.isRunning === false || null);
      sql("shop", "CREATE TABLE bulk AS SELECT generate_series(1, 50000)");
      expect((await state())?.behindBytes).toBeGreaterThan(1_000_000);
      expect((await primary.catalog.logTail()).map(({ text }) => text).join()).toContain(
        'for subscription "all"',
      );
    });

    test("another of the same name gets a slot of its own (L8)", async () => {
      expect(await settle(declare({ copy: { subscriptions }, second: { subscriptions } }))).toBe("");
      expect(slots()).toBe("all shop, all_2 shop");
      await untilRows("second", "orders", "1");
    });

    test("two that share a slot are told, and neither drops it (L8)", async () => {
      const moved = `ALTER SUBSCRIPTION "all" DISABLE; ALTER SUBSCRIPTION "all" SET (slot_name = 'all')`;
      expect(sql("second", moved)).toBe("");
      expect(await settle(COPY)).toContain(wording("subscription-in-takes-changes", "second", "all"));
      expect(
        await settle(declare({ copy: { subscriptions }, second: { subscriptions: { all: null } } })),
      ).toBe("");
      expect(slots()).toBe("all shop, all_2 shop");
      await until(
        "it is dropped",
        async () => sql("shop", "SELECT pg_drop_replication_slot('all_2')") === "" || null,
      );
    });

    test("a table that comes back is copied once it is empty (L7)", async () => {
      sql("shop", 'ALTER PUBLICATION "all" DROP TABLE orders');
      expect(await settle(COPY)).toBe("");
      sql("shop", "INSERT INTO orders VALUES (2)");
      sql("shop", 'ALTER PUBLICATION "all" ADD TABLE orders');
      expect(await settle(COPY)).toContain(wording("is-to-be-copied", "public.orders"));
      sql("copy", "TRUNCATE orders");
      expect(await settle(COPY)).toBe("");
      await untilRows("copy", "orders", "1,2");
    });

    const publish = (where: string | null, more = {}) =>
      settle(
        declare({
          shop: {
            publications: {
              all: {
                tables: {
                  public: { orders: {}, ...(where === null ? {} : { customers: { where } }), ...more },
                },
              },
            },
          },
        }),
      );
    const accept = () => sql("copy", 'COMMENT ON SUBSCRIPTION "all" IS NULL');

    test("a table that was out between two looks is named, and new row filters are not (L7)", async () => {
      for (const where of ["id > 0", "id > -1", "id > 0"]) await publish(where);
      expect(await settle(COPY)).toBe("");
      for (const where of [null, "id > -2"]) await publish(where);
      for (const _again of [1, 2])
        expect(await settle(COPY)).toContain(wording("was-out-of-its-publication", "public.customers"));
      accept();
      expect(await settle(COPY)).toBe("");
    });

    test("it moves to another publication only after its backlog (L7)", async () => {
      const next = { ...subscriptions.all, publications: ["next"] };
      await settle(declare({ copy: { subscriptions: { all: { ...subscriptions.all, isEnabled: false } } } }));
      await until(
        "it has stopped",
        async () =>
          sql("shop", "SELECT active FROM pg_replication_slots WHERE slot_name = 'all'") === "f" || null,
      );
      sql("shop", "INSERT INTO orders VALUES (3)");
      sql("shop", "CREATE PUBLICATION next FOR TABLE orders, customers");
      expect(
        await settle(declare({ copy: { subscriptions: { all: { ...next, isEnabled: false } } } })),
      ).toContain(wording("waits-for", wording("its-earlier-changes")));
      for (const all of [next, subscriptions.all]) {
        await until(
          "it has moved",
          async () => (await settle(declare({ copy: { subscriptions: { all } } }))) === "" || null,
        );
        expect(sql("copy", "SELECT subpublications[1] FROM pg_subscription")).toBe(all.publications[0] ?? "");
      }
      await untilRows("copy", "orders", "1,2,3");
    });

    test("it gives up a publication only after its backlog, if a table stays through a later entry (L7)", async () => {
      const naming = (publications: string[], isEnabled = true) =>
        declare({ copy: { subscriptions: { all: { ...subscriptions.all, publications, isEnabled } } } });
      const untilMoved = (publications: string[]) =>
        until("it has moved", async () => (await settle(naming(publications))) === "" || null);
      const untilStopped = () =>
        until(
          "it has stopped",
          async () =>
            sql("shop", "SELECT active FROM pg_replication_slots WHERE slot_name = 'all'") === "f" || null,
        );
      sql("shop", "CREATE PUBLICATION late");
      await untilMoved(["all", "late"]);
      await settle(naming(["all", "late"], false));
      await untilStopped();
      sql("shop", "INSERT INTO orders VALUES (4)");
      sql("shop", "ALTER PUBLICATION late ADD TABLE orders, customers");
      expect(await settle(naming(["late"], false))).toContain(
        wording("waits-for", wording("its-earlier-changes")),
      );
      for (const publication of ["late", "all"]) await untilMoved([publication]);
      await untilRows("copy", "orders", "1,2,3,4");

      // The same where the table has left the former publication by then.
      sql("shop", "ALTER PUBLICATION late DROP TABLE orders");
      await untilMoved(["all", "late"]);
      await settle(naming(["all", "late"], false));
      await untilStopped();
      sql("shop", "INSERT INTO orders VALUES (5)");
      sql("shop", "ALTER PUBLICATION late ADD TABLE orders");
      await settle(naming(["all", "late"], false));
      sql("shop", 'ALTER PUBLICATION "all" DROP TABLE orders');
      expect(await settle(naming(["late"], false))).toContain(
        wording("waits-for", wording("its-earlier-changes")),
      );
      await untilMoved(["late"]);
      sql("shop", 'ALTER PUBLICATION "all" ADD TABLE orders');
      await untilMoved(["all"]);
      await untilRows("copy", "orders", "1,2,3,4,5");
    });

    test.each([
      ["a key of its own", "local serial PRIMARY KEY, id int"],
      ["a unique column that may be null", "id int UNIQUE"],
    ])("a filled table with %s is not copied into", async (_, columns) => {
      sql("shop", "CREATE TABLE keyed (id int); CREATE PUBLICATION keyed FOR TABLE keyed");
      sql("second", `CREATE TABLE keyed (${columns}); INSERT INTO keyed DEFAULT VALUES`);
      const spec = declare({
        second: { subscriptions: { keyed: { ...subscriptions.all, publications: ["keyed"] } } },
      });
      expect(await settle(spec)).toContain(wording("is-to-be-copied", "public.keyed"));
      sql("second", "DROP TABLE keyed");
      sql("shop", "DROP PUBLICATION keyed; DROP TABLE keyed");
    });

    test("a wrong database in its source changes nothing (L8)", async () => {
      const before = sql("copy", "SELECT subconninfo FROM pg_subscription");
      const wrong = declare({
        copy: { subscriptions: { all: { ...subscriptions.all, source: { database: "second" } } } },
      });
      expect(await settle(wrong)).toContain(wording("do-not-have-its-own", "all"));
      expect(sql("copy", "SELECT subconninfo FROM pg_subscription")).toBe(before);
      expect(await settle(COPY)).toBe("");
    });

    test("a partition that was detached, and a table that left its schema, are named (L7)", async () => {
      const tables =
        "CREATE SCHEMA s; CREATE TABLE s.moved (id int); CREATE TABLE parts (id int) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parts DEFAULT";
      for (const name of ["shop", "second"]) sql(name, tables);
      sql("shop", "CREATE PUBLICATION indirect FOR TABLE parts, TABLES IN SCHEMA s");
      const spec = declare({
        second: { subscriptions: { indirect: { ...subscriptions.all, publications: ["indirect"] } } },
      });
      sql("second", "INSERT INTO s.moved VALUES (1)");
      expect(await settle(spec)).toContain(wording("is-to-be-copied", "s.moved"));
      sql("second", "TRUNCATE s.moved");
      expect(await settle(spec)).toBe("");
      sql(
        "shop",
        "ALTER TABLE s.moved ADD note text; ALTER TABLE s.moved DROP note; TRUNCATE s.moved, parts",
      );
      sql("shop", "VACUUM FULL FREEZE");
      expect(await settle(spec)).toBe("");
      sql("shop", "ALTER TABLE parts DETACH PARTITION part; ALTER TABLE s.moved SET SCHEMA public");
      sql("shop", "ALTER TABLE parts ATTACH PARTITION part DEFAULT; ALTER TABLE moved SET SCHEMA s");
      expect(await settle(spec)).toContain(wording("was-out-of-its-publication", "public.part, s.moved"));
      await settle(declare({ second: { subscriptions: { indirect: null } } }));
    });

    test("a lock on a published table holds up no other publication, and leaves no session", async () => {
      const release = await hold(
        "LOCK customers",
        "SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock'",
      );
      const publications = {
        all: { tables: { public: { orders: {}, customers: { where: "id > -2" } } } },
        other: {},
      };
      const reasons = await settle(declare({ shop: { publications }, copy: { subscriptions } }));
      expect(reasons).toContain(
        wording(
          "plan-subscriptions-waits-for",
          wording("named-subscription", "all"),
          wording("lock-on-published-table"),
        ),
      );
      expect(sql("shop", "SELECT count(*) FROM pg_publication WHERE pubname = 'other'")).toBe("1");
      expect(sql("shop", "SELECT count(*) FROM pg_locks WHERE NOT granted")).toBe("0");
      await release();
    });

    test("none is created that would lose or multiply rows (L5)", async () => {
      expect(await settle(declare({ shop: { subscriptions } }))).toContain(wording("its-own-changes"));
      sql(
        "shop",
        "CREATE ROLE reader LOGIN REPLICATION PASSWORD 'secret' IN ROLE pg_read_all_data; ALTER TABLE orders ENABLE ROW LEVEL SECURITY",
      );
      sql("second", "ALTER TABLE customers SET UNLOGGED");
      const source = { hosts: [`127.0.0.1:${primary.server.port}`], database: "shop", user: "reader" };
      const reasons = await settle(
        declare({
          second: { subscriptions: { all: { source, password: "secret", publications: ["all"] } } },
        }),
      );
      expect(reasons).toContain(wording("is-unlogged-here", "public.customers"));
      expect(reasons).toContain(wording("row-security-hides-rows-of", "public.orders"));
    });

    test("one whose slot is lost stops, and takes no later slot of that name (L8)", async () => {
      sql("copy", 'ALTER SUBSCRIPTION "all" DISABLE');
      await until(
        "it is dropped",
        async () => sql("shop", "SELECT pg_drop_replication_slot('all')") === "" || null,
      );
      expect(await settle(COPY)).toContain(wording("its-slot-was-lost", "all"));
      sql("shop", "SELECT pg_create_logical_replication_slot('all', 'pgoutput')");
      expect(await settle(COPY)).toContain(wording("its-slot-was-lost", "all"));
      expect(sql("copy", "SELECT subenabled FROM pg_subscription")).toBe("f");
      accept();
      expect(await settle(COPY)).toBe("");
    });

    test("it does not change to a publication that is missing", async () => {
      const mistyped = declare({
        copy: { subscriptions: { all: { ...subscriptions.all, publications: ["al"] } } },
      });
      expect(await settle(mistyped)).toContain(wording("its-publisher-has-no-publication", "al"));
      expect(sql("copy", "SELECT subpublications FROM pg_subscription")).toBe("{all}");
    });

    test("what PostgreSQL says of a publisher holds no password", async () => {
      const source = "host=127.0.0.1 port=1 dbname=shop password='kept to myself' nonsense";
      const statement = { kind: "set-subscription", inside: "copy", subscription: "all", source } as const;
      const failure = await until("it has failed", async () => {
        const [each] = await primary.catalog.run([statement]);
        return each?.isPassing === false ? each : null;
      });
      expect(failure.message).toContain("invalid connection string");
      expect(failure.message).not.toContain("kept");
    });

    test("a subscription is dropped although its publisher does not answer", async () => {
      sql(
        "copy",
        "ALTER SUBSCRIPTION \"all\" CONNECTION 'host=127.0.0.1 port=1 dbname=shop connect_timeout=1'",
      );
      expect(await settle(declare({ copy: { subscriptions: { all: null } } }))).toBe("");
      expect(sql("copy", "SELECT count(*) FROM pg_subscription")).toBe("0");
      expect(sql("shop", "SELECT pg_drop_replication_slot('all')")).toBe("");
    });

    const cdc = { logicalSlots: { cdc: { plugin: "test_decoding" } } };
    const removed = { logicalSlots: { cdc: null } };

    test("a logical slot waits for an open transaction, and holds up nothing else", async () => {
      const release = await hold("SELECT txid_current()", "SELECT count(backend_xid) FROM pg_stat_activity");
      const { steps } = await plan(declare({ shop: cdc }));
      const failures = await primary.catalog.run(steps.map(({ statement }) => statement));
      expect(failures).toEqual([
        { isPassing: true, message: expect.stringContaining(wording("waits-for-open-transactions")) },
      ]);
      await release();
      expect(await settle(declare({ shop: cdc }))).toBe("");
    });

    test("a lost slot is not created again under its consumer (L3)", async () => {
      sql("shop", "SELECT pg_drop_replication_slot('cdc')");
      expect(await settle(declare({ shop: cdc }))).toContain(wording("drop-it-guacamole-slot-remove"));
      await settle(declare({ shop: removed }));
      expect(await settle(declare({ shop: cdc }))).toBe("");
    });

    test("a slot moves to another database, and a removal happens once (L8)", async () => {
      expect(await settle(declare({ shop: removed, copy: cdc }))).toBe("");
      expect(slots()).toBe("cdc copy");
      await settle(declare({ copy: removed }));
      sql("copy", "SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')");
      await settle(declare({ copy: removed }));
      expect(slots()).toBe("cdc copy");
      expect(await settle(declare({ shop: cdc }))).toContain(wording("slot-of-database", "copy"));
    });

    test("a slot whose creation fails is not lost", async () => {
      const { steps } = await plan(declare({ shop: { logicalSlots: { typo: { plugin: "wal2jsn" } } } }));
      await until(
        "it has failed",
        async () =>
          (await primary.catalog.run(steps.map(({ statement }) => statement)))[0]?.message.includes(
            "wal2jsn",
          ) || null,
      );
      expect(await settle(declare({ shop: { logicalSlots: { typo: {} } } }))).toBe("");
    });

    if (primary.installation.major >= 19)
      test("published sequences are copied under the subscription's own role, and count as no tables", async () => {
        sql("postgres", "CREATE ROLE clerk");
        for (const name of ["till", "books"]) {
          sql("postgres", `CREATE DATABASE ${name} OWNER clerk`);
          sql(name, "SET ROLE clerk; CREATE TABLE bills (id serial PRIMARY KEY)");
        }
        sql(
          "till",
          "INSERT INTO bills DEFAULT VALUES; CREATE PUBLICATION bills FOR ALL TABLES, ALL SEQUENCES",
        );
        const spec = declare({
          books: { subscriptions: { bills: { source: { database: "till" }, publications: ["bills"] } } },
        });
        const untilNumber = (number: string) =>
          until(
            `the sequence is at ${number}`,
            async () => sql("books", "SELECT last_value FROM pg_sequences") === number || null,
          );
        expect(await settle(spec)).toBe("");
        expect(
          sql("books", "SELECT subowner::regrole FROM pg_subscription WHERE subname = 'bills'"),
        ).toStartWith("guacamole_");
        await untilRows("books", "bills", "1");
        await untilNumber("1");
        sql("till", "SELECT setval('bills_id_seq', 41); INSERT INTO bills DEFAULT VALUES");
        expect(sql("books", "ALTER SUBSCRIPTION bills REFRESH SEQUENCES")).toBe("");
        await untilRows("books", "bills", "1,42");
        await untilNumber("42");
        expect(await settle(spec)).toBe("");
        const { subscriptions } = await primary.catalog.replication({ ...spec.databases });
        expect(subscriptions.find(({ name }) => name === "bills")).toMatchObject({ tables: 1, errors: 0 });
      });
  },
  () => ({ parameters: { wal_level: "logical" } }),
);
