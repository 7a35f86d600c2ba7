// Numbers, times, names and commands as text. A number and its unit never break apart.

const NBSP = "\u00a0";
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DATE = new Intl.DateTimeFormat("en-US", { dateStyle: "medium" });
const NUMBER = new Intl.NumberFormat("en");

/** Sorts `web-2` before `web-10`. */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

export const number = (n) => NUMBER.format(n);
export const count = (n, one, many = `${one}s`) => `${number(n)}${NBSP}${n === 1 ? one : many}`;
export const share = (part, all) => [number(part), "of", number(all)].join(NBSP);
export const shareOf = (part, all, what) => [number(part), "of", count(all, what)].join(NBSP);

/** The local time of day. */
export const clock = (time) => CLOCK.format(time);

/** The local time, with the date unless it is the same as that of `today`. */
export const dateAndClock = (time, today) =>
  DATE.format(time) === DATE.format(today) ? clock(time) : `${DATE.format(time)}, ${clock(time)}`;

/** Milliseconds, rounded down, so that "at least" stays true. */
export function duration(time) {
  const seconds = Math.max(0, Math.floor(time / 1000));
  if (seconds < 120) {
    return `${seconds}${NBSP}s`;
  }
  return seconds < 3600 ? `${Math.floor(seconds / 60)}${NBSP}min` : `${Math.floor(seconds / 3600)}${NBSP}h`;
}

export const milliseconds = (time) =>
  `${time < 10 ? time.toFixed(time < 1 ? 2 : 1) : number(Math.round(time))}${NBSP}ms`;

export const hostAndPort = (host, port) => (port ? `${host.includes(":") ? `[${host}]` : host}:${port}` : host);

/** Joins texts or elements as "a, b and c"; beyond `max` they are counted. */
export function listed(items, max = 4) {
  const shown = items.length > max ? [...items.slice(0, max - 1), count(items.length - max + 1, "other")] : items;
  return shown.flatMap((it, i) => [i === 0 ? "" : i === shown.length - 1 ? " and " : ", ", it]);
}

/** One word for a shell. A name must not become a command when an operator pastes it. */
export function shellWord(text) {
  if (/^[\w@%+=:,./-]+$/.test(text)) {
    return text;
  }
  // A terminal acts on control characters even between quotes.
  const octal = (char) =>
    Array.from(new TextEncoder().encode(char), (byte) => `\\${byte.toString(8).padStart(3, "0")}`);
  const quoted = text.replaceAll("'", "'\\''").replace(/\p{Cc}/gu, (char) => `'$'${octal(char).join("")}''`);
  return `'${quoted}'`;
}

/** A test whether each word of a filter occurs in one of some texts, in any letter case. */
export function matcher(filter) {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  return (...texts) => {
    const all = words.length ? texts.flat().join("\n").toLowerCase() : "";
    return words.every((word) => all.includes(word));
  };
}
