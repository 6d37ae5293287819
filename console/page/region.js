// Reads the status of a region: its roles, and what the loss of a site would do by docs/operate/disaster.md.

import { count, number, sh } from "./text.js";

/** @typedef {import("./types").Region} Region */
/** @typedef {import("./types").Daemon} Daemon */

/** @param {Region} region */
export function leaderOf(region) {
  const leaders = region.daemons.filter((daemon) => daemon.role === "leader");
  return leaders.sort((a, b) => (b.term ?? 0) - (a.term ?? 0))[0];
}

/**
 * The ids of a region's voters, as the daemon with the newest state knows them.
 * @param {Region} region
 */
function votersOf(region) {
  const informed = region.daemons.filter((daemon) => daemon.voters?.length);
  informed.sort((a, b) => (b.term ?? 0) - (a.term ?? 0) || (b.applied ?? 0) - (a.applied ?? 0));
  return informed[0]?.voters ?? [];
}

/**
 * The log entries that a daemon lacks, if its leader says so.
 * @param {Region} region
 * @param {Daemon} daemon
 */
function lagOf(region, daemon) {
  const leader = leaderOf(region);
  return leader === daemon ? 0 : leader?.followers?.find((follower) => follower.daemon === daemon.daemon)?.lag;
}

/**
 * The role of a daemon, with the log entries that it lacks.
 * @param {Region} region
 * @param {Daemon} daemon
 */
export function roleOf(region, daemon) {
  if (!daemon.reachable) return "no answer";
  const [site, lag, voters] = [siteOf(region, daemon), lagOf(region, daemon), votersOf(region)];
  const isStandby = !region.daemons.some((other) => siteOf(region, other) === site && voters.includes(other.daemon));
  const role = daemon.role === "learner" && isStandby ? "standby" : daemon.role;
  return lag === undefined || role === "leader" ? String(role) : `${role}, ${number(lag)} behind`;
}

/**
 * The site of a daemon. That of a silent region with several sites is not known.
 * @param {Region} region
 * @param {Daemon} daemon
 */
export function siteOf(region, daemon) {
  return daemon.site ?? (region.sites.length > 1 ? undefined : (region.sites[0] ?? region.region));
}

/**
 * The sites of a region.
 * @param {Region} region
 */
export function sitesOf(region) {
  return region.sites.length > 0 ? region.sites : [region.region];
}

/**
 * What happens to a region if a site burns now. Daemons that do not answer count as lost, too.
 * @param {Region} region
 * @param {string} site
 * @param {number} workspaces How many live in the region.
 * @returns {import("./types").Finding}
 */
export function loss(region, site, workspaces) {
  const [name, voters] = [region.region, votersOf(region)];
  const its = `${count(workspaces, "workspace")}${region.founder ? ", with root" : ""}`;
  const left = region.daemons.filter((daemon) => daemon.reachable && siteOf(region, daemon) !== site);
  const votes = left.filter((daemon) => voters.includes(daemon.daemon)).length;
  if (2 * votes > voters.length) {
    const detail = `${votes} of ${count(voters.length, "voter")} remain, and go on serving ${its}.`;
    return { tone: "good", title: `Region ${name} loses nothing`, detail };
  }
  const [heir] = left.sort((a, b) => (b.applied ?? 0) - (a.applied ?? 0));
  if (!heir && !region.reachable) {
    return {
      tone: "bad",
      title: `Region ${name} is silent already`,
      detail: `It has ${its}. If its daemons can start again, nothing is lost. If their disks are gone, it loses all writes since its last backup. Only then type:`,
      next: sh`hansed restore --from ${`${name}.backup`} --root-dir admin --address HOST`,
    };
  }
  if (!heir) {
    return {
      tone: "bad",
      title: `Region ${name} loses all writes since its last backup`,
      detail: `It has ${its}, and no running daemon at another site. To back it up now:`,
      next: sh`hanse backup region --region ${name} --to ${`${name}.backup`}`,
    };
  }
  const next = sh`hanse region takeover ${name}`;
  const waits = `It has ${its}, and waits for a takeover on the machine of ${heir.name}.`;
  // Each majority includes one of the remaining half.
  if (2 * votes === voters.length)
    return { tone: "warn", title: `Region ${name} stops, and loses nothing`, detail: waits, next };
  const lag = lagOf(region, heir);
  const lacks =
    lag === undefined
      ? "No leader says what that daemon lacks."
      : `That daemon lacks ${count(lag, "entry", "entries")} now.`;
  return {
    tone: "warn",
    title: `Region ${name} stops, and may lose its last writes`,
    detail: `${waits} ${lacks}`,
    next,
  };
}
