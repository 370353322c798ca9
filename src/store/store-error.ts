/** The database or the marker is damaged or does not fit. The message says what was found and what to do. */
export class StoreError extends Error {
  override readonly name: string = "StoreError";
}

/** The disk is full. The transaction was undone, and the store can continue: delete the ballast file, compact, and wait for space. */
export class DiskFullError extends StoreError {
  override readonly name = "DiskFullError";

  constructor(path: string, options?: ErrorOptions) {
    super(`the disk with ${path} is full: free space on it`, options);
  }
}
