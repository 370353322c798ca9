/** Renders metrics in Prometheus' text exposition format, version 0.0.4. */

export interface MetricFamily {
  readonly name: string;
  readonly type: "gauge" | "counter";
  readonly help: string;
  /** The names of the labels. */
  readonly labels: readonly string[];
}

export interface Sample {
  /** The values of the labels, in the order of the family's label names. */
  readonly labels: readonly string[];
  readonly value: number;
}

/**
 * Renders one metric family with its `HELP` and `TYPE` lines. Returns an empty string if there are no
 * samples.
 */
export function renderFamily({ name, type, help, labels }: MetricFamily, samples: readonly Sample[]): string {
  if (samples.length === 0) return "";
  const lines = samples.map((sample) => {
    const pairs = labels.map((label, at) => `${label}="${escapeLabelValue(sample.labels[at] ?? "")}"`);
    return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${sample.value}\n`;
  });
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
}

function escapeLabelValue(value: string): string {
  return value.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
}
