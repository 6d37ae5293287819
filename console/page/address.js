// The address holds all state of a page, after `#`: `#/orders?workspace=root:shop&search=db`.

/** @typedef {Record<string, string | number | undefined>} Parameters */
/** @typedef {Record<string, string | undefined>} Query */

/** @returns {{page: string, query: Query}} */
export function current() {
  const [, page = "", query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { page, query: Object.fromEntries(new URLSearchParams(query)) };
}

/**
 * A path with the parameters that have a value.
 * @param {string} path
 * @param {Parameters} parameters
 */
export function withQuery(path, parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value);
  const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return query ? `${path}?${query.replaceAll("%3A", ":")}` : path;
}

/**
 * The address of a page.
 * @param {string} page
 * @param {Parameters} parameters
 */
export function link(page, parameters = {}) {
  return withQuery(`#/${page}`, parameters);
}

/**
 * The address of this page with other parameters. Its list begins at the top, unless they have `after`.
 * @param {Parameters} parameters
 */
export function changed(parameters) {
  const { page, query } = current();
  return link(page, { ...query, after: undefined, ...parameters });
}

/**
 * Typed text as one segment of a request's path. It loses the characters that no workspace and no namespace has.
 * @param {string} text
 */
export function segment(text) {
  return text.replace(/[^\w:@.+-]/g, "").replace(/^\.+/, "");
}
