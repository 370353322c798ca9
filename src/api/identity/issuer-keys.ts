/**
 * Caches the public keys of the trusted identity providers. Keys are fetched when a token needs them, and kept, so
 * that logins continue while a provider cannot be reached.
 */
import type { JSONWebKeySet, JWTVerifyGetKey } from "jose";
import { createLocalJWKSet } from "jose";
import type { Clock } from "../../base/clock.ts";
import { hashJson } from "../../base/json-hash.ts";
import type { Log } from "../../base/log.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { IdentityProvider } from "../../cluster/identity/identity.ts";
import { fetchKeys } from "./fetch-keys.ts";

/**
 * For this long keys are used without a new fetch. A key that the provider withdraws is accepted no longer than that.
 */
const FRESH_MS = 600_000;
/** The minimum time between two fetches, however many tokens arrive. */
const RETRY_MS = 30_000;
/** For this long keys remain usable if they cannot be fetched again. */
const KEPT_MS = 86_400_000;

export interface KeysAge {
  /** By the monotonic clock. Null: never. */
  readonly fetchedAtMs: number | null;
  readonly triedAtMs: number | null;
}

/** What a token needs: fetch the keys first, use the present ones, or refuse the token because there are none. */
export function keysStep(age: KeysAge, isKeyKnown: boolean, nowMs: number): "fetch" | "use" | "none" {
  const { fetchedAtMs, triedAtMs } = age;
  const sinceMs = fetchedAtMs === null ? Number.POSITIVE_INFINITY : nowMs - fetchedAtMs;
  const isWanted = !isKeyKnown || sinceMs >= FRESH_MS;
  const mayTry = triedAtMs === null || nowMs - triedAtMs >= RETRY_MS;
  if (isWanted && mayTry) return "fetch";
  return sinceMs < KEPT_MS ? "use" : "none";
}

/** The state of one provider's keys. */
export interface KeysStatus {
  readonly count: number;
  /** By the wall clock. Null: not fetched since this member started. */
  readonly fetchedAtWallMs: number | null;
  /** Why the latest fetch failed. Null: it succeeded. */
  readonly problem: string | null;
}

interface Kept {
  keys: JSONWebKeySet;
  get: JWTVerifyGetKey | null;
  fetchedAtMs: number | null;
  fetchedAtWallMs: number | null;
  triedAtMs: number | null;
  problem: string | null;
  running: Promise<void> | null;
}

export class IssuerKeys {
  readonly #clock: Clock;
  readonly #log: Log;
  /** By the place that the keys come from. */
  readonly #kept = new Map<string, Kept>();

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * The function that verifies tokens with this key (`kid`; undefined: the token names none). May wait a few seconds
   * for the provider, and fetches at most twice a minute. The error says why there are no keys.
   */
  async verifierFor(
    provider: IdentityProvider,
    keyId: string | undefined,
  ): Promise<Result<JWTVerifyGetKey, string>> {
    const kept = this.#of(provider);
    const isKnown = () => kept.keys.keys.some(({ kid }) => keyId === undefined || kid === keyId);
    // A fetch is running, and may bring the missing key.
    if (kept.running !== null && !isKnown()) await kept.running;
    const step = keysStep(kept, isKnown(), this.#clock.nowMs());
    if (step === "fetch") await this.#fetch(provider, kept);
    const isUsable = step === "use" || keysStep(kept, true, this.#clock.nowMs()) === "use";
    if (kept.get === null || !isUsable) return err(kept.problem ?? "they were not fetched yet");
    return ok(kept.get);
  }

  /** Fetches the keys, unless the last fetch was a moment ago. */
  async look(provider: IdentityProvider): Promise<KeysStatus> {
    const kept = this.#of(provider);
    if (kept.running !== null) await kept.running;
    else if (keysStep(kept, false, this.#clock.nowMs()) === "fetch") await this.#fetch(provider, kept);
    return this.statusOf(provider);
  }

  /** Never fetches. */
  statusOf(provider: IdentityProvider): KeysStatus {
    const { keys, fetchedAtWallMs, problem } = this.#of(provider);
    return { count: keys.keys.length, fetchedAtWallMs, problem };
  }

  /** Drops the keys of providers that are no longer trusted. */
  keepOnly(providers: readonly IdentityProvider[]): void {
    const known = new Set(providers.map(placeOf));
    for (const place of this.#kept.keys()) if (!known.has(place)) this.#kept.delete(place);
  }

  #of(provider: IdentityProvider): Kept {
    const place = placeOf(provider);
    const known = this.#kept.get(place);
    if (known !== undefined) return known;
    const kept: Kept = {
      keys: { keys: [] },
      get: null,
      fetchedAtMs: null,
      fetchedAtWallMs: null,
      triedAtMs: null,
      problem: null,
      running: null,
    };
    this.#kept.set(place, kept);
    return kept;
  }

  #fetch(provider: IdentityProvider, kept: Kept): Promise<void> {
    if (kept.running !== null) return kept.running;
    kept.triedAtMs = this.#clock.nowMs();
    const running = this.#fetchOnce(provider, kept).finally(() => {
      kept.running = null;
    });
    kept.running = running;
    return running;
  }

  async #fetchOnce(provider: IdentityProvider, kept: Kept): Promise<void> {
    const fetched = await fetchKeys(provider);
    kept.problem = fetched.ok ? null : fetched.error;
    if (!fetched.ok) {
      this.#log.warn("identity.no-keys", { provider: provider.name, why: fetched.error });
      return;
    }
    kept.keys = fetched.value;
    kept.get = createLocalJWKSet(fetched.value);
    kept.fetchedAtMs = this.#clock.nowMs();
    kept.fetchedAtWallMs = this.#clock.wallMs();
  }
}

function placeOf({ issuer, jwksUri, caCertificate }: IdentityProvider): string {
  return hashJson({ issuer, ...(jwksUri && { jwksUri }), ...(caCertificate && { caCertificate }) });
}
