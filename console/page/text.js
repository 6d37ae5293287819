// Numbers, times and commands as text.

/** Longer messages are cut. */
const MESSAGE_CHARACTERS_MAX = 600;

/** @param {number} value */
export function number(value) {
  return value.toLocaleString("en");
}

/**
 * `1 workspace`, `2 workspaces`.
 * @param {number} value
 * @param {string} one
 */
export function count(value, one, many = `${one}s`) {
  return `${number(value)} ${value === 1 ? one : many}`;
}

/** @param {number} value */
export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(value, 1)) / 10));
  return power ? `${Number((value / 1024 ** power).toFixed(1))} ${"KMGT"[power - 1]}iB` : `${value} B`;
}

/** @param {number} ms */
export function span(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 2 * 86400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

/** @param {string} time RFC 3339 */
export function age(time) {
  return span(Date.now() - Date.parse(time));
}

/**
 * A field that a tenant has written, and that may have any type.
 * @param {unknown} value
 */
export function plain(value) {
  const text = typeof value === "string" ? value : (JSON.stringify(value) ?? "");
  return text.length > MESSAGE_CHARACTERS_MAX ? `${text.slice(0, MESSAGE_CHARACTERS_MAX)}…` : text;
}

/**
 * A command line in which each value is one word of the shell.
 * @param {TemplateStringsArray} parts
 * @param {string[]} values
 */
export function sh(parts, ...values) {
  return parts.reduce((line, part, index) => line + word(values[index - 1] ?? "") + part);
}

/** @param {string} text */
function word(text) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  if (!/\p{C}/u.test(text)) return `'${text.replaceAll("'", "'\\''")}'`;
  // A pasted control character would act on the terminal, and an invisible one would hide what the line does.
  const hex = (/** @type {number} */ byte) => `\\x${byte.toString(16).padStart(2, "0")}`;
  return `$'${text.replace(/[\p{C}'\\]/gu, (own) => [...new TextEncoder().encode(own)].map(hex).join(""))}'`;
}

/**
 * `<plural>.<group>` of a claim, or of an offered or bound resource.
 * @param {import("./types").Resource} entry
 */
export function resourceName(entry) {
  return [entry.resource ?? entry.name, entry.group].filter(Boolean).join(".");
}
