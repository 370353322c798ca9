import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type { CatalogPort } from "../../../src/agent/ports.ts";
import { CatalogLoop } from "../../../src/agent/roles/catalog-loop.ts";
import { LoopDriver } from "../../../src/agent/side-loops.ts";
import { describeUnconfirmed } from "../../../src/api/monitoring/describe-unconfirmed.ts";
import { withoutPastDrops } from "../../../src/api/roles/declared-section.ts";
import { stateLookupOf } from "../../../src/api/roles/declared-state.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type { ClusterId, Epoch } from "../../../src/base/ids.ts";
import { mapValues } from "../../../src/base/records.ts";
import { ok } from "../../../src/base/result.ts";
import { accept } from "../../../src/cluster/applied.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { ClusterEvent } from "../../../src/cluster/command.ts";
import type { PostgresStatus } from "../../../src/cluster/observation.ts";
import { createRestorePause } from "../../../src/cluster/replication/paused-subscriptions.ts";
import { withCorrectionsUpdated } from "../../../src/cluster/roles/apply-corrections.ts";
import { withDropTargetsUpdated } from "../../../src/cluster/roles/apply-drops.ts";
import type {
  CatalogFailure,
  CatalogStatement,
  ObservedCatalog,
  RoleAttributes,
} from "../../../src/cluster/roles/catalog.ts";
import type { DeclaredChanges } from "../../../src/cluster/roles/declared.ts";
import { changedDeclaration } from "../../../src/cluster/roles/declared.ts";
import { ownMember } from "../../support/own-member.ts";
import { BLANK, carriedOut, NEW_DATABASE, NOTHING_INSIDE } from "../../support/roles/catalog-model.ts";
import { SHORT_SPEC } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";
import { createFake, M1, M2, PRIMARY, reignOf, STANDBY, stateOf, statusOf } from "../api/fixture.ts";

/** A server whose catalogs are a model, and a clock that moves when everybody waits. */
class Life {
  readonly fake = createFake();
  readonly asked: string[] = [];
  readonly noted: number[] = [];
  readonly events: ClusterEvent[] = [];
  postgres: PostgresStatus = PRIMARY;
  /** By the server's clock. */
  now = "2027-01-01T00:00:00.000Z";
  observed: ObservedCatalog = {
    now: "",
    major: 18,
    roles: new Map([["readers", BLANK]]),
    databases: new Map(),
  };
  /** It says yes, and does nothing. */
  keepsNothing = false;
  /** By kind of statement: why it fails. */
  failures: Record<string, CatalogFailure> = {};
  /** The reading of databases' contents (`contents`), or a kind of statement, waits for its promise. */
  held: Record<string, Promise<void>> = {};
  readonly loop: CatalogLoop;
  readonly driver: LoopDriver;
  #nowMs = 0;
  #wake: (() => void) | null = null;
  #version = 0;

  constructor() {
    this.fake.state = stateOf();
    const clock: Clock = {
      nowMs: () => this.#nowMs,
      wallMs: () => 5_000,
      sleep: (durationMs, signal) =>
        new Promise((resolve, reject) => {
          signal?.addEventListener("abort", () => reject(signal.reason));
          this.#wake = () => {
            this.#nowMs += durationMs;
            resolve();
          };
        }),
    };
    const catalog: CatalogPort = {
      readFingerprint: async () => {
        this.asked.push("glance");
        return { fingerprint: String(this.#version), now: this.now };
      },
      read: async (contents) => {
        this.asked.push("read");
        const observed = { ...this.observed, now: this.now };
        if (contents.size > 0) await this.held["contents"];
        return observed;
      },
      run: async (statements) => {
        await this.held[statements[0]?.kind ?? ""];
        return statements.map((statement) => this.#run(statement));
      },
      runningStatements: () => [],
      replication: async () => ({ databases: [], subscriptions: [] }),
      publicationFacts: async () => null,
      keepPaused: async () => [],
      close: async () => {},
    };
    const consensus = this.fake.ports.consensus();
    if (consensus === null) throw new Error("the fixture has one");
    this.fake.onCommand = ({ change }) => {
      if (["note-drops", "note-corrections", "note-unopened-roles", "declare"].includes(change.kind))
        this.#propose(change);
      if (change.kind !== "note-declared") return;
      this.noted.push(change.revision);
      this.#propose(change);
    };
    this.loop = new CatalogLoop({
      ...ownMember(consensus),
      catalog,
      status: () => statusOf(M1, this.postgres),
      watch: { troubles: [], isAnyUnhealthy: false, recordLeftoverSlot: async () => {} },
      clock,
      log: this.fake.ports.log,
    });
    this.driver = new LoopDriver(this.loop, { clock, log: this.fake.ports.log });
  }

  declare(changes: DeclaredChanges): void {
    const { state } = this.fake;
    if (state === null) throw new Error("the fixture has one");
    this.#propose({ kind: "declare", generation: state.generation, changes });
  }

  confirm(): void {
    this.#propose({ kind: "confirm", subjects: ["returned-access"] });
  }

  /** The member forgets what it has seen, as after a restart or a failover, while somebody does something. */
  async restart(meanwhile: () => void = () => {}): Promise<void> {
    this.postgres = STANDBY;
    await this.pass();
    meanwhile();
    this.postgres = PRIMARY;
    await this.pass();
  }

  /** Somebody does something by hand. */
  byHand(statement: CatalogStatement): void {
    this.observed = carriedOut(this.observed, statement);
    this.#version += 1;
  }

  /** So many times the loop waits until its next look. */
  async pass(times = 4): Promise<void> {
    for (let time = 0; time < times; time += 1) {
      for (let turn = 0; turn < 500; turn += 1) await Promise.resolve();
      this.#wake?.();
      this.fake.changed();
    }
    for (let turn = 0; turn < 500; turn += 1) await Promise.resolve();
  }

  #propose(change: Parameters<typeof apply>[1]["change"]): void {
    const applied = apply(this.fake.state, { id: crypto.randomUUID(), atMs: 1, by: "local", change });
    if (!applied.outcome.ok) throw new Error(applied.outcome.message);
    this.fake.state = applied.state;
    this.events.push(...applied.events);
    this.fake.changed();
  }

  #run(statement: CatalogStatement): CatalogFailure | null {
    this.asked.push(statement.kind);
    const failure = this.failures[statement.kind];
    if (failure !== undefined) return failure;
    if (!this.keepsNothing) this.byHand(statement);
    return null;
  }
}

let life: Life;

async function begin(changes?: DeclaredChanges): Promise<void> {
  life = new Life();
  if (changes !== undefined) life.declare(changes);
  life.driver.start(life.fake.ports.consensus());
  await life.pass();
}

afterEach(async () => {
  await life.driver.stop();
});

const APP = { roles: { app: { login: true, memberOf: { readers: "member" } } } } as const;
const NO_LOGIN = { kind: "alter-role", role: "app", attributes: { login: false } } as const;

test("declared roles are created once, and then only checked", async () => {
  await begin(APP);
  expect(life.observed.roles.get("app")).toMatchObject({ login: true });
  expect(life.loop.report).toEqual({ revision: 2, problems: [], corrected: [] });
  expect(life.loop.status).toEqual({ revision: 2, impossible: 0, drift: 0, pending: 0 });
  life.asked.length = 0;
  await life.pass();
  expect(new Set(life.asked)).toEqual(new Set(["glance"]));
});

test("a change by hand is reverted and reported; the first creation is not", async () => {
  await begin(APP);
  life.byHand(NO_LOGIN);
  await life.pass();
  expect(life.observed.roles.get("app")?.login).toBe(true);
  expect(life.loop.report.corrected).toEqual([{ kind: "role", name: "app", what: "login", atMs: 5_000 }]);
  life.declare({ roles: { app: { login: false } } });
  await life.pass();
  expect(life.observed.roles.get("app")?.login).toBe(false);
  expect(life.loop.report.corrected).toHaveLength(1);
});

test("with the policy to report, a change by hand is only reported, also by the next primary's member; a new declaration is carried out", async () => {
  await begin({ ...APP, drift: "report" });
  expect(life.noted).toEqual([2]);
  life.byHand(NO_LOGIN);
  await life.pass();
  expect(life.observed.roles.get("app")?.login).toBe(false);
  expect(life.loop.report.problems).toMatchObject([{ name: "app", state: "drift" }]);
  life.postgres = STANDBY;
  await life.pass();
  life.postgres = PRIMARY;
  await life.pass();
  expect(life.loop.report.problems).toMatchObject([{ name: "app", state: "drift" }]);
  life.declare({ roles: { app: { login: true } } });
  await life.pass();
  expect(life.observed.roles.get("app")?.login).toBe(true);
  expect(life.noted).toEqual([2, 3]);
});

test("a failure is reported and tried again later, at growing intervals", async () => {
  await begin();
  life.failures = { "grant-role": { isPassing: false, message: "it cannot be" } };
  life.declare(APP);
  await life.pass(2);
  expect(life.observed.roles.get("app")?.login).toBe(true);
  expect(life.loop.report.problems).toEqual([
    { kind: "role", name: "app", what: "memberOf readers", state: "impossible", reason: "it cannot be" },
  ]);
  expect(life.asked.filter((each) => each === "grant-role")).toHaveLength(1);
  life.failures = {};
  await life.pass(8);
  expect(life.loop.report.problems).toEqual([]);
  // It had never been so: nobody changed it by hand.
  expect(life.loop.report.corrected).toEqual([]);
});

test("impossible declarations are tried less and less often, and sooner after a change of the catalogs or of the declaration", async () => {
  await begin();
  life.failures = { "grant-role": { isPassing: false, message: "it cannot be" } };
  const tries = () => life.asked.filter((each) => each === "grant-role").length;
  life.declare(APP);
  // Looks are five seconds apart: tried at 0, 20, 60 and 140 s.
  await life.pass(30);
  expect(tries()).toBe(4);
  await life.pass(26);
  expect(tries()).toBe(4);
  life.byHand({ kind: "create-role", role: "another", attributes: {} });
  await life.pass(1);
  expect(tries()).toBe(5);
  life.declare({ roles: { app: { ...APP.roles.app, createdb: true } } });
  await life.pass(2);
  expect(tries()).toBe(6);
  // In the end every five minutes or so.
  await life.pass(300);
  expect(tries()).toBeLessThan(14);
});

test("a statement that PostgreSQL accepts without effect is not repeated for ever", async () => {
  await begin();
  life.observed = {
    ...life.observed,
    roles: new Map([
      ["readers", BLANK],
      ["app", BLANK],
    ]),
  };
  life.keepsNothing = true;
  life.declare(APP);
  await life.pass(6);
  expect(life.asked.filter((each) => each === "alter-role").length).toBeLessThan(4);
  expect(life.loop.report.problems[0]).toMatchObject({ state: "impossible" });
  expect(life.loop.report.problems[0]?.reason).toContain(wording("does-not-show-it"));
});

test("a database's contents are read if something is declared there, and again after a while", async () => {
  await begin({ databases: { orders: { owner: "readers", schemas: { reports: {} } } } });
  expect(life.observed.databases.get("orders")?.inside?.schemas.has("reports")).toBe(true);
  life.asked.length = 0;
  await life.pass(16);
  expect(life.asked.filter((each) => each === "read")).toHaveLength(1);
});

test.each(["correct", "report"] as const)(
  "an old login is locked after its end, and that is not drift (%s)",
  async (drift) => {
    const until = "2027-01-01T01:00:00.000Z";
    const logins = { newest: "a", aVerifier: "v", previous: { login: "self", until } } as const;
    await begin({ roles: { app: { rotation: { overlapSeconds: 60 }, logins } }, drift });
    life.byHand({ kind: "alter-role", role: "app", attributes: { login: true, password: "old" } });
    await life.pass();
    expect(life.observed.roles.get("app")).toMatchObject({ login: true, validUntil: until });
    life.now = until;
    life.failures = { "alter-role": { isPassing: true, message: "a lock" } };
    await life.pass();
    expect(life.loop.report.problems).toMatchObject([{ name: "app", state: "pending", reason: "a lock" }]);
    life.failures = {};
    await life.pass();
    expect(life.observed.roles.get("app")).toMatchObject({ login: false, password: null });
    expect(life.loop.report).toMatchObject({ problems: [], corrected: [] });
    life.asked.length = 0;
    await life.pass();
    expect(new Set(life.asked)).toEqual(new Set(["glance"]));
    // From here on it is somebody who unlocks it.
    life.byHand({ kind: "alter-role", role: "app", attributes: { login: true } });
    await life.pass();
    expect(life.observed.roles.get("app")?.login).toBe(drift === "report");
    expect(life.loop.report.corrected).toHaveLength(drift === "report" ? 0 : 1);
  },
);

test.each([
  ["a standby's member", () => ({ postgres: STANDBY, state: stateOf() })],
  [
    "the member of a primary whose reign is over",
    () => ({ postgres: PRIMARY, state: stateOf({ reign: reignOf({ primaryId: M2 }) }) }),
  ],
])("nothing is changed by %s", async (_who, make) => {
  life = new Life();
  const { postgres, state } = make();
  life.postgres = postgres;
  life.fake.state = state;
  life.declare(APP);
  life.driver.start(life.fake.ports.consensus());
  await life.pass();
  expect(life.asked).toEqual([]);
  expect(life.loop.status).toBeNull();
});

const CREATE_SHOP = { kind: "create-database", database: "shop" } as const;
const DROP_SHOP = { databases: { shop: { isAbsent: true } } } as const;
const KEPT = [{ name: "shop", state: "drift", reason: expect.stringContaining(wording("is-not-dropped")) }];

describe("a declared drop", () => {
  async function dropShop(): Promise<void> {
    await begin();
    life.byHand(CREATE_SHOP);
    life.declare(DROP_SHOP);
    await life.pass();
    expect(life.observed.databases.has("shop")).toBe(false);
  }

  test("leaves a later database, until somebody asks again", async () => {
    await dropShop();
    life.byHand(CREATE_SHOP);
    await life.pass();
    expect(life.loop.report.problems).toMatchObject(KEPT);
    life.declare({ ...DROP_SHOP, isOrder: true });
    await life.pass();
    expect([life.observed.databases.has("shop"), life.loop.report.problems]).toEqual([false, []]);
  });

  test("leaves a database that has replaced its own between two looks, while it waited", async () => {
    await begin();
    life.byHand(CREATE_SHOP);
    life.failures = { "drop-database": { isPassing: true, message: "in use" } };
    life.declare(DROP_SHOP);
    await life.pass();
    life.byHand({ kind: "drop-database", database: "shop" });
    life.byHand(CREATE_SHOP);
    life.failures = {};
    await life.pass();
    expect(life.loop.report.problems).toMatchObject(KEPT);
  });

  test("leaves the database that a restore brings back", async () => {
    await begin();
    life.byHand(CREATE_SHOP);
    const backup = life.observed;
    life.declare(DROP_SHOP);
    await life.pass();
    await restore(backup);
    expect(life.loop.report.problems).toMatchObject(KEPT);
  });

  test("leaves a later extension, also after its database is declared anew", async () => {
    const create = { kind: "create-extension", inside: "shop", extension: "hstore" } as const;
    await begin({ databases: { shop: { extensions: { hstore: {} } } } });
    life.declare({ databases: { shop: { extensions: { hstore: null } } } });
    await life.pass();
    expect(life.asked).toContain("drop-extension");
    life.byHand({ ...create, schema: null, version: null });
    life.declare({ databases: { shop: { connectionLimit: 5, extensions: { hstore: null } } } });
    await life.pass();
    expect(life.loop.report.problems).toMatchObject([{ what: "extension hstore", state: "drift" }]);
  });
});

describe("a drop that was carried out", () => {
  let backup: ObservedCatalog;
  const hasShop = async (...all: readonly DeclaredChanges[]) => {
    for (const changes of all) life.declare(changes);
    await life.pass();
    return life.observed.databases.has("shop");
  };
  const FORGET = { databases: { shop: null } };

  beforeEach(async () => {
    await begin();
    life.byHand(CREATE_SHOP);
    backup = life.observed;
    expect(await hasShop(DROP_SHOP)).toBe(false);
  });

  test("is not repeated by a file after it was forgotten, but by an order", async () => {
    life.byHand(CREATE_SHOP);
    expect(await hasShop(FORGET, DROP_SHOP)).toBe(true);
    expect(life.loop.report.problems).toMatchObject(KEPT);
    expect(await hasShop(FORGET, { ...DROP_SHOP, isOrder: true })).toBe(false);
  });

  test("leaves a database that was restored while it was forgotten", async () => {
    await hasShop(FORGET);
    await restore(backup);
    expect(await hasShop(DROP_SHOP)).toBe(true);
  });

  test("is a new one after the database was declared to exist", async () => {
    expect(await hasShop({ databases: { shop: {} } })).toBe(true);
    expect(await hasShop(DROP_SHOP)).toBe(false);
  });

  test("leaves the database that a lost cluster's backup has", async () => {
    const { state } = life.fake;
    if (state === null) throw new Error("the fixture has one");
    const recovered = accept({ ...state, clusterId: "another" as ClusterId });
    life.fake.state = withDropTargetsUpdated(state, { kind: "resume", reason: null }, recovered).state;
    life.observed = backup;
    expect(await hasShop({ drift: "correct" })).toBe(true);
  });
});

test("a rollback repeats no drop of a database or an extension", () => {
  const specOf = (databases: NonNullable<DeclaredChanges["databases"]>) => ({
    ...SHORT_SPEC,
    declared: changedDeclaration(undefined, { databases }, 1) ?? { revision: 1 },
  });
  const gone = { isAbsent: true } as const;
  const earlier = specOf({ a: gone, b: gone, c: gone, d: { extensions: { cube: null, hstore: null } } });
  const present = specOf({ a: { owner: "app" }, c: gone, d: { extensions: { hstore: {} } } });
  const { target, notices } = withoutPastDrops(earlier, present);
  expect(target).toEqual(present);
  expect(notices).toHaveLength(4);
});

test("a role that is declared absent is dropped again if somebody creates it, but not after a restore", async () => {
  await begin();
  const backup = life.observed;
  life.declare({ roles: { readers: { isAbsent: true } } });
  await life.pass();
  life.byHand({ kind: "create-role", role: "readers", attributes: {} });
  await life.pass();
  expect(life.observed.roles.has("readers")).toBe(false);
  await restore(backup);
  expect(life.loop.report.problems).toMatchObject([{ name: "readers", state: "drift" }]);
});

const droppedInEvents = () =>
  life.events.flatMap(({ name, fields }) => (name === "role.dropped" ? [fields["names"]] : []));

test("each drop of a role that is declared absent is an event", async () => {
  await begin({ roles: { readers: { isAbsent: true } } });
  life.byHand({ kind: "create-role", role: "readers", attributes: {} });
  await life.pass();
  expect([life.observed.roles.has("readers"), droppedInEvents()]).toEqual([false, ["readers", "readers"]]);
});

describe.each(["correct", "report"] as const)(
  "a command's drop of a role, with the policy to %s",
  (drift) => {
    const ONCE = { isAbsent: true, isOnce: true } as const;
    const create = (role: string) => life.byHand({ kind: "create-role", role, attributes: {} });
    const declaredRoles = () => Object.keys(life.fake.state?.spec.declared?.roles ?? {});

    test.each(["readers", "never_there"])("leaves a later %s, and ends", async (role) => {
      await begin({ roles: { [role]: ONCE }, drift });
      expect(life.observed.roles.has(role)).toBe(false);
      life.postgres = STANDBY;
      await life.pass();
      create(role);
      life.postgres = PRIMARY;
      await life.pass();
      expect(life.observed.roles.has(role)).toBe(true);
      expect([declaredRoles(), life.loop.report.problems, droppedInEvents()]).toEqual([[], [], []]);
    });

    test("takes the logins of a rotated role, and leaves a later role with the name of one", async () => {
      await begin({ drift });
      for (const role of ["app", "app_a"]) create(role);
      life.byHand({ kind: "set-role", role: "app_a", database: null, name: "role", value: "app" });
      const logins = { newest: "a", previous: { login: "self", until: life.now } } as const;
      life.declare({ roles: { app: { ...ONCE, logins } } });
      await life.pass();
      expect([...life.observed.roles.keys()]).toEqual(["readers"]);
      create("app_a");
      await life.pass();
      expect([[...life.observed.roles.keys()], life.loop.report.problems]).toEqual([
        ["readers", "app_a"],
        [],
      ]);
    });

    test("is not forgotten if a failover loses it, and reports a restored role", async () => {
      await begin({ drift });
      const before = life.observed;
      life.declare({ roles: { readers: ONCE } });
      await life.pass();
      life.postgres = STANDBY;
      await life.pass();
      life.observed = before;
      life.postgres = PRIMARY;
      await life.pass();
      expect(life.observed.roles.has("readers")).toBe(drift === "report");
      expect(life.loop.report.problems).toHaveLength(drift === "report" ? 1 : 0);
      await restore(before);
      expect(life.loop.report.problems).toMatchObject([{ name: "readers", state: "drift" }]);
    });
  },
);

test("a role that is created without LOGIN is unopened, until somebody opens or locks it", async () => {
  await begin({
    roles: { opened: {}, locked: {}, left: { password: "first" }, readers: {}, app: { login: true } },
  });
  expect(life.fake.state?.unopenedRoles).toEqual(["left", "locked", "opened"]);
  life.declare({ roles: { locked: { login: false } } });
  life.byHand({ kind: "alter-role", role: "opened", attributes: { login: true } });
  await life.pass();
  life.declare({ roles: { locked: {} } });
  life.byHand({ kind: "alter-role", role: "opened", attributes: { login: false } });
  await life.restart();
  expect(life.fake.state?.unopenedRoles).toEqual(["left"]);
});

describe("a correction", () => {
  const WEB = { login: true, password: "leaked", validUntil: null, connectionLimit: 5 } as const;
  const SOON = "2027-02-01T00:00:00.000Z";
  const announced = () =>
    life.events.flatMap(({ name, fields }) => (name === "declared.corrected" ? [fields["names"]] : []));
  const warnings = () => describeUnconfirmed(life.fake.state ?? stateOf({}));
  const alter = async (attributes: RoleAttributes) => {
    life.byHand({ kind: "alter-role", role: "web", attributes });
    await life.pass();
  };

  test.each([
    [{ password: "new" }, "role password ROLE"],
    [{ password: null }, "role password ROLE"],
    [{ login: false }, "--no-login"],
    [{ validUntil: SOON }, "--valid-until"],
    [{ connectionLimit: 0 }, "--connection-limit 0"],
  ])("of %j warns until the same is declared, and names %s", async (attributes, command) => {
    await begin({ roles: { web: WEB } });
    await alter(attributes);
    expect(announced()).toEqual([`role web (${Object.keys(attributes)})`]);
    life.declare({ roles: { web: { ...WEB, createdb: true } } });
    await life.restart();
    expect(warnings()).toMatchObject([{ code: "access-returned", hint: expect.stringContaining(command) }]);
    life.declare({ roles: { web: { ...WEB, ...attributes } } });
    await life.pass();
    expect([warnings(), announced().length]).toEqual([[], 1]);
  });

  test("of a password warns on after a lock or 'forget', and again after a confirmation", async () => {
    await begin({ roles: { web: WEB } });
    await alter({ password: "new" });
    life.confirm();
    expect(warnings()).toEqual([]);
    await alter({ password: "newer" });
    life.declare({ roles: { web: { ...WEB, login: false } } });
    life.declare({ roles: { web: null } });
    expect(warnings()).toMatchObject([{ about: "web password" }]);
  });

  test("of a drop warns, and one that takes access away does not", async () => {
    await begin({ roles: { web: { ...WEB, superuser: false, isTrusted: true } } });
    await alter({ superuser: true, connectionLimit: -1 });
    expect([announced().length, warnings()]).toEqual([1, []]);
    life.byHand({ kind: "drop-role", role: "web" });
    await life.pass();
    expect(warnings()).toMatchObject([{ about: "web existence" }]);
  });

  test("that is repeated is announced once an hour", async () => {
    await begin({ roles: { web: WEB } });
    for (let time = 0; time < 5; time += 1) await alter({ login: false });
    expect([life.loop.report.corrected.length, announced().length, warnings().length]).toEqual([5, 1, 1]);
    await life.pass(720);
    await alter({ login: false });
    expect(announced()).toHaveLength(2);
  });

  test("is announced if the change was made while no member watched, or beside a missing group", async () => {
    await begin({ roles: { web: { ...WEB, memberOf: { nobody: "member" } } } });
    await alter({ password: "new" });
    await life.restart(() => life.byHand({ kind: "alter-role", role: "web", attributes: { login: false } }));
    expect(announced()).toEqual(["role web (password)", "role web (login)"]);
    expect(warnings()).toHaveLength(2);
  });

  test.each(["correct", "report"] as const)(
    "is announced and warns if an unrelated change of the role makes it (%s)",
    async (drift) => {
      await begin({ roles: { web: WEB }, drift });
      life.byHand({ kind: "alter-role", role: "web", attributes: { password: "new", login: false } });
      if (drift === "report") await life.pass();
      life.declare({ roles: { web: { ...WEB, connectionLimit: 50 } } });
      await life.pass();
      expect(life.observed.roles.get("web")).toMatchObject({ password: "leaked", connectionLimit: 50 });
      expect(announced()).toEqual(["role web (login, password)"]);
      expect(warnings()).toMatchObject([{ about: "web password" }, { about: "web login" }]);
    },
  );

  test("is not what a command replaces with another value", async () => {
    await begin({ roles: { web: WEB }, drift: "report" });
    await alter({ password: "new" });
    life.declare({ roles: { web: { ...WEB, password: "newer" } } });
    await life.pass();
    expect([life.observed.roles.get("web")?.password, announced(), warnings()]).toEqual(["newer", [], []]);
  });

  test("is announced beside a missing role, but what has waited for that role is not", async () => {
    const web = { ...WEB, memberOf: { nobody: "member", readers: "member" } } as const;
    await begin({ roles: { web }, databases: { shop: {} } });
    life.declare({ databases: { shop: { privileges: { web: ["create"], nobody: ["connect"] } } } });
    await life.pass();
    life.byHand({ kind: "revoke-database", database: "shop", role: "web", privileges: ["create"] });
    life.byHand({ kind: "drop-role", role: "web" });
    await life.pass();
    const events = announced();
    expect(events.join()).toMatch(/web \(it is missing\).*web \(memberOf readers\).*database shop/);
    expect(warnings()).toMatchObject([{ about: "web existence" }]);
    life.byHand({ kind: "create-role", role: "nobody", attributes: {} });
    await life.pass();
    expect([life.loop.report.problems, announced()]).toEqual([[], events]);
  });

  test("is not that a login follows an undeclared setting of its role", async () => {
    const logins = { newest: "a", aVerifier: "v", previous: { login: "self", until: SOON } } as const;
    await begin({ roles: { web: { rotation: { overlapSeconds: 60 }, logins } } });
    life.byHand({ kind: "set-role", role: "web", database: null, name: "work_mem", value: "8MB" });
    await alter({ connectionLimit: 0 });
    expect(life.observed.roles.get("web_a")?.connectionLimit).toBe(0);
    await alter({ connectionLimit: -1 });
    expect([announced(), warnings()]).toEqual([[], []]);
    life.byHand({ kind: "alter-role", role: "web_a", attributes: { connectionLimit: 0 } });
    await life.pass();
    expect(warnings()).toMatchObject([{ about: "web connectionLimit" }]);
  });

  test("is not that a table which was created again gets its privileges", async () => {
    const table = { name: "t", detail: null, owner: "postgres", isDangerous: false, privileges: new Map() };
    const withoutPrivileges = async (oid: number) => {
      const all = { tables: [{ ...table, oid }], sequences: [], functions: [], types: [], columns: [] };
      const schemas = new Map([["public", { owner: "postgres", privileges: new Map() }]]);
      const inside = { ...NOTHING_INSIDE, schemas, objects: new Map([["public", all]]) };
      life.observed = { ...life.observed, databases: new Map([["shop", { ...NEW_DATABASE, inside }]]) };
      await life.pass(15);
    };
    await begin({
      databases: { shop: { schemas: { public: { tables: { "*": { readers: ["select"] } } } } } },
    });
    await withoutPrivileges(1);
    await withoutPrivileges(2);
    expect([life.asked.filter((each) => each === "grant-objects").length, announced()]).toEqual([2, []]);
    await withoutPrivileges(2);
    expect(announced()).toHaveLength(1);
  });

  test("raises no warning at a new primary's first check, which may find that a statement was lost", async () => {
    await begin({ roles: { web: WEB } });
    await life.restart(() => {
      const { state } = life.fake;
      if (state?.reign == null) throw new Error("the fixture has one");
      life.fake.state = { ...state, reign: { ...state.reign, epoch: (state.reign.epoch + 1) as Epoch } };
      life.byHand({ kind: "drop-role", role: "web" });
    });
    expect([announced(), warnings()]).toEqual([["role web (it is missing)"], []]);
    await life.restart(() => life.byHand({ kind: "drop-role", role: "web" }));
    expect(warnings()).toHaveLength(1);
  });

  test("is not announced for restored data", async () => {
    await begin({ roles: { web: WEB } });
    const backup = life.observed;
    life.declare({ roles: { web: { ...WEB, password: "new" } } });
    await life.pass();
    await restore(backup);
    expect([life.observed.roles.get("web")?.password, announced(), warnings()]).toEqual(["new", [], []]);
  });
});

describe.each([{ isAbsent: true, isOnce: true }, { isAbsent: true }] as const)(
  "a role that was dropped with %j",
  (drop) => {
    const create = () => life.byHand({ kind: "create-role", role: "kim", attributes: { login: true } });
    const canLogIn = () => life.observed.roles.get("kim")?.login;
    async function dropAndRestore(drift: "correct" | "report"): Promise<void> {
      await begin({ drift });
      create();
      const backup = life.observed;
      life.declare({ roles: { kim: drop } });
      await life.pass();
      expect(canLogIn()).toBeUndefined();
      await restore(backup);
    }

    test.each([
      ["correct", false],
      ["report", true],
    ] as const)(
      "is named after a restore, and with the policy to %s it can log in: %p",
      async (drift, expected) => {
        await dropAndRestore(drift);
        expect([canLogIn(), life.loop.report.corrected]).toEqual([expected, []]);
        expect(life.loop.status).toMatchObject({
          drift: 0,
          restoredRoles: { first: [{ role: "kim", canLogIn: expected }] },
        });
        life.declare({ roles: { kim: { login: true } } });
        await life.pass();
        expect([canLogIn(), life.loop.report.problems]).toEqual([true, []]);
      },
    );

    test("is not locked after a restore that has recorded no target for it", async () => {
      await dropAndRestore("report");
      await life.restart(() => {
        const { state } = life.fake;
        life.fake.state = state && { ...state, dropTargets: mapValues(state.dropTargets ?? {}, () => null) };
      });
      life.declare({ drift: "correct", roles: { other: {} } });
      await life.pass();
      expect(canLogIn()).toBe(true);
    });

    test("and that is created by hand after a restore without it is locked only if the spec says absent", async () => {
      await begin({ roles: { kim: drop } });
      await restore(life.observed);
      create();
      await life.pass();
      expect(canLogIn()).toBe("isOnce" in drop);
    });
  },
);

async function restore(backup: ObservedCatalog): Promise<void> {
  life.postgres = STANDBY;
  await life.pass();
  const { state } = life.fake;
  if (state?.reign == null) throw new Error("the fixture has one");
  const restorePause = createRestorePause(state.spec.declared, state.reign.epoch, 1);
  const restored = withDropTargetsUpdated(
    state,
    { kind: "resume", reason: null },
    accept({ ...state, restorePause }),
  );
  life.fake.state = withCorrectionsUpdated(state, restored).state;
  life.observed = backup;
  life.postgres = PRIMARY;
  await life.pass();
}

describe("beside slow work", () => {
  const SHOP = { databases: { shop: { owner: "app", schemas: { sales: {} } } } } as const;
  const stateOfRole = (name: string) =>
    stateLookupOf(ok(life.loop.report))(
      { kind: "role", name },
      life.fake.state?.spec.declared?.roles?.[name]?.since ?? 0,
    );

  function hold(what: string): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    life.held[what] = promise;
    return resolve;
  }

  test.each(["contents", "create-database"])(
    "(%s) a password is changed and a role is dropped, and both are confirmed",
    async (what) => {
      await begin({ roles: { app: { password: "first" }, gone: {} } });
      const release = hold(what);
      life.declare({ ...SHOP, roles: { app: { password: "second" } } });
      await life.pass(1);
      life.declare({
        roles: {
          app: { password: "third" },
          gone: { isAbsent: true, isOnce: true },
          lost: { memberOf: { nobody: "member" } },
        },
      });
      await life.pass();
      expect(life.observed.databases.has("shop")).toBe(false);
      expect([life.observed.roles.get("app")?.password, life.observed.roles.has("gone")]).toEqual([
        "third",
        false,
      ]);
      expect(["app", "gone", "lost"].map((name) => stateOfRole(name).state)).toEqual([
        "in-force",
        "in-force",
        "pending",
      ]);
      expect(stateOfRole("lost").reason).toBe(life.loop.report.progress ?? "some progress");
      life.asked.length = 0;
      release();
      await life.pass();
      expect(life.asked).not.toContain("alter-role");
      expect(life.observed.databases.has("shop")).toBe(true);
      expect(life.loop.report).toMatchObject({ problems: [{ name: "lost" }], corrected: [] });
      expect(life.loop.report.progress).toBeUndefined();
    },
  );

  test("a role that needs the new database is created, and completed afterwards", async () => {
    await begin();
    const release = hold("contents");
    life.failures = { "set-role": { isPassing: false, message: "no such database" } };
    life.declare({ ...SHOP, roles: { app: { databaseSettings: { shop: { jit: "off" } } } } });
    await life.pass();
    expect([life.observed.roles.has("app"), stateOfRole("app").state]).toEqual([true, "pending"]);
    life.failures = {};
    release();
    await life.pass(3);
    expect(stateOfRole("app").state).toBe("in-force");
  });

  test("a change by hand stays if the policy is to report it", async () => {
    await begin({ ...APP, drift: "report" });
    life.byHand(NO_LOGIN);
    const release = hold("contents");
    life.declare({ ...SHOP, roles: { other: {} } });
    await life.pass();
    expect([life.observed.roles.has("other"), life.observed.roles.get("app")?.login]).toEqual([true, false]);
    release();
  });

  test("a new password overtakes thousands of new roles", async () => {
    await begin(APP);
    const release = hold("create-role");
    life.declare({ roles: Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [`r${at}`, {}])) });
    await life.pass(1);
    life.declare({ roles: { app: { password: "new" } } });
    release();
    await life.pass();
    expect(life.asked.indexOf("alter-role")).toBeWithin(0, life.asked.lastIndexOf("create-role"));
    expect(life.loop.report.problems).toEqual([]);
  });
});
