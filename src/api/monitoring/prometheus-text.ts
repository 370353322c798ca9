/** Prometheus' exposition format 0.0.4. */

export interface Family {
  readonly name: string;
  readonly type: "gauge" | "counter";
  readonly help: string;
  /** Their names. */
  readonly labels: readonly string[];
}

export interface Sample {
  /** Their values, in the family's order. */
  readonly labels: readonly string[];
  readonly value: number;
}

/** Empty without samples. */
export function renderFamily({ name, type, help, labels }: Family, samples: readonly Sample[]): string {
  if (samples.length === 0) return "";
  const lines = samples.map((sample) => {
    const pairs = labels.map((label, at) => `${label}="${escaped(sample.labels[at] ?? "")}"`);
    return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${sample.value}\n`;
  });
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
}

function escaped(value: string): string {
  return value.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
}
