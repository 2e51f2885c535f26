/** Finds mistakes in a KafkaCluster that the API server would accept, but that would keep brokers from running. Pure. */
import { CLUSTER_LABEL, type ClusterSpec } from "../shared/kinds.ts";
import type { OperatorContext } from "../shared/operator_context.ts";
import { backupMount, brokerFlags, brokerSettingsOf, HEALTH_PORT, selectorOf } from "./broker_pods.ts";
import { CERTIFICATES_VOLUME, securitySettings } from "./listener_security.ts";
import { workerPorts } from "./listeners.ts";

const reservedVariables = ["POD_NAME", "POD_NAMESPACE", "POD_INDEX", "HOST_IP", "KAAS_NODE_ID"];
const workerSetting = /^((kaas|kafka)_)?((num.)?workers|worker.port.step)$/i;

/** Returns all problems, each with its field. */
export function specProblems(context: OperatorContext, spec: ClusterSpec): string[] {
  const { pod: { metadata: { labels = {} }, volumes }, container: { env, volumeMounts } } = spec.template;
  const reserved = (field: string, names: string[], own: string[]) =>
    names.filter((name) => own.includes(name)).map((name) =>
      `spec.template.${field}: ${name} is set by the controller`
    );
  const volumeNames = volumes.map(({ name }) => name);
  return [
    ...settingProblems(context, spec),
    ...[...Object.keys(spec.config), ...env.map(({ name }) => name)].filter((name) => workerSetting.test(name))
      .map((name) => `spec.workers: use it instead of ${name}, so that Services get the ports of all workers`),
    ...spec.listeners.filter((one) => workerPorts(one, spec.workers).some(({ port }) => port === HEALTH_PORT))
      .map(({ name }) => `spec.workers: listener ${name} would need port ${HEALTH_PORT}, which the health checks have`),
    ...securitySettings(spec).keys().filter((name) => name in spec.config).map((name) =>
      `spec.config: ${name} is derived from spec.listeners or spec.authorization`
    ),
    ...spec.backup && "backup.url" in spec.config ? ["spec.config: backup.url is derived from spec.backup"] : [],
    ...reserved("pod.metadata.labels", Object.keys(labels), [...Object.keys(selectorOf("")), CLUSTER_LABEL]),
    ...reserved("pod.volumes", volumeNames, ["data", backupMount.name, CERTIFICATES_VOLUME]),
    ...reserved("container.env", env.map(({ name }) => name), reservedVariables),
    ...volumeMounts.filter(({ name }) => name !== "data" && !volumeNames.includes(name)).map(({ name }) =>
      `spec.template.container.volumeMounts: ${name} is not in spec.template.pod.volumes`
    ),
  ];
}

/** Checks the settings as broker 0 would at startup. */
function settingProblems({ cluster, checkSettings }: OperatorContext, spec: ClusterSpec): string[] {
  const flags: Record<string, string[]> = {};
  for (const flag of brokerFlags(cluster, spec)) {
    const [, name, value] = /^--([^=]+)=(.*)$/s.exec(flag)!;
    (flags[name] ??= []).push(value.replaceAll("$(POD_INDEX)", "0").replaceAll(/\$\(\w+\)/g, "pod"));
  }
  const set = brokerSettingsOf(spec).map(([name, value]) => `${name}=${value}`);
  // Values that refer to something else are known only in the pod.
  const environment = Object.fromEntries(
    spec.template.container.env.map(({ name, value = "" }) => [name, value.includes("$(") ? "" : value]),
  );
  return checkSettings({ flags, set, environment }).map((problem) => {
    if (problem.startsWith("KAAS_")) return `spec.template.container.env: ${problem}`;
    if (problem.startsWith("--workers")) return problem.replace("--workers: num.", "spec.");
    if (/^--(listen|advertise)/.test(problem)) return `spec.listeners: ${problem}`;
    return `spec.config: ${problem.replace(/^--set /, "")}`;
  });
}

/** Rewrites the API server's refusal of the StatefulSet in terms of the KafkaCluster's fields. */
export function explainStatefulSetError(message: string): string {
  const rewritten = message
    .replace(/^failed to create typed patch object \(.*?\): /, "")
    .replace(/^.*(strict decoding error|json): /s, "")
    .replaceAll(/\.?spec\.template\.spec\.containers\[[^\]]*\]/g, "spec.template.container")
    .replaceAll("spec.template.container.resources", "spec.resources")
    .replaceAll(/\.?spec\.template\.spec\b/g, "spec.template.pod");
  const field = /spec\.template\.pod(\.\w+)/.exec(rewritten)?.[1] ?? "";
  return `${rewritten}; for the right form, run: kubectl explain --recursive pod.spec${field}`;
}
