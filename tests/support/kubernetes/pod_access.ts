/**
 * Gives a process the in-cluster credentials of a pod: the API server's address in the environment, and the token,
 * certificate and namespace at the standard service account path. A mount namespace hides those files from other
 * processes.
 */

import { temporaryFolder } from "../volumes/temporary_folder.ts";

export interface PodAccess {
  readonly environment: Readonly<Record<string, string>>;
  /** A command prefix that runs the rest of the command with the service account files mounted. */
  readonly wrapper: readonly string[];
  remove(): void;
}

export interface PodAccount {
  /** Address of the API server. */
  readonly server: string;
  /** Path of the API server's certificate. */
  readonly certificate: string;
  readonly token: string;
  readonly namespace: string;
}

const inPlace = "mount -t tmpfs none /run && mkdir -p /run/secrets/kubernetes.io && " +
  'ln -s "$0" /run/secrets/kubernetes.io/serviceaccount && exec "$@"';

export async function givePodAccess({ server, certificate, token, namespace }: PodAccount): Promise<PodAccess> {
  const { path: folder, remove } = temporaryFolder();
  await Deno.copyFile(certificate, `${folder}/ca.crt`);
  await Deno.writeTextFile(`${folder}/token`, token);
  await Deno.writeTextFile(`${folder}/namespace`, namespace);
  const { hostname, port } = new URL(server);
  return {
    environment: { KUBERNETES_SERVICE_HOST: hostname, KUBERNETES_SERVICE_PORT: port },
    wrapper: ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", inPlace, folder],
    remove,
  };
}
