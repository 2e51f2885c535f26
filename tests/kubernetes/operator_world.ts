/** A real API server, `kaas controller --kubernetes` and a broker, as processes. */

import type { ResourceKind } from "../../lib/kubernetes/api.ts";
import { kafkaClusters, kafkaTopics, kafkaUsers } from "../../lib/kubernetes/operator/shared/kinds.ts";
import { SESSION_MS, TestCluster } from "../support/brokers/cluster_load.ts";
import { type KubeServer, startKube } from "../support/kubernetes/kube.ts";
import type { Manifest } from "../support/kubernetes/manifests.ts";
import { applyResource, says } from "../support/kubernetes/resources.ts";
import { until } from "../support/processes/broker_process.ts";
import { type ControllerProcess, startController } from "../support/processes/controller_process.ts";

const kinds: Record<string, ResourceKind> = {
  kafkatopic: kafkaTopics,
  kafkauser: kafkaUsers,
  kafkacluster: kafkaClusters,
};

/** One test's namespace, broker and controllers. */
export class World {
  readonly controllers: ControllerProcess[] = [];

  private constructor(readonly kube: KubeServer, readonly cluster: TestCluster) {}

  static async start(): Promise<World> {
    const kube = await startKube();
    const world = new World(kube, await TestCluster.start(1));
    await world.startController();
    await until(() => world.controllers[0].isActive(), "the controller to be active");
    return world;
  }

  async startController(kubeconfig = this.kube.kubeconfig): Promise<void> {
    const args = [
      "--kubernetes",
      "--topic-deletion-policy=Delete",
      "--health-listen=127.0.0.1:0",
      "--set",
      `broker.session.timeout.ms=${SESSION_MS}`,
    ];
    const environment = { KUBECONFIG: kubeconfig, KAAS_IMAGE: "kaas:own" };
    this.controllers.push(await startController(this.cluster.dataFolder, args, environment));
  }

  apply(kind: string, name: string, spec: unknown): Promise<string> {
    return applyResource(this.kube, kind, name, spec);
  }

  get(kind: string, name: string): Promise<Manifest> {
    return this.kube.api.get(kinds[kind], name);
  }

  says(kind: string, name: string, type: string, reason: string): Promise<Manifest> {
    return says(this.kube, kinds[kind], name, type, reason);
  }

  isDeleted(topic: string): Promise<void> {
    return until(async () => await this.partitionsOf(topic) === null, `topic ${topic} to be deleted`);
  }

  /** Waits for the controller's decision to keep a topic. */
  async isKept(topic: string): Promise<void> {
    const decision = new RegExp(`keeping the topic.*"topic":"${topic}"`);
    await until(() => decision.test(this.controllers.at(-1)!.logs()), `topic ${topic} to be kept`);
    await until(async () => await this.partitionsOf(topic) !== null, `the brokers to know topic ${topic}`);
  }

  async partitionsOf(topic: string): Promise<number | null> {
    const { topics } = await this.cluster.metadata([topic]);
    return topics[0].errorCode === 0 ? topics[0].partitions.length : null;
  }

  async stop(): Promise<void> {
    for (const controller of this.controllers) await controller.end("SIGKILL");
    await this.cluster.stop();
  }
}
