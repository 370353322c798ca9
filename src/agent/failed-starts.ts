import type { MemberView } from "../decision/member-view.ts";
import type { SupervisorEvent } from "../supervisor/socket/protocol.ts";

/** What is known of the starts of PostgreSQL that have failed since it last accepted connections. */
export class FailedStarts {
  #count = 0;

  get seen(): Pick<MemberView, "failedStarts"> {
    return { failedStarts: this.#count };
  }

  /** @param isOutOfSpace a full disk says nothing of the data: with free space the same data starts. */
  note(event: SupervisorEvent, wasStarting: boolean, isOutOfSpace: boolean): void {
    if (event.kind !== "postmaster-exited") return;
    // What ends before it has looked at its data says nothing of that: a clone would end in the same way.
    if (event.isBeforeData !== true && wasStarting && !isOutOfSpace) this.#count += 1;
  }

  /** PostgreSQL runs, or has other data. */
  forget(): void {
    this.#count = 0;
  }
}
