/**
 * A call to another member has failed. `kind` shows whether the call may have taken effect:
 * - `unreachable` and `overloaded`: the call was not sent or not handled, so it had no effect.
 * - `refused`: the member answered with an error.
 * - `lost` and `deadline`: no answer came, so it is unknown whether the call took effect.
 */
export class PeerError extends Error {
  override readonly name = "PeerError";
  readonly kind: "unreachable" | "overloaded" | "refused" | "lost" | "deadline";

  constructor(kind: PeerError["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}
