/**
 * Recognizes the login and API endpoints that a request points to, and the paths that only vulnerability
 * scanners request.
 *
 * Clients control the paths and query strings, and endpoints end up in a configuration file. Only short
 * values of plain characters are therefore accepted.
 */
import { getEndpointKey, getEntryPath, type LogEntry } from "../logs/entry.ts";

export interface Endpoint {
  /** `login-query` is a login that a query parameter selects. `login-joomla` is Joomla's admin login. */
  readonly kind: "login" | "login-query" | "login-joomla" | "api";
  /** A path pattern. For `login-query`, it is the parameter and its value: `action=login`. */
  readonly pattern: string;
}

export const getEndpointId = ({ kind, pattern }: Endpoint): string => `${kind} ${pattern}`;

/** Sign-ups and password resets count as logins, because they are abused in the same way. */
const LOGIN_NAMES = [
  "(?:wp-|user_?|do_?|ajax_?|submit)?(?:(?:log|sign)[-_]?[io]n|sign[-_]?up)(?:2|post|_check)?",
  "register|create_?account|authenticat(?:e|ion|ebyname)",
  "(?:forgot|lost|reset)[-_]?password|password[-_]?reset",
].join("|");
const LOGIN_PATH_NAMES = [
  LOGIN_NAMES,
  "sessions?|auth|xmlrpc|my-account|j_(?:spring_)?security_check",
  "callback/credentials|sign-(?:in|up)/email",
].join("|");
const PLAIN_PATH = /^(?=.{1,80}$)(?:\/[\w-]+)*(?:\/[\w.-]+)?$/;
const LOGIN_PATH = new RegExp(
  String.raw`/(?:${LOGIN_PATH_NAMES})(?:\.(?:php|aspx?|jsp|do|action|cgi|html?|json|owa))?$`,
);

/** The parameters with which forums, wikis, shops and PHP frameworks select a page. */
const ROUTE_PARAMETERS = "action|act|do|mode|op|_?task|view|page|module|controller|route|r|q";
/** MediaWiki's special pages, in English, German, French and Spanish. */
const WIKI_LOGIN_PAGES =
  "user_?login|create_?account|passwordreset|anmelden|benutzerkonto_anlegen|connexion|entrar|crear_una_cuenta";
const LOGIN_QUERY = new RegExp(
  String.raw`[?&]((?:${ROUTE_PARAMETERS})=(?:\w{1,20}(?:[/.]|%2F)){0,2}(?:${LOGIN_NAMES})` +
    `|title=(?:Special|Spezial|Sp%C3%A9cial|Especial)(?::|%3A)(?:${WIKI_LOGIN_PAGES}))(?:&|$)`,
  "i",
);
const WIKI_LOGINS = ["UserLogin", "CreateAccount", "PasswordReset"].map((page) => `title=Special:${page}`);

const WORDPRESS_FILE = /^((?:\/[\w-]{1,20})?)\/wp-(?:content|includes)\//;
/** An application that is mounted below the root has its API further down, as in `/app/api`. */
const API_PATH =
  /^\/((?:[\w-]{1,20}\/){1,2}api|_?api|v\d{1,2}|graphql|rest|t?rpc|wp-json|ajax|(?:web)?hooks?|socket\.io|sockjs|livewire|metrics|analytics)(?:\/|$)/;
/** Pages send these requests on their own, often as POSTs, so they are neither page views nor forms. */
const BACKGROUND_PATH =
  /\/(?:wp-admin\/admin-ajax\.php|(?:piwik|matomo)\.php|\w*beacon|collect|rum|telemetry)$/;

/**
 * Returns a string that determines both a request's endpoints and the proposed rules that match it, for use
 * as a cache key. Most query strings affect neither.
 */
export function getRequestKey(entry: LogEntry): string {
  const { target } = entry.request;
  const key = getEndpointKey(entry);
  if (!target.includes("?")) {
    return key;
  }
  const login = LOGIN_QUERY.exec(target)?.[1];
  const option = target.includes("option=") ? "?option" : "";
  return login === undefined ? key + option : `${key}?${login}${option}`;
}

/**
 * Returns the endpoints that exist if the request succeeds. The files of WordPress and MediaWiki reveal their
 * login endpoints, even if no client in the log logged in.
 */
export function findEndpoints(entry: LogEntry): readonly Endpoint[] {
  const path = getEntryPath(entry).toLowerCase().replace(/\/+/g, "/").replace(/\/$/, "");
  const found: Endpoint[] = [];
  const add = (kind: Endpoint["kind"], ...patterns: string[]): void => {
    for (const pattern of patterns) {
      found.push({ kind, pattern });
    }
  };
  const isPlain = PLAIN_PATH.test(path);
  if (isPlain && LOGIN_PATH.test(path)) {
    add("login", path);
  } else if (isPlain && /\/administrator(?:\/index\.php)?$/.test(path)) {
    add("login-joomla", `${path.replace(/\/index\.php$/, "")}{/index.php}?`);
  } else {
    const query = LOGIN_QUERY.exec(entry.request.target)?.[1];
    if (query !== undefined) {
      add("login-query", decodeURIComponent(query));
    }
    if (query?.startsWith("title=") || path.endsWith("/load.php")) {
      add("login-query", ...WIKI_LOGINS);
    }
  }
  const blog = WORDPRESS_FILE.exec(path)?.[1];
  if (blog !== undefined) {
    add("login", `${blog}/wp-login.php`, `${blog}/xmlrpc.php`);
  }
  if (isPlain && path.endsWith("/wp-login.php")) {
    add("login", path.replace("wp-login.php", "xmlrpc.php"));
  }
  const api = API_PATH.exec(path)?.[1];
  if (api !== undefined) {
    add("api", `/${api}/*`);
  } else if (isPlain && BACKGROUND_PATH.test(path)) {
    add("api", path);
  }
  return found;
}

const PROBE_PATH = new RegExp(
  [
    String.raw`/\.(?:env|git|svn|hg|aws|ssh|docker|vscode|htaccess|htpasswd|ds_store)\b`,
    String.raw`\.(?:env|sql|bak|old|swp|pem)$`,
    String.raw`/(?:\.\.|\.%2e|%2e%2e)/`,
    "/(?:phpinfo|eval-stdin|wp-config|wlwmanifest|_catalog|_ignition|_profiler|boaform|hnap1|etc/passwd)",
  ].join("|"),
  "i",
);

/** Whether a path is one that scanners request to find secrets or known vulnerabilities. */
export const isProbePath = (path: string): boolean => PROBE_PATH.test(path);
