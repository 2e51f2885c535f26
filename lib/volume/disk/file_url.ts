/** The folders that `file://` URLs name, such as that of `backup.url`. Those URLs have no escapes. */

const SCHEME = Deno.build.os === "windows" ? /^file:\/\/(\/(?=[a-z]:))?/i : /^file:\/\//;

/** Returns the folder of a `file://` URL. On Windows, `file:///D:/backups` is `D:/backups`. */
export function folderOfUrl(url: string): string {
  return url.replace(SCHEME, "");
}
