/** Converts OS errors to {@link DiskError}: by errno name if Deno provides one, else by the number in the message. */

import { constants } from "node:os";
import { DiskError, type DiskErrorKind } from "./disk.ts";

const KINDS: Readonly<Record<string, DiskErrorKind>> = {
  ENOENT: "not-found",
  ENOTDIR: "not-found",
  ELOOP: "not-found", // like a dangling link, a loop of links leads nowhere
  EEXIST: "exists",
  ENOSPC: "no-space",
  EDQUOT: "no-space",
  EFBIG: "no-space",
  ESTALE: "stale",
  UNKNOWN: "stale", // what `node:fs` makes of ESTALE
  EACCES: "permission",
  EPERM: "permission",
  EROFS: "permission",
  ENOTEMPTY: "not-empty",
  EBADF: "closed",
  EMFILE: "no-descriptor",
};

/** This system's errno names by number, for errors to which Deno gives no name. Windows' numbers are no errno values. */
const NAMES = new Map(
  Deno.build.os === "windows"
    ? []
    : Object.entries({ ...constants.errno, EREMOTEIO: 121 }).map(([name, number]) => [number, name]),
);

/** Since 6.19, Linux asks for directory delegations. Older versions of NFS-Ganesha reject that request as illegal. */
const REMOTE_IO = "Remote I/O error; if the server is NFS-Ganesha, upgrade it, or set the kernel parameter " +
  "nfsv4.directory_delegations=N on this machine";

/** Returns the errno name, such as `ENOSPC`; null if the error has none. */
export function systemCodeOf(error: unknown): string | null {
  if (!(error instanceof Error)) return null;
  if ("code" in error && typeof error.code === "string") return error.code;
  const number = /\(os error (\d+)\)/.exec(error.message)?.[1];
  return number === undefined ? null : NAMES.get(Number(number)) ?? `os error ${number}`;
}

/** Wraps the error of a file operation in a {@link DiskError}. */
export function asDiskError(operation: string, path: string, error: unknown): DiskError {
  if (error instanceof DiskError) return error;
  // Deno opens such paths only with all permissions. Replace its message, which advises `--allow-all`.
  if (error instanceof Deno.errors.NotCapable && error.message.includes("--allow-all")) {
    return new DiskError("permission", operation, path, {
      cause: new Error("Deno's sandbox refuses all paths below /dev, /proc and /sys, and any pipe or device"),
    });
  }
  if (systemCodeOf(error) === "EREMOTEIO") return new DiskError("io", operation, path, { cause: new Error(REMOTE_IO) });
  return new DiskError(kindOf(error), operation, path, { cause: error });
}

function kindOf(error: unknown): DiskErrorKind {
  const code = systemCodeOf(error);
  if (code !== null) return KINDS[code] ?? "io";
  if (error instanceof Deno.errors.BadResource) return "closed";
  if (error instanceof Deno.errors.NotCapable || error instanceof Deno.errors.PermissionDenied) return "permission";
  return "io";
}
