const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

const digits = (n: number) => String(Number(n.toPrecision(n >= 1000 ? 4 : 3)));

export function bytes(n: number): string {
  const unit = Math.min(Math.max(Math.floor(Math.log2(n || 1) / 10), 0), units.length - 1);
  return `${digits(n / 1024 ** unit)} ${units[unit]}`;
}

export function duration(ns: number): string {
  const seconds = Math.round(ns / 1e9);
  if (ns < 1e9)
    return `${Number(digits(ns / 1e6))
      .toFixed(2)
      .replace(/\.?0+$/, "")} ms`;
  if (seconds < 60) return `${digits(ns / 1e9)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60) % 60} min`;
}

export const cpus = (milli: number) => digits(milli / 1000);
export const count = (n: number, noun: string) => `${n.toLocaleString("en")} ${noun}${n === 1 ? "" : "s"}`;
export const time = (stamp: string) => new Date(stamp).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });
export const clock = (stamp: string) => new Date(stamp).toLocaleTimeString();

/** Milliseconds since 1970, with the fraction that Date drops. */
export const instant = (stamp: string) => Date.parse(stamp.replace(/\.\d+/, "")) + 1000 * Number(stamp.match(/\.\d+/)?.[0] ?? 0);

/** Reads 512M, 1.5 GiB or 2g. Units are binary, and only 0 needs none. */
export function parseSize(text: string): number {
  const m = text.trim().match(/^(\d+(?:\.\d+)?)\s*(?:([kmgtp])(?:i?b)?|(b))?$/i);
  if (!m || (!m[2] && !m[3] && Number(m[1]) !== 0)) throw new Error(`"${text}" is not a size. Write it with a unit, as in 512M or 2G.`);
  return Math.round(Number(m[1]) * 1024 ** "bkmgtp".indexOf((m[2] ?? "b").toLowerCase()));
}

/** The shortest text that parseSize reads as exactly n. */
export function exactSize(n: number): string {
  const unit = [4, 3, 2, 1].find((u) => n % 1024 ** u === 0) ?? 0;
  return n === 0 ? "0" : `${n / 1024 ** unit}${"BKMGT"[unit]}`;
}

export function parseNumber(text: string, scale = 1): number {
  if (!/^\d*\.?\d+$/.test(text.trim())) throw new Error(`"${text}" is not a number. Write it as in 2 or 0.5.`);
  return Math.round(Number(text) * scale);
}

const seconds = { d: 86400, h: 3600, m: 60, s: 1 };

/** Reads 30s, 2m, 1.5h or 1d as nanoseconds. */
export function parseDuration(text: string): number {
  const m = text.trim().match(/^(\d+(?:\.\d+)?)\s*(d|h|m|s)(?:(?<=m)in)?$/);
  if (!m && text.trim() !== "0") throw new Error(`"${text}" is not a duration. Write it with a unit, as in 30s or 2m.`);
  return m ? Math.round(Number(m[1]) * seconds[m[2] as keyof typeof seconds] * 1e9) : 0;
}

/** The shortest text that parseDuration reads as exactly ns. */
export function exactDuration(ns: number): string {
  const [unit, length] = Object.entries(seconds).find(([, n]) => ns % (n * 1e9) === 0) ?? ["s", 1];
  return `${ns / length / 1e9}${unit}`;
}

/** The items of a list that was typed with commas or spaces. */
export const parseList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export const cpuCount = (milli: number) => `${cpus(milli)} ${milli === 1000 ? "CPU" : "CPUs"}`;

/** An estimate, with no more digits than it deserves. */
export const roughly = (ns: number) => (ns < 60e9 ? "less than a minute" : `about ${count(Math.round(ns / 60e9), "minute")}`);

/** What people call a container. */
export const title = (c: { ctid: string; name?: string }) => c.name || c.ctid;
