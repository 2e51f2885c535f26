/** Implements `--kube-context`, `--namespace` and `--cluster` for admin commands. Loaded only if one is given. */

import { describeKubeCluster, findKubeCluster, reachableAddress } from "../../lib/admin/operations/kube_cluster.ts";
import { finishesWithin, systemClock } from "../../lib/base/clock.ts";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import type { HostAndPort } from "../../lib/base/ip_address.ts";
import { KubeError } from "../../lib/kubernetes/api.ts";
import { connectToKubernetes } from "../../lib/kubernetes/client.ts";
import type { CommandContext } from "../command_context.ts";

export interface KubeSelection {
  readonly kubeContext?: string | undefined;
  readonly namespace?: string | undefined;
  readonly cluster?: string | undefined;
}

/** Connect timeout after which an address counts as unreachable. */
const CONNECT_MS = 2000;

/** Finds a bootstrap address through Kubernetes, and prints it if stderr is a terminal. @throws {CommandFailure} */
export async function kubeBootstrap(
  { terminal }: CommandContext,
  { kubeContext, namespace, cluster }: KubeSelection,
  timeoutMs: number,
): Promise<HostAndPort> {
  try {
    const api = await connectToKubernetes({ context: kubeContext, namespace, timeoutMs });
    const found = await findKubeCluster(api, cluster);
    const address = await reachableAddress(found, canConnect);
    if (terminal.errIsTerminal) terminal.err(`${describeKubeCluster(found, address)}\n`);
    return address;
  } catch (error) {
    if (!(error instanceof KubeError)) throw error;
    throw new CommandFailure(`Kubernetes: ${error.message}`);
  }
}

function canConnect({ host, port }: HostAndPort): Promise<boolean> {
  const connecting = Deno.connect({ hostname: host, port }).then((socket) => socket.close());
  return finishesWithin(systemClock, CONNECT_MS, connecting).catch(() => false);
}
