/** Mounts small file systems, so that tests can really fill a volume. */
import { isAvailable, succeeds } from "../processes/programs.ts";
import { temporaryFolder } from "./temporary_folder.ts";

/** Creates `folder`, and mounts a tmpfs there. Returns false if this process may not mount. */
export async function mountSmallVolume(folder: string, bytes: number, inodes = 1 << 20): Promise<boolean> {
  await Deno.mkdir(folder, { recursive: true });
  return succeeds("mount", "-t", "tmpfs", "-o", `size=${bytes},nr_inodes=${inodes}`, "tmpfs", folder);
}

export function unmountSmallVolume(folder: string): void {
  if (!succeeds("umount", folder)) throw new Error(`${folder} cannot be unmounted`);
}

/** Mounts an ext4 image, or a tmpfs where there are no loop devices. Null where this process may not mount. */
export async function mountImage(bytes: number): Promise<({ readonly folder: string } & Disposable) | null> {
  const base = temporaryFolder();
  const image = `${base.path}/image`;
  const folder = `${base.path}/mounted`;
  await Deno.mkdir(folder);
  const isMounted = succeeds("mkfs.ext4", "-m", "0", "-b", "4096", image, `${bytes / 1024}k`) &&
      succeeds("mount", "-o", "loop", image, folder) || await mountSmallVolume(folder, bytes);
  const remove = () => {
    if (isMounted) unmountSmallVolume(folder);
    base.remove();
  };
  if (!isMounted) remove();
  return isMounted ? { folder, [Symbol.dispose]: remove } : null;
}

/** Returns whether this process may mount a volume. If not, reports that tests are skipped. */
export async function mayMount(): Promise<boolean> {
  using volume = await mountImage(8 * 1024 * 1024);
  return isAvailable("the right to mount (root)", volume !== null);
}
