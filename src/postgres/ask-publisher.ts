import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import { within } from "../base/within.ts";
import {
  type OwnPlace,
  type SubscriptionSpec,
  splitHost,
  type TableForm,
} from "../cluster/logical-replication.ts";
import { publisherQuery } from "./logical-catalog-query.ts";
import { OWN_NAME } from "./own-session.ts";
import { GUEST_STATEMENTS, superuserSession } from "./session-settings.ts";
import { SUPERUSER } from "./ways-in.ts";

/** What a publisher says of its publications. */
export interface PublisherFacts {
  readonly isStandby: boolean;
  readonly major: number;
  readonly system: string;
  readonly publications: readonly string[];
  readonly tables: readonly TableForm[];
}

/** The server on this host, which is the publisher of a subscription without hosts. */
export interface OwnServer extends OwnPlace {
  /** Null: not known. */
  readonly major: number | null;
}

const DEADLINE_MS = 4_000;

interface Address {
  readonly host: string;
  readonly port: number;
}

/** Asks the publisher of a subscription, as the subscription itself will. The error says why it does not answer. */
export async function askPublisher(
  spec: SubscriptionSpec,
  own: OwnServer,
  clock: Clock,
): Promise<Result<PublisherFacts, string>> {
  const addresses = spec.source.hosts?.map(splitHost) ?? [{ host: own.socketDirectory, port: own.port }];
  const settings = spec.source.hosts === undefined ? superuserSession(own.major) : {};
  const answers = await Promise.all(addresses.map((address) => ask(spec, address, settings, clock)));
  // Of several servers the one that takes writes publishes.
  const isPrimary = (answer: Result<PublisherFacts, string>) => answer.ok && !answer.value.isStandby;
  return (
    answers.find(isPrimary) ?? answers.find(({ ok: isOk }) => isOk) ?? answers[0] ?? err("it has no host")
  );
}

async function ask(
  { source, password, publications }: SubscriptionSpec,
  address: Address,
  settings: Readonly<Record<string, string>>,
  clock: Clock,
): Promise<Result<PublisherFacts, string>> {
  const { hosts, database, user = SUPERUSER, tls = "require" } = source;
  const sql = postgres({
    ...address,
    user,
    database,
    ...(password === undefined ? {} : { password }),
    ssl: hosts === undefined || tls === "disable" ? false : tls,
    max: 1,
    connect_timeout: 3,
    backoff: () => 0,
    fetch_types: false,
    onnotice: () => undefined,
    connection: { application_name: OWN_NAME, ...settings },
  });
  try {
    const asked = sql.unsafe<PublisherFacts[][]>(GUEST_STATEMENTS + publisherQuery(publications)).simple();
    const results = await within(asked, DEADLINE_MS, { clock, what: "the publisher" });
    const row = results.at(-1)?.[0];
    return row === undefined ? err("it answers with no row") : ok(row);
  } catch (error) {
    return err(messageOf(error));
  } finally {
    sql.end({ timeout: 0 }).catch(() => undefined);
  }
}
