/**
 * Caches the public keys of the trusted identity providers. Keys are fetched when a token needs them. They
 * stay in the cache, so that logins continue to work while a provider cannot be reached.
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
 * How long keys are used without a new fetch. After this time the next token starts a fetch, which drops the
 * keys that the provider has withdrawn.
 */
const KEYS_FRESH_MS = 600_000;
/** The minimum time between two fetches from one provider, however many tokens arrive. */
const FETCH_INTERVAL_MS_MIN = 30_000;
/** How long keys remain usable after the last successful fetch, if they cannot be fetched again. */
const KEYS_AGE_MS_MAX = 86_400_000;

export interface KeysAge {
  /** The time of the last successful fetch, by the monotonic clock. Null if no fetch has succeeded. */
  readonly fetchedAtMs: number | null;
  /**
   * The time at which the last fetch started, whether or not it succeeded. Null if there has been no fetch.
   */
  readonly triedAtMs: number | null;
}

/**
 * Decides how to get the keys for a token: `fetch` them first, `use` the cached keys, or refuse the token
 * because there are `none`.
 */
export function decideKeyFetch(age: KeysAge, isKeyKnown: boolean, nowMs: number): "fetch" | "use" | "none" {
  const { fetchedAtMs, triedAtMs } = age;
  const ageMs = fetchedAtMs === null ? Number.POSITIVE_INFINITY : nowMs - fetchedAtMs;
  const isFetchNeeded = !isKeyKnown || ageMs >= KEYS_FRESH_MS;
  const mayFetch = triedAtMs === null || nowMs - triedAtMs >= FETCH_INTERVAL_MS_MIN;
  if (isFetchNeeded && mayFetch) return "fetch";
  return ageMs < KEYS_AGE_MS_MAX ? "use" : "none";
}

/** The state of one provider's cached keys. */
export interface KeysStatus {
  readonly count: number;
  /**
   * The time of the last successful fetch, by the wall clock. Null if the keys have not been fetched since
   * this member started.
   */
  readonly fetchedAtWallMs: number | null;
  /** The reason why the latest fetch failed. Null if it succeeded, or if there has been no fetch. */
  readonly problem: string | null;
}

interface CachedKeys {
  keys: JSONWebKeySet;
  getKey: JWTVerifyGetKey | null;
  fetchedAtMs: number | null;
  fetchedAtWallMs: number | null;
  triedAtMs: number | null;
  problem: string | null;
  running: Promise<void> | null;
}

export class IssuerKeys {
  readonly #clock: Clock;
  readonly #log: Log;
  /**
   * The cached keys, by a hash of the provider settings that determine where the keys come from
   * (`cacheKeyOf`).
   */
  readonly #cache = new Map<string, CachedKeys>();

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /**
   * Returns the function that supplies the key for verifying a token. The call may wait a few seconds for the
   * provider, and fetches at most twice a minute. An error says why there are no keys.
   *
   * @param keyId the token's `kid`, or undefined if the token names no key.
   */
  async verifierFor(
    provider: IdentityProvider,
    keyId: string | undefined,
  ): Promise<Result<JWTVerifyGetKey, string>> {
    const cached = this.#cacheEntryOf(provider);
    const hasKey = () => cached.keys.keys.some(({ kid }) => keyId === undefined || kid === keyId);
    const isStale = this.#clock.nowMs() - (cached.fetchedAtMs ?? 0) >= KEYS_FRESH_MS;
    // The fetch that is already running may bring the missing key, or drop a withdrawn one. A token with a
    // known key does not wait for a provider whose last fetch has failed.
    if (cached.running !== null && (!hasKey() || (isStale && cached.problem === null))) await cached.running;
    const step = decideKeyFetch(cached, hasKey(), this.#clock.nowMs());
    if (step === "fetch") await this.#fetch(provider, cached);
    const isUsable = step === "use" || decideKeyFetch(cached, true, this.#clock.nowMs()) === "use";
    if (cached.getKey === null || !isUsable) return err(cached.problem ?? "they were not fetched yet");
    return ok(cached.getKey);
  }

  /**
   * Fetches a provider's keys and returns their status. No new fetch is started if one is running, or started
   * less than `FETCH_INTERVAL_MS_MIN` ago.
   */
  async refresh(provider: IdentityProvider): Promise<KeysStatus> {
    const cached = this.#cacheEntryOf(provider);
    if (cached.running !== null) await cached.running;
    else if (decideKeyFetch(cached, false, this.#clock.nowMs()) === "fetch")
      await this.#fetch(provider, cached);
    return this.statusOf(provider);
  }

  /** Returns the status of a provider's cached keys, without fetching them. */
  statusOf(provider: IdentityProvider): KeysStatus {
    const { keys, fetchedAtWallMs, problem } = this.#cacheEntryOf(provider);
    return { count: keys.keys.length, fetchedAtWallMs, problem };
  }

  /** Drops the cached keys of all providers that are not in `providers`. */
  keepOnly(providers: readonly IdentityProvider[]): void {
    const trustedCacheKeys = new Set(providers.map(cacheKeyOf));
    for (const cacheKey of this.#cache.keys())
      if (!trustedCacheKeys.has(cacheKey)) this.#cache.delete(cacheKey);
  }

  #cacheEntryOf(provider: IdentityProvider): CachedKeys {
    const cacheKey = cacheKeyOf(provider);
    const existing = this.#cache.get(cacheKey);
    if (existing !== undefined) return existing;
    const cached: CachedKeys = {
      keys: { keys: [] },
      getKey: null,
      fetchedAtMs: null,
      fetchedAtWallMs: null,
      triedAtMs: null,
      problem: null,
      running: null,
    };
    this.#cache.set(cacheKey, cached);
    return cached;
  }

  #fetch(provider: IdentityProvider, cached: CachedKeys): Promise<void> {
    if (cached.running !== null) return cached.running;
    cached.triedAtMs = this.#clock.nowMs();
    const running = this.#fetchOnce(provider, cached).finally(() => {
      cached.running = null;
    });
    cached.running = running;
    return running;
  }

  async #fetchOnce(provider: IdentityProvider, cached: CachedKeys): Promise<void> {
    const fetched = await fetchKeys(provider);
    cached.problem = fetched.ok ? null : fetched.error;
    if (!fetched.ok) {
      this.#log.warn("identity.no-keys", { provider: provider.name, why: fetched.error });
      return;
    }
    cached.keys = fetched.value;
    cached.getKey = createLocalJWKSet(fetched.value);
    cached.fetchedAtMs = this.#clock.nowMs();
    cached.fetchedAtWallMs = this.#clock.wallMs();
  }
}

function cacheKeyOf({ issuer, jwksUri, caCertificate }: IdentityProvider): string {
  return hashJson({ issuer, ...(jwksUri && { jwksUri }), ...(caCertificate && { caCertificate }) });
}
