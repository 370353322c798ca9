import { expect, test } from "bun:test";
import { isImageOfOlderRelease } from "../../../src/host/kubernetes/helm-hook.ts";

test.each([
  ["guacamole:0.8.0-sidecar", true],
  ["registry.example:5000/guacamole:0.4.0-12.gabc-sidecar@sha256:0123", true],
  ["guacamole:0.9.0-sidecar", false],
  ["guacamole:0.10.0-sidecar", false],
  ["registry.example:5000/guacamole:ours-sidecar", false],
])("the chart's hook takes %s for a release before the previous one: %p", (image, isOlder) => {
  expect(isImageOfOlderRelease(image)).toBe(isOlder);
});
