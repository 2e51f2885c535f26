/** Keeps other web pages away from the console, including pages that are open in the user's own browser. */

import { isForeignHost } from "../../base/ip_address.ts";
import type { HttpRequest } from "../../base/observability/http_handler.ts";

/** Sent with every response of the console. Trusted Types make the browser refuse to turn any text into markup. */
export const protectiveHeaders = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "referrer-policy": "same-origin",
  "cache-control": "no-store",
};

/** Returns why a request is refused, or null. `names` are the console's own host names, in lower case. */
export function crossOriginProblem(request: HttpRequest, names: readonly string[]): string | null {
  const { method, headers, url } = request;
  const path = URL.parse(url)?.pathname;
  if (isForeignHost(url, names)) {
    return "the console does not know this host name; allow it with --console-host";
  }
  // Other sites may link to the console. Opening it changes nothing.
  if (method === "GET" && path === "/" && headers.get("sec-fetch-dest") === "document") return null;
  if (isFromOtherSite(request)) return "requests from other sites are refused";
  // A page cannot send this content type to another origin without a CORS preflight request.
  const isCall = method === "POST" && headers.get("content-type") === "application/json";
  return isCall || method === "GET" ? null : "expected GET, or POST with application/json";
}

/** Returns whether a browser has sent a request for a page of another origin. */
function isFromOtherSite({ headers, url }: HttpRequest): boolean {
  const site = headers.get("sec-fetch-site") ?? "none";
  if (site !== "none") return site !== "same-origin";
  const origin = headers.get("origin");
  return origin !== null && URL.parse(origin)?.host !== URL.parse(url)?.host;
}
