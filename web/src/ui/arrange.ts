type Value = string | number | undefined;
export type Order = { title: string; descending?: boolean };

const collator = new Intl.Collator(undefined, { numeric: true });

/** The rows that have each word of the filter in one of their texts, in order. Rows without a value come last either way. */
export function arrange<T>(rows: T[], values: Record<string, ((row: T) => Value) | undefined>, filter: string, order?: Order): T[] {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  const matches = (row: T) => {
    const texts = Object.values(values).map((by) => by?.(row));
    const text = texts
      .filter((t) => typeof t === "string")
      .join("\n")
      .toLowerCase();
    return words.every((word) => text.includes(word));
  };
  const found = words.length ? rows.filter(matches) : rows;
  const by = order && values[order.title];
  if (!by) return found;
  const compare = (a: Value, b: Value) => {
    if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
    const sign = typeof a === "number" && typeof b === "number" ? a - b : collator.compare(String(a), String(b));
    return order.descending ? -sign : sign;
  };
  return found
    .map((row) => ({ row, value: by(row) }))
    .sort((a, b) => compare(a.value, b.value))
    .map(({ row }) => row);
}
