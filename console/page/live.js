// Keeps the data of the visible page fresh. A source is loaded again after an interval, and sooner after an event of its
// watch. Events are never stored, so their rate changes neither memory nor the size of the document.

import { watch } from "./api.js";

const INTERVAL_MS = 3000;
/** The least time between two loads of a source. */
const GAP_MS = 1000;
/** A source waits this many times as long as its last load took, so a costly request loads the server little. */
const RESTS = 5;
const REST_MS_MAX = 15_000;

/**
 * @template T
 * @typedef {object} Source
 * @property {T} [value] The last result. It stays after an error, unless that denies access.
 * @property {boolean} isPending Whether its first load is under way.
 * @property {number} at When the request for `value` was sent.
 * @property {Error & {code?: number}} [error] Of the last load.
 */

/**
 * @typedef {object} Options
 * @property {string} [watch] The path of a collection whose events cause a load.
 * @property {number} [intervalMs]
 * @property {unknown[]} [list] Names a list. Its last page stays in view while another search or page loads.
 */

/** The sources of one page. */
export class Sources {
  /** @type {Map<string, {source: Source<any>, list?: string, stop: AbortController}>} */
  #entries = new Map();
  /** @type {Set<string>} */
  #used = new Set();
  #isPaused = false;
  #onChange;

  /** @param {() => void} onChange */
  constructor(onChange) {
    this.#onChange = onChange;
  }

  /**
   * The source with this key, which is started at its first use. A browser has six connections to `hanse console`, so a
   * page watches at most one collection.
   * @template T
   * @param {unknown[]} key Everything that `load` depends on.
   * @param {() => Promise<T>} load
   * @param {Options} options
   * @returns {Source<T>}
   */
  use(key, load, options = {}) {
    const name = JSON.stringify([key, options]);
    this.#used.add(name);
    let entry = this.#entries.get(name);
    if (!entry) {
      const list = options.list && JSON.stringify(options.list);
      const { value, at = 0 } = [...this.#entries.values()].find((own) => list && own.list === list)?.source ?? {};
      entry = { source: { value, at, isPending: true }, list, stop: new AbortController() };
      this.#entries.set(name, entry);
      void this.#keepFresh(entry.source, load, options, entry.stop.signal);
    }
    return entry.source;
  }

  /** Stops the sources that were not used since the last call. */
  sweep() {
    for (const [name, { stop }] of this.#entries) {
      if (this.#used.has(name)) continue;
      stop.abort();
      this.#entries.delete(name);
    }
    this.#used.clear();
  }

  /** Whether a source has neither a result nor an error yet. */
  get isLoading() {
    return [...this.#entries.values()].some(({ source }) => source.isPending);
  }

  /**
   * While paused, a source loads only once, and watches nothing.
   * @param {boolean} isPaused
   */
  pause(isPaused) {
    this.#isPaused = isPaused;
  }

  /**
   * @template T
   * @param {Source<T>} source
   * @param {() => Promise<T>} load
   * @param {Options} options
   * @param {AbortSignal} stopped
   */
  async #keepFresh(source, load, { watch: path, intervalMs = INTERVAL_MS }, stopped) {
    /** @type {AbortController | undefined} */
    let watching;
    let hasEvent = false;
    stopped.addEventListener("abort", () => watching?.abort());
    while (!stopped.aborted) {
      const began = Date.now();
      hasEvent = false;
      await loadInto(source, load);
      if (stopped.aborted) return;
      this.#onChange();
      if (path && !watching && !source.error) {
        watching = new AbortController();
        // The interval covers for a watch that fails. A forbidden one is not tried again.
        void watch(path, watching.signal, () => (hasEvent = true))
          .catch((error) => error.code === 403 || sleep(error.name === "AbortError" ? 0 : REST_MS_MAX))
          .then((isForbidden) => isForbidden || (watching = undefined));
      }
      await sleep(Math.max(GAP_MS, source.error ? 0 : Math.min(RESTS * (Date.now() - began), REST_MS_MAX)));
      while (!stopped.aborted && (this.#isPaused || !(hasEvent || Date.now() - began >= intervalMs))) {
        if (this.#isPaused) watching?.abort();
        await sleep(GAP_MS / 5);
      }
    }
  }
}

/**
 * @template T
 * @param {Source<T>} source
 * @param {() => Promise<T>} load
 */
async function loadInto(source, load) {
  const began = Date.now();
  try {
    Object.assign(source, { value: await load(), at: began, error: undefined });
  } catch (error) {
    source.error = /** @type {Error} */ (error);
    if (source.isPending || [401, 403, 404].includes(source.error.code ?? 0)) source.value = undefined;
  }
  source.isPending = false;
}

/** @param {number} ms */
export function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
