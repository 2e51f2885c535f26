/**
 * What Kubernetes gives a pod for asking the API server: the server's address in the environment, and a token, a certificate
 * and the namespace as files at a place that is the same for all. Only the process that is started sees them there: it has a
 * mount namespace of its own.
 */

import { temporaryFolder } from "../volumes/temporary_folder.ts";

export interface PodAccess {
  readonly environment: Readonly<Record<string, string>>;
  /** The beginning of a command line: what follows is run with the files in place. */
  readonly wrapper: readonly string[];
  remove(): void;
}

export interface PodAccount {
  /** Address of the API server. */
  readonly server: string;
  /** Path of its certificate. */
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
