/**
 * Combines the functions with which the API's subjects describe the consequences of a change, so that every
 * endpoint can use them.
 */
import { announceEnds } from "../backup/announce-ends.ts";
import { announceUnattended, beginPrice, lookUpPrice } from "../failover/look-up-price.ts";
import type { Impact } from "../http/endpoint.ts";
import { announcePutOut } from "../pooler/announce-put-out.ts";
import { announcePublications } from "../replication/announce-publications.ts";

export const IMPACT: Impact = {
  lookUpPrice,
  beginPrice,
  announceUnattended,
  async announceChange(ports, snapshot, change, request) {
    const spec = change?.kind === "change-spec" ? change.spec : snapshot.state.spec;
    const putOut = await announcePutOut(ports, snapshot, change);
    const ofPublications = await announcePublications(ports, snapshot, change);
    return announceEnds(snapshot.state, spec, request, putOut, ofPublications);
  },
};
