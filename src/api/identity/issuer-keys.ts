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
const FRESH_MS = 600_000;
/** The minimum time between two fetches from one provider, however many tokens arrive. */
const RETRY_MS = 30_000;
/** How long keys remain usable after the last successful fetch, if they cannot be fetched again. */
const KEPT_MS = 86_400_000;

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
export function keysStep(age: KeysAge, isKeyKnown: boolean, nowMs: number): "fetch" | "use" | "none" {
  const { fetchedAtMs, triedAtMs } = age;
  const sinceMs = fetchedAtMs === null ? Number.POSITIVE_INFINITY : nowMs - fetchedAtMs;
  const isWanted = !isKeyKnown || sinceMs >= FRESH_MS;
  const mayTry = triedAtMs === null || nowMs - triedAtMs >= RETRY_MS;
  if (isWanted && mayTry) return "fetch";
  return sinceMs < KEPT_MS ? "use" : "none";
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
  /**
   * The cached keys, by a hash of the provider settings that determine where the keys come from (`placeOf`).
   */
  readonly #kept = new Map<string, Kept>();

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
    const kept = this.#of(provider);
    const isKnown = () => kept.keys.keys.some(({ kid }) => keyId === undefined || kid === keyId);
    // The fetch that is already running may bring the missing key.
    if (kept.running !== null && !isKnown()) await kept.running;
    const step = keysStep(kept, isKnown(), this.#clock.nowMs());
    if (step === "fetch") await this.#fetch(provider, kept);
    const isUsable = step === "use" || keysStep(kept, true, this.#clock.nowMs()) === "use";
    if (kept.get === null || !isUsable) return err(kept.problem ?? "they were not fetched yet");
    return ok(kept.get);
  }

  /**
   * Fetches a provider's keys and returns their status. No new fetch is started if one is running, or started
   * less than `RETRY_MS` ago.
   */
  async look(provider: IdentityProvider): Promise<KeysStatus> {
    const kept = this.#of(provider);
    if (kept.running !== null) await kept.running;
    else if (keysStep(kept, false, this.#clock.nowMs()) === "fetch") await this.#fetch(provider, kept);
    return this.statusOf(provider);
  }

  /** Returns the status of a provider's cached keys, without fetching them. */
  statusOf(provider: IdentityProvider): KeysStatus {
    const { keys, fetchedAtWallMs, problem } = this.#of(provider);
    return { count: keys.keys.length, fetchedAtWallMs, problem };
  }

  /** Drops the cached keys of all providers that are not in `providers`. */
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
