/** Tells file systems apart, by the magic numbers of Linux's statfs(2). */

import { statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { systemCodeOf } from "./system_errors.ts";

/** `local`: a file system of this machine alone. `other` may be on a network. */
export type FileSystem = "local" | "nfs" | "ceph" | "fuse" | "other";

const FILE_SYSTEMS: Readonly<Record<number, FileSystem>> = {
  0xef53: "local", // ext2, ext3, ext4
  0x58465342: "local", // XFS
  0x9123683e: "local", // Btrfs
  0x2fc12fc1: "local", // ZFS
  0xf2f52010: "local", // F2FS
  0x01021994: "local", // tmpfs
  0x794c7630: "local", // overlayfs
  0x6969: "nfs",
  0x00c36400: "ceph",
  0x65735546: "fuse",
};

/**
 * Returns the file system that holds `path`, or would hold it. Always `local` outside Linux.
 * @throws the system error
 */
export async function fileSystemOf(path: string): Promise<FileSystem> {
  if (Deno.build.os !== "linux") return "local";
  try {
    return FILE_SYSTEMS[(await statfs(path)).type >>> 0] ?? "other";
  } catch (error) {
    if (error instanceof Deno.errors.NotCapable) return "other";
    if (systemCodeOf(error) !== "ENOENT" || dirname(path) === path) throw error;
    return await fileSystemOf(dirname(path));
  }
}
