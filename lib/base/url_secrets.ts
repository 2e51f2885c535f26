/** Keeps the secrets that people put into URLs out of messages. The text may come from a client, so matching is bounded. */

/** A password may contain slashes, as AWS's keys do. So in a URL with a colon, all up to the last `@` is hidden. */
const USER_INFO = /:\/\/(?:[^\s/:[]{0,256}:\S{0,512}|[^\s/"',]{1,512})@/g;
/** What only looks like a password: a port, and a path with an `@`. */
const PORT_AND_PATH = /^:\/\/[^:]+:\d{1,5}(\/|["',])(?!.*:\/\/)/;
const SECRET_PARAMETER = /([?&][\w-]{0,32}(?:secret|token|key|password|credential|sig|signature)=)[^\s&"']+/gi;

/** Replaces user names, passwords and secret parameters in all URLs of a text by `***`. */
export function withoutUrlSecrets(text: string): string {
  if (!text.includes("://")) return text;
  const isHttp = (at: number) => /https?$/i.test(text.slice(Math.max(0, at - 5), at));
  return text
    .replace(USER_INFO, (found, at) => isHttp(at) && PORT_AND_PATH.test(found) ? found : "://***@")
    .replace(SECRET_PARAMETER, "$1***");
}
