// The parts of the API's responses that the page reads, and the page's own shared types.

import type { Query } from "./address.js";
import type { Content } from "./dom.js";
import type { Sources } from "./live.js";

export type Tone = "good" | "warn" | "bad" | "none";
/** A statement, and the command for the next step. */
export type Finding = { tone: Tone; title: string; detail?: string; next?: string };
export type User = { name: string; isAdministrator: boolean };
/** Draws a page from its address and its data. */
export type View = (context: { query: Query; sources: Sources; user: User }) => Content;
export type Page<T> = { items: T[]; metadata: { continue?: string } };

/** `/access/login` */
export type LoginPage = { issuers: Issuer[]; regions?: { name: string; server: string }[] };
export type Issuer = { url: string; clientID: string; scopes: string[] };

/** `/admin/status` */
export type Status = {
  asked: string;
  regions: Region[];
  findings: { severity: string; about: string; what: string; remedy: string }[];
  notes?: { about: string; what: string; remedy: string }[];
};
export type Region = {
  region: string;
  founder: boolean;
  reachable: boolean;
  survives?: string;
  sites: string[];
  daemons: Daemon[];
};
export type Daemon = {
  name: string;
  daemon: number;
  site?: string;
  reachable: boolean;
  role?: string;
  term?: number;
  applied?: number;
  workspaces?: number;
  voters?: number[];
  followers?: { daemon: number; lag: number }[];
  links?: { daemon: number; state: string; rtt_us?: number }[];
  tree?: { lag: { group: string; behind: number | null; last_contact_ms: number | null }[]; moves?: Move[] };
};

/** `/clusters/PATH/move` */
export type Move = {
  path: string;
  phase: string;
  region: string;
  to: string | null;
  copiedBytes: number;
  totalBytes: number;
  message: string;
};

/** `/access/tree` */
export type Tree = Page<Workspace> & { total: number; workspace?: Workspace; regions: Home[]; incomplete: string[] };
export type Workspace = {
  path: string;
  cluster: string;
  region: string;
  phase: string;
  mark?: string;
  message?: string;
  depth: number;
  children: number;
  descendants: number;
};
export type Home = { name: string; workspaces: number; survives: string; reachable: boolean; ageSeconds?: number };

/** `/clusters/PATH/top` and `/clusters/PATH/budget` */
export type Top = { items: TopRow[]; minutes: number; incomplete: { region: string; reason: string }[] };
export type TopRow = Record<"bytes" | "objects" | "workspaces" | "requests" | "refusals", number> & {
  path: string;
  region: string;
  budget?: { measure: string; used: number; limit: number };
};
export type Budgets = { items: { path: string; budgets: Record<string, { used: number; limit: number | null }> }[] };

/** `/access/exports` */
export type Exports = Page<Export> & { total: number; incomplete: string[] };
export type Export = {
  path: string;
  cluster: string;
  name: string;
  region: string;
  resources: Resource[];
  claims: Claim[];
};
export type Resource = { group?: string; name?: string; resource?: string };
export type Claim = Resource & { verbs?: string[]; identityHash?: string };

/** `/access/consumers` */
export type Consumers = Page<Consumer> & {
  total: number;
  regions: Record<string, Tally>;
  incomplete: Record<string, string>;
};
export type Tally = Record<"consumers" | "behind" | "watched" | "unwatched" | "undecided", number> & {
  versions: Record<string, number>;
  undecidedClaims: Record<string, number>;
};
export type Consumer = {
  path: string;
  region: string;
  binding: string;
  phase: string;
  versions: string[];
  upToDate: boolean;
  providerWatching: boolean | null;
  claims: Record<"accepted" | "rejected" | "undecided", string[]>;
  objects: Record<string, number>;
};

export type Condition = Partial<Record<"type" | "status" | "reason" | "message" | "severity", string>> & {
  observedGeneration?: number;
};
export type Metadata = {
  name: string;
  namespace?: string;
  uid: string;
  generation?: number;
  creationTimestamp: string;
  deletionTimestamp?: string;
  finalizers?: string[];
  annotations?: Record<string, string>;
};
export type Binding = {
  metadata: Metadata;
  spec: { reference: { export: { path?: string; name: string } }; permissionClaims?: Claim[] };
  status?: {
    phase?: string;
    apiExportClusterName?: string;
    conditions?: Condition[];
    boundResources?: Resource[];
    exportPermissionClaims?: Claim[];
    appliedPermissionClaims?: Claim[];
  };
};
/** A resource that a binding serves. `api` is the path of its preferred version. */
export type Kind = {
  name: string;
  kind: string;
  group: string;
  plural: string;
  api: string;
  isNamespaced: boolean;
  hasStatus: boolean;
  binding: Binding;
};
/** An object of such a resource. Its provider defines `spec` and `status`. */
export type Order = { metadata: Metadata; spec?: any; status?: any };
