import { expect, test } from "bun:test";
import { renderWalBuffers } from "../../../src/supervisor/parameters/wal-buffers.ts";

test.each([
  [128, 4, ""],
  [256, 4, "wal_buffers = 1024\n"],
  [8192, 4, "wal_buffers = 2048\n"],
  [8192, 16, ""],
  [8192, 64, ""],
])("wal_buffers for %d MB of shared_buffers and segments of %d MB", (sharedMb, segmentMb, text) => {
  expect(renderWalBuffers(sharedMb * 128, segmentMb * 2 ** 20)).toBe(text);
});
